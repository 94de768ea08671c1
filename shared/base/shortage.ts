import type { Clock } from './clock.ts';
import type { Log } from './log.ts';

/** A resource at its limit runs out and recovers many times a second. Its shortage has ended once it has sufficed for so long. */
const CALM_MS = 5_000;

/** Tells the operator that a resource has run out: one warning with the cause, and one line when it suffices again. */
export class Shortage {
  readonly #resource: string;
  readonly #log: Log;
  readonly #clock: Clock;
  #times = 0;
  #cancelEnd: (() => void) | undefined;

  /** `resource`: as the log names it, such as `disk space`. */
  constructor(resource: string, log: Log, clock: Clock) {
    this.#resource = resource;
    this.#log = log;
    this.#clock = clock;
  }

  /** The resource did not suffice. `fields` give the cause, the limit and its setting. */
  begin(fields: object): void {
    this.#cancelEnd?.();
    this.#cancelEnd = undefined;
    if (this.#times++ === 0) this.#log.warn(fields, `out of ${this.#resource}`);
  }

  /** It suffices now. Costs nothing while there is no shortage. */
  end(): void {
    if (this.#times === 0) return;
    this.#cancelEnd ??= this.#clock.after(CALM_MS, () => {
      this.#log.info({ times: this.#times }, `no longer out of ${this.#resource}`);
      this.#times = 0;
      this.#cancelEnd = undefined;
    });
  }
}
