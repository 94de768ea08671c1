/** Counts the calls of one store at this learner, and limits the rate of its writes. */
import type { Clock } from '#shared/base/clock.ts';
import { Refusal } from '#shared/kv/errors.ts';

export type Calls = Record<'writes' | 'reads' | 'refused', number>;

/** Rates are averages over this many samples. */
const SAMPLES = 5;

export class Traffic {
  /** The calls since this learner began to serve the store. */
  readonly totals: Calls = { writes: 0, reads: 0, refused: 0 };
  readonly #clock: Pick<Clock, 'now'>;
  readonly #samples: (Calls & { readonly at: number })[] = [];
  /** A token bucket whose capacity is one second's worth of writes. */
  #bucket = { tokens: 0, at: -Infinity };

  constructor(clock: Pick<Clock, 'now'>) {
    this.#clock = clock;
  }

  /** Counts a write. Throws a Refusal if it would exceed `rate` writes a second. */
  admitWrite(rate: number | undefined): void {
    if (rate !== undefined) {
      const at = this.#clock.now();
      const tokens = Math.min(rate, this.#bucket.tokens + ((at - this.#bucket.at) * rate) / 1_000);
      if (tokens < 1) {
        this.totals.refused++;
        throw new Refusal('too many requests');
      }
      this.#bucket = { tokens: tokens - 1, at };
    }
    this.totals.writes++;
  }

  /** Records the current totals for `perSecond`. Call this about once a second. */
  sample(): void {
    if (this.#samples.push({ ...this.totals, at: this.#clock.now() }) > SAMPLES) this.#samples.shift();
  }

  /** Returns the recent rate of one kind of call, rounded up so that a single refusal shows. */
  perSecond(kind: keyof Calls): number {
    const [oldest] = this.#samples;
    const ms = this.#clock.now() - (oldest?.at ?? Infinity);
    return oldest === undefined || ms <= 0 ? 0 : Math.ceil((1_000 * (this.totals[kind] - oldest[kind])) / ms);
  }
}
