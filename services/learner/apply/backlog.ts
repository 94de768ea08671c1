/**
 * Which logs can take more values (R14). What is chosen and not on disk yet has a share of the memory, and no log takes all of it. For a log
 * without room, the learner drops the values of new votes, remembers that the slots exist, and fetches them later.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { RESERVED_LOG_PREFIX } from '../../../shared/base/limits.ts';
import type { Log } from '../../../shared/base/log.ts';
import { Shortage } from '../../../shared/base/shortage.ts';
import { RETENTION_LOG } from '../../../shared/machine/machines.ts';
import type { Replica } from '../../../shared/replica/replica.ts';

/** Why a large plain log does not go on, for people. */
export const NO_SPACE =
  "this learner's disk is nearly full, so large logs wait: give it more space, or drop values (synodctl log trim, keep or end)";

/** The size from which a plain log gets none of the last bytes of the disk. */
const LARGE_LOG_BYTES = 1024 * 1024;

/** What the log that ends logs may queue beyond the limit. It is ample, because other logs overshoot that limit by their last batches. */
const RELIEF_BYTES = 16 * 1024 * 1024;

export class Backlog {
  readonly bytesMax: number;
  readonly #store: Replica;
  readonly #shortage: Shortage;
  /** Bytes of the batches that wait or are being applied. */
  readonly #byLog = new Map<string, number>();
  #waitingBytes = 0;
  #dropped = 0;
  #isNearlyFull = false;
  #withoutSpace: ReadonlySet<string> = new Set();

  constructor(store: Replica, bytesMax: number, log: Log, clock: Clock) {
    this.bytesMax = bytesMax;
    this.#store = store;
    this.#shortage = new Shortage('memory for values that wait to be applied and saved', log, clock);
  }

  /** Of values that wait to be applied, and of what is applied and not on disk yet. */
  get bytes(): number {
    return this.#waitingBytes + this.#store.unsavedBytes;
  }

  get isFull(): boolean {
    return this.bytes >= this.bytesMax;
  }

  /** Messages of votes whose values were dropped, since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** As of the last `look`. */
  get isDiskNearlyFull(): boolean {
    return this.#isNearlyFull;
  }

  /** The logs that take no more values while the disk is nearly full. */
  get withoutSpace(): ReadonlySet<string> {
    return this.#withoutSpace;
  }

  bytesOf(log: string): number {
    return this.#byLog.get(log) ?? 0;
  }

  /** So many more bytes of a log wait, or fewer. */
  add(log: string, bytes: number): void {
    const sum = this.bytesOf(log) + bytes;
    if (sum === 0) this.#byLog.delete(log);
    else this.#byLog.set(log, sum);
    this.#waitingBytes += bytes;
  }

  /** A log may have as many bytes waiting as it leaves free for the others. The commands that free a full disk must pass what waits for it. */
  hasRoomFor(log: string): boolean {
    return this.bytes + this.bytesOf(log) < this.bytesMax + (log === RETENTION_LOG ? RELIEF_BYTES : 0);
  }

  /** Whether the values of new votes are kept. */
  admits(log: string): boolean {
    const hasRoom = this.hasRoomFor(log);
    if (hasRoom && !this.#withoutSpace.has(log)) return true;
    if (!hasRoom) this.#shortage.begin({ log, used: this.bytes, max: this.bytesMax, setting: 'memory' });
    this.#dropped++;
    return false;
  }

  /**
   * Call it a few times a second while it returns true. On a disk that is full, every save waits, and so does all that would free it. So large plain logs leave the
   * last of it to the others, above all to the commands that trim and end logs. Their values stay at the acceptors.
   */
  look(): boolean {
    if (this.bytes < this.bytesMax / 2) this.#shortage.end();
    this.#isNearlyFull = this.#store.isNearlyFull;
    const logs = this.#isNearlyFull ? [...this.#store.logs()] : [];
    const large = logs.filter(({ log, bytes }) => bytes >= LARGE_LOG_BYTES && !log.startsWith(RESERVED_LOG_PREFIX));
    this.#withoutSpace = new Set(large.map(({ log }) => log));
    return this.bytes > 0;
  }
}
