/** Finds logs that do not go on. Sums over all logs cannot tell, because the probes of proposers always do. */

const STUCK_MS = 120_000;

interface Progress {
  readonly log: string;
  readonly applied: number;
  /** The greatest slot with a known vote. */
  readonly head: number;
}

export class StuckLogs {
  /** Logs that lacked slots at the last look: how far they were applied, and since when. */
  #behind = new Map<string, { readonly applied: number; readonly since: number }>();

  /** How many of these logs lack slots, and have applied none for two minutes. Call it now and then. */
  count(logs: Iterable<Progress>, now: number): number {
    const before = this.#behind;
    this.#behind = new Map();
    for (const { log, applied, head } of logs) {
      const known = before.get(log);
      if (applied <= head) this.#behind.set(log, known?.applied === applied ? known : { applied, since: now });
    }
    return [...this.#behind.values()].filter(({ since }) => now - since >= STUCK_MS).length;
  }
}
