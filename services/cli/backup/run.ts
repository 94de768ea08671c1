/** The code of `synodctl backup list`, `verify` and `restore`, which `commands/backup.ts` declares. */
import { isoTime, readCatalog, spansOf } from '#shared/backup/catalog.ts';
import type { Catalog } from '#shared/backup/catalog.ts';
import type { Work } from '#shared/backup/restore.ts';
import { readBases } from '#shared/backup/route.ts';
import type { Point } from '#shared/backup/route.ts';
import { openTarget } from '#shared/backup/target.ts';
import { verify } from '#shared/backup/verify.ts';
import { loadMachines } from '#shared/host/own-machines.ts';
import { storeNumber } from '#shared/kv/log.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { bytesText, countText, showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { checkRestore } from './check.ts';
import { restoreAsCluster } from './cluster.ts';
import { restoreAsStore } from './store.ts';
import { EXIT } from '../exit.ts';
import type { Io } from '../io.ts';
import type { BackupRestoreFlags, ReplayFlags } from './flags.ts';
import type { Output } from '../output.ts';

const PROGRESS_MS = 5_000;

export function listBackup(where: string, options: ReplayFlags, output: Output): Promise<number> {
  return withCatalog(where, options, output.io, async (catalog) => {
    const { cluster, chains } = catalog;
    const missing = [...catalog.missing];
    const bases = chains.flatMap((chain) => chain.bases);
    const spans = spansOf(catalog).map(({ from, to, cause }, at) => ({
      from: isoTime(from.time),
      to: isoTime(to.time),
      gapBefore: at === 0 ? null : cause,
    }));
    const snapshots = [];
    for await (const { base, revisions: byLog } of readBases(catalog, missing)) {
      const revisions = Object.fromEntries(byLog);
      snapshots.unshift({ file: base.name, time: isoTime(base.point.time), bytes: base.bytes, revisions });
    }
    const bytes = [...bases, ...chains.flatMap(({ segments }) => segments)].reduce((sum, file) => sum + file.bytes, 0);
    const lines = [
      `The backup of cluster ${cluster} takes ${bytesText(bytes)}. It can be restored as of:`,
      ...spans.flatMap(({ from, to, gapBefore }) => [
        ...(gapBefore === null ? [] : [`  GAP: ${gapBefore}`]),
        `  ${from} to ${to}`,
      ]),
      ...(spans.length === 0 ? ['  no time yet: no snapshot is complete'] : ['Snapshots:']),
      ...snapshots.map((each) => `  ${each.time}  ${bytesText(each.bytes)}${revisionsText(each.revisions)}`),
      ...missing.map((what) => `MISSING: ${what}`),
    ];
    output.print({ cluster, bytes, spans, snapshots, missing }, () => lines);
    return missing.length === 0 ? EXIT.ok : EXIT.refused;
  });
}

export function verifyBackup(where: string, options: ReplayFlags, output: Output): Promise<number> {
  return withCatalog(where, options, output.io, async (catalog) => {
    const verdict = await verify(catalog, await prepareReplay(options, output));
    // Say that nothing can be restored only if there are no faults either: a span with a fault is not listed as sound,
    // yet the points before the fault can be restored.
    const isEmpty = verdict.sound.length === 0 && verdict.faults.length === 0;
    const faults = isEmpty ? ['nothing can be restored'] : verdict.faults;
    const sound = verdict.sound.map(({ base, to, ...rest }) => ({
      from: isoTime(base.point.time),
      to: isoTime(to.time),
      ...rest,
    }));
    const lines = [
      ...sound.map(
        ({ from, to, logs, digests, revisions }) =>
          `${from} to ${to}: ${countText(logs, 'log')} restored, ${countText(digests, 'digest')} right${revisionsText(revisions)}`,
      ),
      ...faults.map((fault) => showLine(`FAULT: ${fault}`)),
      ...(faults.length === 0 ? ['The backup is sound.'] : []),
    ];
    output.print({ sound, faults }, () => lines);
    return faults.length === 0 ? EXIT.ok : EXIT.refused;
  });
}

export async function restoreBackup(where: string, options: BackupRestoreFlags, output: Output): Promise<number> {
  const { intoStore, into, store } = options;
  const isDryRun = options.dryRun === true;
  if (intoStore === undefined ? into === undefined && !isDryRun : into !== undefined)
    throw new UsageError('give either --into DIR for a new cluster, or --into-store NAME for a running one');
  const unused =
    intoStore === undefined
      ? (['replace', ...(options.revision === undefined ? (['store'] as const) : [])] as const)
      : (['cluster', 'acceptors', 'quorum', 'learner', 'without'] as const);
  const flag = unused.find((name) => options[name] !== undefined);
  if (flag !== undefined)
    throw new UsageError(`--${flag} has no effect here, with ${intoStore === undefined ? '--into' : '--into-store'}`);
  const question = { point: pointOf(options), store, ...(await prepareReplay(options, output)) };
  if (isDryRun)
    return withCatalog(where, options, output.io, (catalog) => checkRestore(catalog, question, options, output));
  return withCatalog(where, options, output.io, (catalog) =>
    intoStore === undefined
      ? restoreAsCluster(catalog, question, options, output)
      : restoreAsStore(catalog, question, { ...options, name: intoStore }, output.io),
  );
}

function pointOf({ at, revision }: BackupRestoreFlags): Point {
  if (at !== undefined && revision !== undefined) throw new UsageError('give --at or --revision, not both');
  if (revision !== undefined) return { revision };
  return at === undefined ? 'newest' : { time: at };
}

export async function withCatalog<T>(
  where: string,
  { keyFile }: ReplayFlags,
  io: Io,
  use: (catalog: Catalog) => Promise<T>,
): Promise<T> {
  const target = await openTarget(where, { keyFile });
  // Make Ctrl-C wait until the temporary directory is removed, because it holds secrets.
  const undone = io.undoing?.();
  try {
    return await use(await readCatalog(target));
  } finally {
    undone?.();
    target.close();
  }
}

export async function prepareReplay(
  options: ReplayFlags,
  { io, print }: Output,
): Promise<Work & { wants: (log: string) => boolean }> {
  const { without = [], scratch } = options;
  const needed = without.find((log) => log === RETENTION_LOG || log === STORES_LOG);
  if (needed !== undefined) throw new UsageError(`--without ${needed}: the other logs cannot do without that one`);
  let printedAt = performance.now();
  const onProgress = (bytes: number, all: number): void => {
    if (performance.now() - printedAt < PROGRESS_MS) return;
    printedAt = performance.now();
    print({ progress: { bytes, all } }, () => `read ${bytesText(bytes)} of ${bytesText(all)}`);
  };
  const { machines } = await loadMachines(options.machines);
  return { machines, scratch, signal: io.signal, onProgress, wants: (log) => !without.includes(log) };
}

function revisionsText(revisions: Readonly<Record<string, number>>): string {
  return Object.entries(revisions)
    .map(([log, revision]) => `, store ${String(storeNumber(log))} at revision ${revision}`)
    .join('');
}
