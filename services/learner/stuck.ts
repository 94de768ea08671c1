/** Finds logs that do not go on. Sums over all logs cannot tell, because the probes of proposers always do. */

const STALLED_MS = 10_000;
const STUCK_MS = 120_000;
/** A gap is filled in parts, and the learner asks for each. It repeats a request within this time. */
const FILLING_MS = 90_000;
/** A log that has come this far beyond its last request gets its slots in another way. */
const BEYOND_SLOTS = 5_000;

interface Progress {
  readonly log: string;
  readonly applied: number;
  /** The greatest slot with a known vote. */
  readonly head: number;
}

export class StuckLogs {
  /** Logs that lacked slots at the last look: how far they were applied, and since when. */
  #behind = new Map<string, { readonly applied: number; readonly since: number }>();
  /** When proposers were last asked to finish slots of each log, and up to where. */
  readonly #asked = new Map<string, { readonly at: number; readonly to: number }>();

  asked(log: string, to: number, at: number): void {
    this.#asked.set(log, { at, to });
  }

  /** The logs that may go on, but only as fast as proposers finish their slots. Call it after `look`. */
  filling(now: number): Set<string> {
    for (const [log, { at, to }] of this.#asked) {
      const applied = this.#behind.get(log)?.applied ?? Infinity;
      if (now - at >= FILLING_MS || applied >= to + BEYOND_SLOTS) this.#asked.delete(log);
    }
    return new Set(this.#asked.keys());
  }

  /** Which of these logs lack slots, and have applied none for ten seconds (stalled) and for two minutes (stuck). Call it now and then. */
  look(logs: Iterable<Progress>, now: number): { readonly stalled: string[]; readonly stuck: string[] } {
    const before = this.#behind;
    this.#behind = new Map();
    for (const { log, applied, head } of logs) {
      const known = before.get(log);
      if (applied <= head) this.#behind.set(log, known?.applied === applied ? known : { applied, since: now });
    }
    const still = (ms: number): string[] =>
      [...this.#behind].flatMap(([log, { since }]) => (now - since >= ms ? [log] : []));
    return { stalled: still(STALLED_MS), stuck: still(STUCK_MS) };
  }
}
