/**
 * The long commands that are under way, one for each log. Each holds its changes and its result in memory until its end, and chosen commands come again
 * after a restart: so together they have a limit (R14). The largest is left out of it, and never waits for the others. So they cannot
 * all wait for one another, and one log alone holds up no other.
 */

/** A command that pauses this often without growing may never end. Others would wait for it in vain, so it counts as empty until it grows. */
const PAUSES_MAX = 2_000;
/** It still holds its memory, so such commands are left out only up to this fraction of what one command may have. */
const LEFT_OUT_PART = 1 / 3;
/** Less than this fraction of the limit is no growth. */
const GROWTH_PART = 1 / 1024;

/** Commands below this fraction of the limit go on while larger ones wait, until all together exceed it by `SMALL_ROOM`. */
const SMALL_PART = 1 / 32;
const SMALL_ROOM = 1 / 4;

interface Paused {
  readonly slot: number;
  /** When it first paused. */
  readonly since: number;
  /** Since it last grew. */
  readonly pauses: number;
  /** What it held then. */
  readonly bytes: number;
}

export class PausedCommands {
  readonly #bytesMax: number;
  readonly #leftOutMax: number;
  readonly #byLog = new Map<string, Paused>();
  /** While the others fill the limit, the log of the largest. */
  #only: string | undefined;
  #hasRoomForSmall = true;

  constructor(bytesMax: number, commandBytesMax: number) {
    this.#leftOutMax = commandBytesMax * LEFT_OUT_PART;
    this.#bytesMax = bytesMax;
  }

  of(log: string): Paused | undefined {
    return this.#byLog.get(log);
  }

  /** Whether some must wait for the memory of others. */
  get areTooLarge(): boolean {
    return this.#only !== undefined;
  }

  /** Whether the commands of this log must wait for that of another one. */
  mustWait(log: string): boolean {
    if (this.#only === undefined || this.#only === log) return false;
    return !this.#hasRoomForSmall || (this.#byLog.get(log)?.bytes ?? 0) >= this.#bytesMax * SMALL_PART;
  }

  /** The command in this slot pauses, and holds so many bytes. */
  pause(log: string, slot: number, bytes: number, now: number): void {
    const before = this.#byLog.get(log);
    const same = before?.slot === slot ? before : { slot, since: now, pauses: 0, bytes };
    const hasGrown = bytes > same.bytes + this.#bytesMax * GROWTH_PART;
    this.#byLog.set(log, hasGrown ? { ...same, pauses: 0, bytes } : { ...same, pauses: same.pauses + 1 });
    this.#weigh();
  }

  end(log: string): void {
    if (this.#byLog.delete(log)) this.#weigh();
  }

  #weigh(): void {
    let [total, most, leftOut] = [0, 0, 0];
    let largest: string | undefined;
    for (const [log, { bytes, pauses }] of this.#byLog) {
      if (pauses > PAUSES_MAX && leftOut + bytes <= this.#leftOutMax) {
        leftOut += bytes;
        continue;
      }
      total += bytes;
      if (bytes > most) [most, largest] = [bytes, log];
    }
    this.#only = total - most >= this.#bytesMax ? largest : undefined;
    this.#hasRoomForSmall = total - most < this.#bytesMax * (1 + SMALL_ROOM);
  }
}
