/**
 * Receives a copy of a log. If the sender still has the missing entries, they arrive as chosen batches, which the Paxos
 * learner treats as if it had counted their votes. Otherwise the whole log arrives as rows, and replaces the local one
 * once its digest is verified.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import type { CopyIn } from '#shared/replica/copies.ts';
import { endedError } from '#shared/replica/damage.ts';
import type { Hash } from '#shared/replica/digest.ts';
import { readChosen } from '#shared/replica/parts.ts';
import type { Parts } from '#shared/replica/parts.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { CatchUpHeader } from '#shared/wire/gen/synod/v1/learner.ts';
import type { Applier } from '../apply/applier.ts';
import { NO_SPACE } from '../apply/backlog.ts';
import { SWEPT_ROWS } from '../apply/disk.ts';
import type { FollowedLog } from '../followed-log.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Placement } from '../placement.ts';
import type { Waiting } from '../waiting.ts';

export interface CopyLimits {
  /**
   * How many of its latest entries a state machine's log keeps. A learner that has nothing of a longer log is sent
   * rows.
   */
  readonly nearSlots: number;
  /**
   * How far above the applied slots received batches may be passed to the Paxos learner. That learner's window must be
   * larger.
   */
  readonly aheadSlots: number;
  /** Bytes of values or rows in one part. */
  readonly partBytes: number;
}

export const COPY_LIMITS: CopyLimits = { nearSlots: 10_000, aheadSlots: 10_000, partBytes: 1024 * 1024 };

/** How long a copy may make no progress, in milliseconds. */
export const STALL_MS = 30_000;

/** The parts of the learner node that receiving a copy uses. */
export interface ReceivingNode {
  readonly replica: Replica;
  readonly machine: Learner;
  readonly followed: FollowedLogs;
  readonly applier: Applier;
  readonly placement: Placement;
  readonly waiting: Waiting;
  readonly scheduler: Scheduler;
  readonly copyLimits: CopyLimits;
  readonly newHash: () => Hash;
  readonly isStopping: boolean;
  /** Replaces the log with a completed copy that came from `learner`. Resolves when that is durable. */
  adopt(log: FollowedLog, copy: CopyIn, learner: number): Promise<void>;
}

/**
 * A copy of at most this many parts is accepted even on a nearly full disk, because it may contain the command that
 * frees space.
 */
const SMALL_PARTS = 4;
/** Receiving pauses for a save once this many bytes are unsaved. */
const UNSAVED_BYTES = 4 * 1024 * 1024;

export async function receiveBatches(node: ReceivingNode, log: FollowedLog, parts: Parts): Promise<void> {
  const { replica, machine, applier, waiting, copyLimits } = node;
  for (let part = await parts.batch(); part !== undefined; part = await parts.batch()) {
    const { first, batch, ballot } = readChosen(part);
    // Wait until this batch is within the Paxos learner's window, or it would be ignored. If space is short, wait until
    // all earlier batches are applied, so that the space check below includes them.
    const needed = log.lacksSpace ? first : first - copyLimits.aheadSlots;
    if (needed > (replica.progress(log.name)?.next ?? 0) && !(await waiting.until(log.name, needed, STALL_MS, false)))
      throw new SynodError('ABORTED', `slots below ${needed} were not applied within ${STALL_MS} ms`);
    await applier.hasRoom(log.name);
    node.placement.requireFollowed(log.name);
    if (log.lacksSpace) {
      await replica.save();
      if (first >= machine.floor(log.name) || !hasSpace(replica, false))
        throw new SynodError('RESOURCE_EXHAUSTED', NO_SPACE);
    }
    applier.post({ kind: 'chosen', log: log.name, first, batch, ballot });
  }
}

/** Receives a whole log as rows. The local log is unchanged until the copy is complete. */
export async function receiveRows(
  node: ReceivingNode,
  log: FollowedLog,
  header: CatchUpHeader,
  parts: Parts,
  learner: number,
): Promise<void> {
  const { replica, scheduler } = node;
  const isBesideOwn = header.from > 0 || log.stop !== undefined;
  const copy = replica.copyIn(
    { log: log.name, next: header.to, digest: header.digest },
    log.majority?.includes(learner),
  );
  try {
    for (let rows = await parts.rows(), taken = 1; rows !== undefined; rows = await parts.rows(), taken++) {
      if (replica.isEnded(log.name)) throw endedError(log.name);
      node.placement.requireFollowed(log.name);
      // Before giving up for lack of space, delete obsolete rows: an abandoned copy may be what fills the disk.
      while (!hasSpace(replica, isBesideOwn) && replica.sweep(SWEPT_ROWS)) await replica.save();
      if (taken > SMALL_PARTS && !hasSpace(replica, isBesideOwn)) throw noSpaceError(log.name, isBesideOwn);
      copy.add(rows);
      log.copiedBytes += rows.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      if (replica.unsavedBytes >= UNSAVED_BYTES || replica.isNearlyFull) await replica.save();
    }
    await scheduler.run('background', log.name, untilStopping(node, replica.complete(copy)));
    node.placement.requireFollowed(log.name);
    if (log.state === 'ended' || !log.isReplaceable || (log.majority !== undefined && !log.majority.includes(learner)))
      throw new SynodError('ABORTED', `log "${log.name}" was stopped meanwhile, and this copy cannot make it go on`);
    await node.adopt(log, copy, learner);
  } finally {
    replica.abandon(copy);
    log.copiedBytes = 0;
  }
}

/**
 * Whether the disk has room for more of a copy. A learner that has nothing of the log may use half of the reserve,
 * because the same log may nearly fill the other learners' disks. A copy beside an old log must stay clear of the
 * reserve, or stores would refuse writes at all learners.
 */
function hasSpace(replica: Replica, isBesideOwn: boolean): boolean {
  const { left, reserve } = replica.space;
  return left - replica.unsavedBytes >= reserve * (isBesideOwn ? 1.25 : 0.5);
}

function* untilStopping(node: ReceivingNode, steps: Generator<void, void>): Generator<void, void> {
  for (const _pause of steps) {
    yield;
    if (node.isStopping) throw new SynodError('UNAVAILABLE', 'this learner is stopping');
  }
}

function noSpaceError(log: string, isBesideOwn: boolean): SynodError {
  const text = isBesideOwn
    ? `a copy of log "${log}" does not fit beside the old one on this learner's disk. Give the disk more space; or check that the other learners are ready, stop this one, move its data directory off the disk and start it`
    : `a copy of log "${log}" does not fit on this learner's disk: give the disk more space`;
  return new SynodError('RESOURCE_EXHAUSTED', text);
}
