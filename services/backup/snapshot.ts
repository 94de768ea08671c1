/** Writes the rows of all logs into one file. */
import { decodeHead, HEAD_KEY } from '#shared/kv/head.ts';
import { KINDS } from '#shared/replica/keys.ts';
import { oldRevisionIn } from '#shared/replica/upgrade/old-store.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { snapshotName } from '#shared/backup/catalog.ts';
import { writeFile } from '#shared/backup/file.ts';
import type { Frame } from '#shared/backup/file.ts';
import type { Target } from '#shared/backup/target.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import { SynodError } from '#shared/base/errors.ts';
import { copyFrames } from './learner.ts';
import type { Source } from './learner.ts';

export interface Snapshot {
  readonly number: number;
  /** For each log, the first slot that the snapshot does not include. */
  readonly ends: Map<string, number>;
  /** The revision of each store, keyed by its log. */
  readonly revisions: Map<string, number>;
  /** The total size of the snapshot's rows. */
  bytes: number;
}

/**
 * Copies the full state of every log from a learner into a snapshot file. `after` is the segment that was just written,
 * with the end of each log in it.
 */
export async function takeSnapshot(
  target: Target,
  learner: Source,
  cluster: string,
  after: { readonly number: number; readonly ends: ReadonlyMap<string, number> },
): Promise<Snapshot> {
  const snapshot: Snapshot = { number: after.number, ends: new Map(), revisions: new Map(), bytes: 0 };
  async function* frames(): AsyncGenerator<Frame> {
    for (const [log, from] of after.ends)
      for await (const frame of copyFrames(learner, cluster, { log, from, layout: COPY_LAYOUT, whole: true })) {
        note(snapshot, log, frame);
        yield frame;
      }
    yield { $case: 'index', value: { cluster, ends: [...snapshot.ends], hasAllEnds: true } };
  }
  await writeFile(target, snapshotName(after.number), frames());
  return snapshot;
}

function note(snapshot: Snapshot, log: string, { $case, value }: Frame): void {
  if ($case === 'header') {
    // A learner refuses to send rows, and sends entries instead, if its state of the log differs from the other
    // learners' (R11).
    if (value.layout === 0) throw new SynodError('UNAVAILABLE', `the learner gives no rows of log "${log}"`);
    snapshot.ends.set(log, value.to);
    if (isStoreLog(log)) snapshot.revisions.set(log, 1);
  }
  if ($case !== 'rows') return;
  for (const row of value.rows) {
    snapshot.bytes += row.key.length + row.value.length;
    if (!isStoreLog(log)) continue;
    if (row.kind === KINDS.store && bytesEqual(row.key, HEAD_KEY))
      snapshot.revisions.set(log, decodeHead(row.value).revision);
    const old = row.kind === KINDS.machine ? oldRevisionIn(row) : undefined;
    if (old !== undefined) snapshot.revisions.set(log, old);
  }
}
