/**
 * The commands that have paused, at most one for each log. Each holds its changes in memory until its end, and a chosen command comes again
 * after a restart, so nothing may let them end the process (R14):
 *
 * - Together they have a limit. The largest is left out of it and never waits, so they cannot all wait for one another.
 * - If the heap is nearly full all the same, they are put back (docs/internals/design.md). Nobody knows which of them filled it, so they begin
 *   again one at a time. One that is put back again waits longer, and then gets more time. None is given up: the cause may pass.
 */

/** Commands below this fraction of the limit go on while larger ones wait, until all together exceed it by `SMALL_ROOM`. */
const SMALL_PART = 1 / 32;
const SMALL_ROOM = 1 / 4;

/** How long a command that begins again runs alone. Each further try is twice as long, up to the limit. Milliseconds. */
const TRY_MS = { first: 10_000, max: 300_000 };
/** The wait is as long as the try before it, up to this: the command may not have been the cause. Milliseconds. */
const WAIT_MS_MAX = 60_000;

interface Paused {
  readonly slot: number;
  /** When it first paused. */
  readonly since: number;
  readonly bytes: number;
}

export class PausedCommands {
  readonly #bytesMax: number;
  readonly #byLog = new Map<string, Paused>();
  #largest: string | undefined;
  /** Of all but the largest. */
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  of(log: string): Paused | undefined {
    return this.#byLog.get(log);
  }

  /** Whether some must wait for the memory of others. */
  get areTooLarge(): boolean {
    return this.#bytes >= this.#bytesMax;
  }

  mustWait(log: string): boolean {
    if (!this.areTooLarge || log === this.#largest) return false;
    const isSmall = (this.#byLog.get(log)?.bytes ?? 0) < this.#bytesMax * SMALL_PART;
    return !isSmall || this.#bytes >= this.#bytesMax * (1 + SMALL_ROOM);
  }

  /** The command in this slot pauses, and holds so many bytes. */
  pause(log: string, slot: number, bytes: number, now: number): void {
    const before = this.#byLog.get(log);
    this.#byLog.set(log, { slot, since: before?.slot === slot ? before.since : now, bytes });
    this.#weigh();
  }

  end(log: string): void {
    if (this.#byLog.delete(log)) this.#weigh();
  }

  #weigh(): void {
    let [total, most] = [0, 0];
    for (const [log, { bytes }] of this.#byLog) {
      total += bytes;
      if (bytes > most) [most, this.#largest] = [bytes, log];
    }
    this.#bytes = total - most;
  }
}

interface Command {
  readonly slot: number;
  /** For people, with what to do. */
  readonly why: string;
  readonly tryMs: number;
  /** When it may begin again at the earliest. */
  readonly due: number;
  hasBegun: boolean;
}

export class PutBackCommands {
  readonly #byLog = new Map<string, Command>();
  /** The one that runs alone. That has an end in time, because the command may have none. */
  #alone: { readonly log: string; readonly until: number } | undefined;

  get logs(): Iterable<string> {
    return this.#byLog.keys();
  }

  add(log: string, slot: number, why: string, now: number): void {
    const lastMs = this.#byLog.get(log)?.tryMs ?? 0;
    const tryMs = Math.min(TRY_MS.max, Math.max(TRY_MS.first, 2 * lastMs));
    this.remove(log);
    this.#byLog.set(log, { slot, why, tryMs, due: now + Math.min(lastMs, WAIT_MS_MAX), hasBegun: false });
  }

  /** The slots of the log below `next` are applied. */
  applied(log: string, next: number): void {
    if (next > (this.#byLog.get(log)?.slot ?? Infinity)) this.remove(log);
  }

  remove(log: string): void {
    this.#byLog.delete(log);
    if (this.#alone?.log === log) this.#alone = undefined;
  }

  /** Lets the next command begin, if one is due and no other runs alone. */
  beginNext(now: number): void {
    if (this.#alone !== undefined && now < this.#alone.until) return;
    for (const [log, command] of this.#byLog) {
      if (command.hasBegun || now < command.due) continue;
      command.hasBegun = true;
      this.#alone = { log, until: now + command.tryMs };
      return;
    }
  }

  mustWait(log: string): boolean {
    return this.#byLog.get(log)?.hasBegun === false;
  }

  /** Undefined unless the command of this log was put back. */
  why(log: string): string | undefined {
    return this.#byLog.get(log)?.why;
  }

  /** For people. Undefined unless the command of this log was put back. */
  describe(log: string): string | undefined {
    const command = this.#byLog.get(log);
    if (command === undefined) return undefined;
    return `the command in slot ${command.slot} was put back, and is tried again: ${command.why}`;
  }
}
