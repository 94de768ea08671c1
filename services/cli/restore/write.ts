/**
 * Writes the data directories of a restored cluster. Each is marked as incomplete until all are written, so that no
 * member can start on partial data.
 */
import { existsSync, readdirSync, rmdirSync, rmSync } from 'node:fs';
import { randomBytes } from 'node:crypto';
import { dirname, join } from 'node:path';
import { atOnce } from '#shared/kv/steps.ts';
import type { CopiedRow } from '#shared/replica/copies.ts';
import { CHECKPOINT_SPACING } from '#shared/replica/digest.ts';
import { KINDS } from '#shared/replica/keys.ts';
import { decodeProgress, encodeProgress } from '#shared/replica/progress.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { isSystemFile } from '#shared/base/system-files.ts';
import { recommendedLearners } from '#shared/paxos/quorum/losses.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { INCOMPLETE, writeConfigurations, writeRestored } from '#shared/journal/index.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { MACHINE_LOG_PREFIX, MACHINES, machinesByLog, RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { isLimit } from '#shared/machine/retention.ts';
import type { Retention } from '#shared/machine/retention.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import { NO_CHANGE } from '#shared/membership/successor.ts';
import { newId } from '#shared/process/clock.ts';
import { diskErrorText } from '#shared/process/disk-error.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { isIncomplete, makeDirectory, replaceFile } from '#shared/process/files.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import type { DirectoryLock } from '#shared/process/directory-lock.ts';
import { fillAndClose } from '#shared/replica/lmdb/fill.ts';
import { isWriteFailure } from '#shared/replica/disk.ts';
import { asLeftOut, openReplica } from '#shared/replica/lmdb/open.ts';
import { inParts } from '#shared/replica/copies.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ReplicaIdentity } from '#shared/replica/types.ts';
import type { Io } from '../io.ts';
import { dropLimitCommands, endsAfterDropping } from './limits.ts';
import { endsAfterMarking, markRestored } from './mark.ts';
import { memberDirectories, requireEmpty } from './plan.ts';
import type { Plan } from './plan.ts';
import { endsWithList, RELIST, writeList } from './relist.ts';
import { endsAfterSkipping, skipRevisions, UNSAVED_BYTES } from './revisions.ts';
import type { Source } from './source.ts';
import { RECORD_FILE, formatRecord } from '#shared/ops/directory/record.ts';
import { shellName } from '#shared/ops/text.ts';

const LOCAL_ID = /^[0-9a-f]{32}$/;
const PART_BYTES = 1024 * 1024;

/** Describes the logs that were put into the new cluster's learner. */
export interface Filled extends Pick<Source, 'ends' | 'ended' | 'relisted' | 'placed'> {
  /** For each store's log, a revision that the store is known to have reached after the restored point. */
  readonly reached?: ReadonlyMap<string, number>;
}

/**
 * Writes the acceptors' directories and appends the restore's final commands. The replica must have been opened with
 * Synod's built-in state machines, and must accept further commands.
 */
type Finish = (store: Replica, filled: Filled) => Promise<void>;

/**
 * Creates the learner's replica in its empty directory, puts the logs into it, calls `finish`, and closes the replica.
 */
export type Fill = (directory: string, identity: ReplicaIdentity, finish: Finish) => Promise<void>;

/**
 * Reopens a replica and calls `finish` on it. This is needed if the replica was filled without state machines, or was
 * limited to a revision. Reopening makes each store rebuild its index.
 */
export async function finishReopened(
  directory: string,
  identity: ReplicaIdentity,
  finish: Finish,
  filled: Filled,
): Promise<void> {
  const machineOf = machinesByLog(MACHINES);
  await fillAndClose(await openReplica({ directory, identity, machineOf }), (store) => finish(store, filled));
}

/**
 * Creates the data directories of all acceptors and of the learner. They stay locked until the end, so that no other
 * process writes or starts in them. On failure, what this call has written is removed; data that another process put
 * there first is left alone.
 */
export async function writeCluster(
  plan: Plan,
  fill: Fill,
  learner: number,
  io: Pick<Io, 'reportPaths'>,
): Promise<void> {
  const members = memberDirectories(plan, learner);
  const directories = [...members.acceptors.values(), members.learner];
  const locks: DirectoryLock[] = [];
  let hasBegun = false;
  try {
    makeDirectory(plan.into);
    for (const directory of directories) {
      await openDirectoryDisk(directory);
      locks.push(await lockDirectory(directory));
    }
    // Check again under the locks: files may have appeared while the user was answering the confirmation prompt.
    requireEmpty(plan, learner);
    hasBegun = true;
    await io.reportPaths?.(directories);
    for (const directory of directories) replaceFile(join(directory, INCOMPLETE), '');
    await writeAll(plan, fill, learner);
    for (const directory of directories) {
      const disk = await openDirectoryDisk(directory);
      await disk.remove(INCOMPLETE);
      await disk.syncDirectory().finally(() => disk.close());
    }
  } catch (error) {
    if (hasBegun) removeCluster(directories);
    if (error instanceof SynodError && error.outcome === 'none') throw error;
    // Everything written has been removed, so the outcome is `none`, whatever the original error reported.
    const why = diskErrorText(error, plan.into);
    throw new SynodError('FAILED_PRECONDITION', `the new cluster could not be written: ${why}`, 'none', error);
  } finally {
    for (const lock of locks) await lock.release();
  }
}

/**
 * Cleans up after the process that wrote these directories has died. If the cluster is complete, keeps it and returns
 * its parent directory; otherwise removes the directories.
 */
export function undoCluster(directories: readonly string[]): string | undefined {
  const written = directories.some(isIncomplete)
    ? undefined
    : directories.find((each) => existsSync(join(each, 'data.mdb')));
  if (written !== undefined) return dirname(written);
  removeCluster(directories);
  return undefined;
}

async function writeAll(plan: Plan, fill: Fill, learner: number): Promise<void> {
  const directories = memberDirectories(plan, learner);
  const identity = { cluster: plan.cluster, learner: String(learner), disk: newId() };
  const disks = new Map(plan.acceptors.map((id) => [id, newId()] as const));
  await fill(directories.learner, identity, async (store, filled) => {
    const incarnation = randomBytes(8).toString('hex');
    const ends = endsAfterMarking(endsWithList(endsAfterDropping(endsAfterSkipping(filled.ends)), filled.relisted));
    const placements = filled.placed.map(({ log, group }) => ({ log, groups: [group] }));
    // R5: record the acceptors' disk ids at the learner from the start. Otherwise, if all acceptors were wiped, the
    // learner would accept their empty disks, which could choose different values for its slots.
    store.known.setRoster(disks);
    for (const [id, directory] of directories.acceptors) {
      const owner = { cluster: plan.cluster, configuration: plan.configuration, role: 'acceptor', id };
      const disk = await openDirectoryDisk(directory);
      const holder = { learner, disk: identity.disk };
      store.known.remember(
        id,
        await writeRestored(disk, { owner, disks, ends, holder, ended: filled.ended, incarnation }),
      );
      // Seed the placements of stores. The first list of members that the acceptors choose inherits them.
      if (placements.length > 0)
        await writeConfigurations(disk, { ...NO_CHANGE, members: { ...NO_MEMBERS, placements } });
    }
    await skipRevisions(store, filled.ends, filled.reached);
    dropLimitCommands(store, filled.ends);
    writeList(store, filled.relisted);
    markRestored(store, plan.cluster);
    await store.save();
  });
  const { into, cluster, acceptors, quorum } = plan;
  const learners = Math.max(learner, recommendedLearners(quorumSystem(quorum, acceptors)));
  const local = hasLocalIds(plan, learner) && { local: { acceptors: acceptors.length, learners } };
  const record = { cluster, disks: Object.fromEntries(disks), isFinished: true, quorum, ...local } as const;
  replaceFile(join(into, RECORD_FILE), formatRecord(record));
}

/** Whether the ids fit a cluster of `npm start`, which numbers its acceptors from 1 and has at most ten learners. */
function hasLocalIds({ acceptors }: Plan, learner: number): boolean {
  return learner <= 10 && acceptors.every((id, at) => id === at + 1);
}

/**
 * Whether `npm start -- --data DIR` can run the cluster. That requires a generated cluster id, and excludes six
 * acceptors with majority quorums.
 */
export function isLocal(plan: Plan, learner: number): boolean {
  const { cluster, acceptors, quorum } = plan;
  return hasLocalIds(plan, learner) && LOCAL_ID.test(cluster) && (acceptors.length !== 6 || quorum !== 'majority');
}

/**
 * Returns a `Fill` that copies the logs of stopped learners. The target is opened without state machines, like the
 * source, so that the two can be compared.
 */
export function fillFromSource(source: Source): Fill {
  return async (directory, identity, finish) => {
    await fillAndClose(await openReplica({ directory, identity }), async (store) => {
      for (const [log, end] of source.ends)
        try {
          await copyLog({ store: source.holderOf(log), ends: source.ends }, store, log, end);
        } catch (error) {
          // Do not suggest `--without` for a write error: excluding the log would lose its data and not fix the target
          // disk.
          if (isWriteFailure(error)) throw error;
          const way = log === STORES_LOG ? RELIST : `leave this log out: --without ${shellName(asLeftOut(log))}`;
          throw new SynodError(
            'DATA_LOSS',
            `log "${log}" cannot be restored: ${messageOf(error)}. Restore from another learner, or ${way}`,
            'none',
            error,
          );
        }
    });
    await finishReopened(directory, identity, finish, source);
  };
}

/**
 * Copies a log by reapplying every entry, including session entries, and checks that the final digest matches the
 * source's (R11, R12). Two kinds of log are copied row by row instead: a trimmed log, and a log with a state machine,
 * whose code may not be available here.
 */
async function copyLog(source: Pick<Source, 'store' | 'ends'>, to: Replica, log: string, end: number): Promise<void> {
  const from = source.store;
  if (from.progress(log)?.first !== 0 || log.startsWith(MACHINE_LOG_PREFIX)) return copyRows(source, to, log);
  for (let at = 0; at < end;) {
    for (const chosen of from.readBatches(log, at, end, PART_BYTES)) {
      atOnce(to.apply(chosen));
      at = chosen.first + chosen.batch.count;
    }
    await to.save();
  }
  const [digest, wanted] = [to.digestAt(log, end), from.digestAt(log, end)];
  if (digest === undefined || wanted === undefined || !bytesEqual(digest, wanted))
    throw new SynodError(
      'DATA_LOSS',
      `the entries of log "${log}" are not those that its digest was made of: the learner's replica is damaged`,
    );
}

/** Copies a log row by row, verifying each row's checksum and the final digest. */
export async function copyRows(
  { store, ends }: Pick<Source, 'store' | 'ends'>,
  to: Replica,
  log: string,
): Promise<void> {
  // Check the source first, which drops any of its old entries that are damaged.
  for (const _pause of store.check(log));
  const source = store.copyOut(log);
  const isRetention = log === RETENTION_LOG;
  // The retention log's rows are modified during the copy, so its old digest does not apply.
  const target = to.copyIn(isRetention ? { ...source.header, digest: new Uint8Array(0) } : source.header);
  try {
    // Verify the retention log's rows first: the copy gets a fresh fingerprint, which would hide any damage.
    if (isRetention) store.requireWhole(log);
    const rows = isRetention ? withinEnds([...source.rows()], ends) : source.rows();
    for (const part of inParts(rows, PART_BYTES)) {
      target.add(part);
      if (to.unsavedBytes >= UNSAVED_BYTES) await to.save();
    }
    atOnce(target.verify());
    to.adopt(target);
    await to.save();
  } finally {
    to.abandon(target);
    source.close();
  }
}

/**
 * Returns the retention log's rows with each limit lowered to at most the end of its log, and with the fingerprint
 * recomputed. The old cluster may have trimmed a log beyond the restored end. The new cluster chooses new values for
 * those slots, and must not drop them.
 */
function withinEnds(rows: readonly CopiedRow[], ends: ReadonlyMap<string, number>): CopiedRow[] {
  const states = rows.flatMap(({ kind, value }) =>
    kind === KINDS.progress ? (decodeProgress(0, value, CHECKPOINT_SPACING.slots) ?? []) : [],
  );
  const sum = new RowSum(states[0]?.sum.version ?? 1);
  const limited = rows.map((row) => {
    if (row.kind !== KINDS.machine) return row;
    if (!isLimit(row.key)) {
      sum.add(row);
      return row;
    }
    const kept = decodeJson(row.value) as Retention;
    const below = Math.min(kept.below, ends.get(decodeText(row.key)) ?? 0);
    const next = { ...row, value: encodeJson({ ...kept, below }) };
    sum.add(next);
    return next;
  });
  return limited.map((row) => {
    const state = row.kind === KINDS.progress ? decodeProgress(0, row.value, CHECKPOINT_SPACING.slots) : undefined;
    return state === undefined ? row : { ...row, value: encodeProgress({ ...state, sum }) };
  });
}

/**
 * Removes the members' directories and the cluster record beside them, on a best-effort basis. A directory that is a
 * mount point or a symbolic link is only emptied.
 */
function removeCluster(directories: readonly string[]): void {
  const remove = (path: string): void => {
    rmSync(path, { recursive: true, force: true });
  };
  for (const directory of directories)
    try {
      for (const name of [RECORD_FILE, `${RECORD_FILE}.tmp`]) remove(join(dirname(directory), name));
      for (const name of readdirSync(directory))
        if (!isSystemFile(name) && name !== INCOMPLETE) remove(join(directory, name));
      // Remove the marker last, so that the directory is still marked as incomplete if this cleanup is interrupted.
      remove(join(directory, INCOMPLETE));
      rmdirSync(directory);
    } catch {
      // Do not hide the error that caused the cleanup. The next restore reports whatever is left here.
    }
}
