/**
 * Estimates the highest revision that each store reached after the point being restored. Clients may have seen those
 * revisions, so the restored store must continue above them.
 */
import { decodeCommand } from '#shared/kv/command.ts';
import { revisionAfterOldCommand } from '#shared/kv/upgrade/reached.ts';
import { firstRevisionAfter } from '#shared/kv/first-revision.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { readChosen } from '#shared/replica/parts.ts';
import type { Catalog } from './catalog.ts';
import { fetchAhead } from './fetch-ahead.ts';
import { readFile, unlessLost } from './file.ts';
import { readRevisions } from './route.ts';
import type { Target } from './target.ts';

/**
 * Estimates each store's newest revision in the backup, by log, without a second replay. It starts from the last
 * snapshot, adds one for each later request, and applies the jump of each install. The restore's safety margin covers
 * the error, and any damaged files.
 */
export async function reachedRevisions(catalog: Catalog, signal?: AbortSignal): Promise<Map<string, number>> {
  const { cluster, chains } = catalog;
  const base = chains.flatMap(({ bases }) => bases).at(-1);
  const reached = (base && (await readRevisions(catalog, base).catch(unlessLost))) ?? new Map<string, number>();
  const scan = async (target: Target, name: string): Promise<void> => {
    let log = '';
    for await (const { $case, value } of readFile(target, name, cluster)) {
      signal?.throwIfAborted();
      if ($case === 'header') log = value.log;
      if ($case === 'batch' && isStoreLog(log))
        reached.set(
          log,
          readChosen(value)
            .batch.values()
            .reduce(after, reached.get(log) ?? 1),
        );
    }
  };
  const later = chains.flatMap(({ segments }) => segments).filter(({ number }) => number > (base?.number ?? 0));
  for await (const [{ name }, target] of fetchAhead(catalog.target, later)) await scan(target, name).catch(unlessLost);
  return reached;
}

function after(revision: number, bytes: Uint8Array): number {
  const entry = decodeEntry(bytes);
  if (entry.kind !== 'command') return revision;
  const command = decodeCommand(entry.payload);
  if (command === undefined) return revisionAfterOldCommand(revision, entry.payload);
  return command.requests.reduce((known, { request }) => {
    if (request?.$case === 'begin') return Math.max(known, Number(request.value));
    const step = request?.$case === 'install' ? request.value.step : undefined;
    if (step?.$case !== 'publish' && request?.$case !== 'skipRevisions') return known + 1;
    const source = step?.$case === 'publish' ? Number(step.value.origin?.revision ?? 0n) : known;
    return Math.max(known + 2, firstRevisionAfter(source, Number(command.unixMs)));
  }, revision);
}
