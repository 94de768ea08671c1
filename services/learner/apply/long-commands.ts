/**
 * The long commands that were put back because the heap was nearly full (R14, docs/decisions/0062). Nobody knows which of them filled it, so
 * they begin again one at a time. One that is put back again waits longer, and then gets a longer turn. None is given up: the cause may pass.
 * Commands for which the disk has no space wait here, too, if their memory would hold up others.
 */

/** The first turn. Each further one is twice as long, up to the limit. Milliseconds. */
const TURN_MS = { first: 10_000, max: 300_000 };
/** The wait is as long as the turn before it, up to this: the command may not have been the cause. Milliseconds. */
const WAIT_MS_MAX = 60_000;

interface Command {
  readonly slot: number;
  /** For people, with what to do. */
  readonly why: string;
  readonly turnMs: number;
  /** When it may begin again at the earliest. */
  readonly due: number;
  hasBegun: boolean;
}

export class PutBackCommands {
  readonly #byLog = new Map<string, Command>();
  /** A turn has an end in time, because its command may have none. */
  #turn: { readonly log: string; readonly until: number } | undefined;

  get logs(): Iterable<string> {
    return this.#byLog.keys();
  }

  add(log: string, slot: number, why: string, now: number): void {
    const lastMs = this.#byLog.get(log)?.turnMs ?? 0;
    const turnMs = Math.min(TURN_MS.max, Math.max(TURN_MS.first, 2 * lastMs));
    this.remove(log);
    this.#byLog.set(log, { slot, why, turnMs, due: now + Math.min(lastMs, WAIT_MS_MAX), hasBegun: false });
  }

  /** The slots of the log below `next` are applied. */
  applied(log: string, next: number): void {
    if (next > (this.#byLog.get(log)?.slot ?? Infinity)) this.remove(log);
  }

  remove(log: string): void {
    this.#byLog.delete(log);
    if (this.#turn?.log === log) this.#turn = undefined;
  }

  /** Lets the next command begin, if one is due and no other has the turn. */
  passTurn(now: number): void {
    if (this.#turn !== undefined && now < this.#turn.until) return;
    for (const [log, command] of this.#byLog) {
      if (command.hasBegun || now < command.due) continue;
      command.hasBegun = true;
      this.#turn = { log, until: now + command.turnMs };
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
