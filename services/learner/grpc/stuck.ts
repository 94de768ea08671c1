/** Finds logs that do not go on. Sums over all logs cannot tell, because the probes of proposers always do. */

const STALLED_MS = 10_000;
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
