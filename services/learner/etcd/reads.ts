/**
 * Runs the reads of one store. Most finish within their first few steps. A longer one continues on the scheduler and
 * still sees a single revision, because it reads from the history (`shared/kv/reader.ts`). A long response is produced
 * only as fast as its client receives it.
 */
import { answerWhenItFits } from '#shared/base/answers.ts';
import type { Budget, Permit } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Timing } from '#shared/base/timing.ts';
import { LongAnswer } from '#shared/kv/answer.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Hold } from '#shared/kv/range.ts';
import type { StoreState } from '#shared/kv/state.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { Pieces } from '#shared/wire/calls.ts';
import type { Call } from '#shared/wire/calls.ts';
import { clientOf } from '#shared/base/tenant-queue.ts';
import { cancelled } from './errors.ts';

export interface ReadPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  /** The memory budget for responses. It also covers the keys that a read holds in order to sort or list them. */
  readonly answers: Budget;
  /** The tenant under which the scheduler accounts these reads. */
  readonly tenant?: string;
}

interface Store {
  readonly state: StoreState;
  view<T>(read: () => T, state: StoreState): T;
}

export type Work<T> = (state: StoreState, hold: Hold) => Steps<T>;

/** The type that a handler returns for a read's result: a long response becomes a stream of pieces. */
export type Sendable<T> = T extends LongAnswer ? Pieces : T;

/** A read runs this many steps synchronously before it moves to the scheduler. */
const FIRST_STEPS = 3;
/** Bytes of heap that a read needs for each key that it holds, in addition to the key itself. */
const HELD_KEY_BYTES = 256;
/** A read takes memory permits in units of this size. Its first unit needs no permit. */
const HELD_STEP_BYTES = 1024 * 1024;

export class Reads {
  readonly #store: Store;
  readonly #ports: ReadPorts;
  #isClosed = false;

  constructor(store: Store, ports: ReadPorts) {
    this.#store = store;
    this.#ports = ports;
  }

  /** Runs a read, starting once the scheduler has time and there is memory for responses. */
  run<T>(call: Call, work: Work<T>): Promise<Sendable<T>> {
    const { scheduler, answers } = this.#ports;
    if (scheduler.hasTime('client') && !answers.isFull) return this.runNow(call, work);
    return answerWhenItFits(this.#ports, clientOf(this.#ports.tenant, call.source), () => this.runNow(call, work)).then(
      (answer) => answer,
    );
  }

  /**
   * Runs a read, taking its first steps synchronously. A caller that reads while a command is being applied passes that
   * command's `state`.
   */
  async runNow<T>(call: Call, work: Work<T>, state = this.#store.state): Promise<Sendable<T>> {
    const read = this.open(call, state);
    let isSending = false;
    try {
      const steps = work(state, read.hold);
      let step = read.step(steps);
      for (let count = 1; step.done !== true && count < FIRST_STEPS; count++) step = read.step(steps);
      const value = step.done === true ? step.value : (await read.next(steps as Iterator<undefined, T>)).value;
      if (!(value instanceof LongAnswer)) return value as Sendable<T>;
      isSending = true;
      // Close the read when the call ends, because the server may never iterate over the pieces.
      call.onCancelled(() => read.close());
      return new Pieces(value.length, read.all(value.pieces)) as Sendable<T>;
    } finally {
      if (!isSending) read.close();
    }
  }

  /** Opens a read whose results the caller streams itself. The caller must always close it. */
  open(call: Call, state = this.#store.state): Read {
    const check = <T>(step: () => T): T => {
      if (this.#isClosed) throw new SynodError('UNAVAILABLE', 'the store is no longer served here');
      return this.#store.view(step, state);
    };
    return new Read(call, this.#ports, check);
  }

  close(): void {
    this.#isClosed = true;
  }
}

/** One running read, and the memory permits that it holds. */
export class Read {
  readonly #call: Call;
  readonly #ports: ReadPorts;
  readonly #check: <T>(step: () => T) => T;
  readonly #permits: Permit[] = [];
  #heldBytes = 0;
  #whyClosed: SynodError | undefined;
  #cancelIdle: (() => void) | undefined;

  constructor(call: Call, ports: ReadPorts, check: <T>(step: () => T) => T) {
    this.#call = call;
    this.#ports = ports;
    this.#check = check;
  }

  readonly hold: Hold = (bytes) => {
    const { answers } = this.#ports;
    if ((this.#heldBytes += HELD_KEY_BYTES + bytes) > answers.max) throw new Refusal('request is too large');
    while (this.#heldBytes > (this.#permits.length + 1) * HELD_STEP_BYTES) {
      const permit = answers.tryTake(HELD_STEP_BYTES);
      if (permit === undefined) throw new Refusal('too many requests');
      this.#permits.push(permit);
    }
  };

  step<Item, T>(steps: Iterator<Item, T>): IteratorResult<Item, T> {
    return this.#check(() => steps.next());
  }

  /** Runs `items` on the scheduler until it yields a value other than undefined, or ends. */
  async next<Item, T>(items: Iterator<Item | undefined, T>): Promise<IteratorResult<Item & {}, T>> {
    const { scheduler, clock, timing, tenant } = this.#ports;
    this.#cancelIdle?.();
    const step = await scheduler.run('client', clientOf(tenant, this.#call.source), this.#untilItem(items));
    const idle = (): void =>
      this.close(new SynodError('UNAVAILABLE', `the client has taken nothing of this answer for ${timing.idleMs} ms`));
    if (this.#permits.length > 0) this.#cancelIdle = clock.after(timing.idleMs, idle);
    return step;
  }

  /** Yields the items as the caller asks for them, and then closes the read. */
  async *all<Item>(items: Iterator<Item | undefined, unknown>): AsyncGenerator<Item, void> {
    try {
      for (let step = await this.next(items); step.done !== true; step = await this.next(items)) yield step.value;
    } finally {
      this.close();
    }
  }

  /** Releases the read's memory. If `why` is given, any work still in progress rejects with it. */
  close(why?: SynodError): void {
    this.#whyClosed ??= why;
    this.#cancelIdle?.();
    for (const permit of this.#permits.splice(0)) permit.release();
  }

  *#untilItem<Item, T>(items: Iterator<Item | undefined, T>): Steps<IteratorResult<Item & {}, T>> {
    for (;;) {
      if (this.#whyClosed !== undefined) throw this.#whyClosed;
      if (this.#call.isCancelled) throw cancelled();
      const step = this.step(items);
      if (step.done === true || step.value !== undefined) return step as IteratorResult<Item & {}, T>;
      yield;
    }
  }
}
