import type { Clock } from './clock.ts';
import type { Log } from './log.ts';

/**
 * A shortage ends only after this many milliseconds without a failure, because a resource at its limit runs out and
 * recovers many times a second.
 */
const CALM_MS = 5_000;

/** Logs that a resource has run out: one warning with the cause, and one line when the shortage is over. */
export class Shortage {
  readonly #resource: string;
  readonly #log: Log;
  readonly #clock: Clock;
  #times = 0;
  #cancelEnd: (() => void) | undefined;

  /** `resource` is the name to use in log lines, such as `disk space`. */
  constructor(resource: string, log: Log, clock: Clock) {
    this.#resource = resource;
    this.#log = log;
    this.#clock = clock;
  }

  /** Reports that the resource has run out. `fields` should give the cause, the limit and its setting. */
  begin(fields: object): void {
    this.#cancelEnd?.();
    this.#cancelEnd = undefined;
    if (this.#times++ === 0) this.#log.warn(fields, `out of ${this.#resource}`);
  }

  /** Reports that the resource is available again. The call is cheap while there is no shortage. */
  end(): void {
    if (this.#times === 0) return;
    this.#cancelEnd ??= this.#clock.after(CALM_MS, () => {
      this.#log.info({ times: this.#times }, `no longer out of ${this.#resource}`);
      this.#times = 0;
      this.#cancelEnd = undefined;
    });
  }
}
