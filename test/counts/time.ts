/**
 * Virtual time and seeded randomness for the whole process, so that unmodified code and its dependencies behave the
 * same in every run.
 */
import { AsyncResource } from 'node:async_hooks';
import crypto from 'node:crypto';
import { syncBuiltinESMExports } from 'node:module';
import timers from 'node:timers/promises';
import { Schedule } from '../sim/schedule.ts';
import { Prng } from '../support/prng.ts';

/** The date at virtual time 0. Milliseconds since 1970. */
const EPOCH_MS = 1_800_000_000_000;
/**
 * The process counts as idle after this many turns without a pending immediate. One turn is not enough, because Node
 * does not list the immediates of its HTTP/2 code.
 */
const QUIET_TURNS = 3;

export const schedule = new Schedule();

/** Permanently replaces timers, clocks and random sources. Call this before importing the code under test. */
export function becomeVirtual(): void {
  const prng = new Prng(1);
  const clear = (timer?: Timer): void => timer?.close();
  Object.assign(globalThis, {
    setTimeout: (run: Callback, ms = 0, ...given: unknown[]) => new Timer(() => run(...given), ms, false),
    setInterval: (run: Callback, ms = 0, ...given: unknown[]) => new Timer(() => run(...given), ms, true),
    clearTimeout: clear,
    clearInterval: clear,
    Date: new Proxy(Date, {
      construct: (real, given) => Reflect.construct(real, given.length === 0 ? [Date.now()] : given) as Date,
    }),
  });
  Object.assign(timers, { setTimeout: after });
  Object.assign(crypto, {
    randomBytes: (length: number) => Buffer.from(Array.from({ length }, () => prng.below(256))),
  });
  Date.now = () => EPOCH_MS + Math.floor(schedule.now);
  performance.now = () => schedule.now;
  Math.random = () => prng.next();
  syncBuiltinESMExports();
}

/** Resolves after `ms` virtual milliseconds. */
export function after(ms: number): Promise<void> {
  return new Promise((resolve) => {
    schedule.after(ms, resolve);
  });
}

/**
 * Advances virtual time until `work` settles. Time advances only when nothing can run, so computation takes no virtual
 * time.
 */
export async function drive<T>(work: Promise<T>): Promise<T> {
  const state = { isOver: false };
  const end = (): void => {
    state.isOver = true;
  };
  work.then(end, end);
  for (;;) {
    await rest();
    if (state.isOver) return work;
    if (!schedule.step()) throw new Error('the work waits for something outside virtual time');
  }
}

async function rest(): Promise<void> {
  for (let quiet = 0; quiet < QUIET_TURNS;) {
    await timers.setImmediate();
    quiet = process.getActiveResourcesInfo().includes('Immediate') ? 0 : quiet + 1;
  }
}

type Callback = (...given: unknown[]) => void;

/** Implements the parts of Node's `Timeout` that the code under test uses. */
class Timer {
  readonly #run: () => void;
  readonly #ms: number;
  readonly #repeats: boolean;
  /** A generation number. `refresh` and `close` increment it, which cancels callbacks that were scheduled earlier. */
  #newest = 0;

  constructor(run: () => void, ms: number, repeats: boolean) {
    this.#run = AsyncResource.bind(run);
    this.#ms = Math.max(1, ms);
    this.#repeats = repeats;
    this.refresh();
  }

  refresh(): this {
    const own = ++this.#newest;
    schedule.after(this.#ms, () => {
      if (own !== this.#newest) return;
      if (this.#repeats) this.refresh();
      this.#run();
    });
    return this;
  }

  close(): void {
    this.#newest++;
  }

  ref(): this {
    return this;
  }

  unref(): this {
    return this;
  }
}
