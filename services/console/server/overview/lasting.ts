/** Since when things are as they are. It keeps only what the last look saw. */
import type { Since } from '../../api/overview.ts';

export class Lasting {
  #before: ReadonlyMap<string, Since> | undefined;
  #seen: Map<string, Since> | undefined;
  #nowMs = 0;

  get nowMs(): number {
    return this.#nowMs;
  }

  /** Begins a look. */
  next(nowMs: number): void {
    [this.#before, this.#seen, this.#nowMs] = [this.#seen, new Map(), nowMs];
  }

  /** Notes that something is so now. `forMs`: how long already, if a member knows. */
  since(key: string, forMs?: number): Since {
    const fresh = { sinceMs: this.#nowMs - (forMs ?? 0), orEarlier: forMs === undefined && this.#before === undefined };
    const since = this.#before?.get(key) ?? fresh;
    this.#seen?.set(key, since);
    return since;
  }

  hasLasted({ sinceMs }: Since, ms: number): boolean {
    return this.#nowMs - sinceMs >= ms;
  }
}
