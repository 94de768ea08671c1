/**
 * Bounds the memory of values that are chosen but not yet saved (R14), and keeps any one log from taking all of it. For
 * a log without room, the learner drops new votes, remembers that their slots exist, and fetches them later.
 */
import type { Clock } from '#shared/base/clock.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { Shortage } from '#shared/base/shortage.ts';
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { FollowedLogs } from '../followed-logs.ts';

/** The message for a large log without a state machine that is paused because the disk is nearly full. */
export const NO_SPACE =
  "this learner's disk is nearly full, so large logs wait: give it more space, or drop values (synodctl log trim, keep or end)";

/** A log without a state machine that has at least this many bytes is paused while the disk is nearly full. */
const LARGE_LOG_BYTES = 1024 * 1024;
/**
 * Bytes that the retention log, whose commands free space, may queue beyond the limit. The margin is wide, because each
 * of the other logs can overshoot the limit by its last batch.
 */
const RETENTION_EXTRA_BYTES = 16 * 1024 * 1024;

export class Backlog {
  readonly bytesMax: number;
  /** Bytes of all batches that are queued or being applied. The applier updates this. */
  waitingBytes = 0;
  /** The number of vote messages dropped since the process started. */
  dropped = 0;
  /** Whether the disk was nearly full at the last call of `checkSpace`. */
  isDiskNearlyFull = false;
  readonly #replica: Replica;
  readonly #followed: FollowedLogs;
  readonly #shortage: Shortage;
  #withoutSpace: readonly string[] = [];

  constructor(replica: Replica, followed: FollowedLogs, bytesMax: number, log: Log, clock: Clock) {
    this.bytesMax = bytesMax;
    this.#replica = replica;
    this.#followed = followed;
    this.#shortage = new Shortage('memory for values that wait to be applied and saved', log, clock);
  }

  get bytes(): number {
    return this.waitingBytes + this.#replica.unsavedBytes;
  }

  get isFull(): boolean {
    return this.bytes >= this.bytesMax;
  }

  /** The logs that take no more values while the disk is nearly full. */
  get withoutSpace(): readonly string[] {
    return this.#withoutSpace;
  }

  /**
   * Whether a log may queue more values. A log can queue only as many bytes as remain free for the others. The
   * retention log has extra room, because its commands free disk space.
   */
  hasRoomFor(log: string): boolean {
    const own = this.#followed.find(log)?.work?.bytes ?? 0;
    return this.bytes + own < this.bytesMax + (log === RETENTION_LOG ? RETENTION_EXTRA_BYTES : 0);
  }

  /** Whether new votes for this log can be kept. If not, counts them as dropped. */
  admits(log: string): boolean {
    const hasRoom = this.hasRoomFor(log);
    if (hasRoom && this.#followed.find(log)?.lacksSpace !== true) return true;
    if (!hasRoom) this.#shortage.begin({ log, used: this.bytes, max: this.bytesMax, setting: 'memory' });
    this.dropped++;
    return false;
  }

  /**
   * Pauses large plain logs while the disk is nearly full, and resumes them afterwards. On a completely full disk every
   * save would block, even one that frees space, so the reserve must be left for the commands that trim and end logs.
   * Call this a few times a second while it returns true.
   */
  checkSpace(): boolean {
    if (this.bytes < this.bytesMax / 2) this.#shortage.end();
    this.isDiskNearlyFull = this.#replica.isNearlyFull;
    const logs = this.isDiskNearlyFull ? [...this.#replica.logs()] : [];
    const large = new Set(
      logs.flatMap(({ log, bytes }) => (bytes >= LARGE_LOG_BYTES && !log.startsWith(RESERVED_LOG_PREFIX) ? log : [])),
    );
    for (const log of new Set([...this.#withoutSpace, ...large]))
      if ((this.#followed.find(log)?.lacksSpace ?? false) !== large.has(log))
        this.#followed.transition(log, { kind: 'space', isLacking: large.has(log) });
    this.#withoutSpace = [...large];
    return this.bytes > 0;
  }
}
