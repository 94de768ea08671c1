/**
 * Which logs can take more values (R14). What is chosen and not on disk yet has a share of the memory, and no log takes all of it. For
 * a log without room, the learner drops the values of new votes, remembers that the slots exist, and fetches them later.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import type { Log } from '../../../shared/base/log.ts';
import { Shortage } from '../../../shared/base/shortage.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { FollowedLogs } from '../followed-logs.ts';

/** Why a large plain log does not go on, for people. */
export const NO_SPACE =
  "this learner's disk is nearly full, so large logs wait: give it more space, or drop values (synodctl log trim, keep or end)";

/** A plain log of this size gets nothing of the disk's reserve. */
const LARGE_LOG_BYTES = 1024 * 1024;
/** What the log that ends logs may queue beyond the limit. It is ample, because other logs overshoot the limit by their last batches. */
const RELIEF_BYTES = 16 * 1024 * 1024;

export class Backlog {
  readonly bytesMax: number;
  /** Bytes of all batches that wait or are being applied. The applier counts them. */
  waitingBytes = 0;
  /** Messages of votes whose values were dropped, since the start. */
  dropped = 0;
  /** As of the last `look`. */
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

  /** A log may have as many bytes waiting as it leaves free for the others. The commands that free a full disk must always pass. */
  hasRoomFor(log: string): boolean {
    const own = this.#followed.find(log)?.work?.bytes ?? 0;
    return this.bytes + own < this.bytesMax + (log === RETENTION_LOG ? RELIEF_BYTES : 0);
  }

  /** Whether the values of new votes are kept. */
  admits(log: string): boolean {
    const hasRoom = this.hasRoomFor(log);
    if (hasRoom && this.#followed.find(log)?.lacksSpace !== true) return true;
    if (!hasRoom) this.#shortage.begin({ log, used: this.bytes, max: this.bytesMax, setting: 'memory' });
    this.dropped++;
    return false;
  }

  /**
   * Call it a few times a second while it returns true. On a full disk every save waits, also one that would free space. So large plain
   * logs leave the reserve to the others, above all to the commands that trim and end logs.
   */
  look(): boolean {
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
