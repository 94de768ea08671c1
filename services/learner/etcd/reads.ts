/**
 * Runs the reads of one store. Most end in their first steps. A longer one goes on in the scheduler, and sees one revision all the
 * same, because it reads the history (`shared/kv/reader.ts`). A long answer is read while its client takes it.
 */
import { answerWhenItFits } from '../../../shared/base/answers.ts';
import type { Budget, Permit } from '../../../shared/base/budget.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import { LongAnswer } from '../../../shared/kv/answer.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Hold } from '../../../shared/kv/range.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { Pieces } from '../../../shared/wire/calls.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { clientOf } from '../../../shared/base/tenant-queue.ts';
import { cancelled } from './errors.ts';

export interface ReadPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  /** For the keys that reads hold: to sort them, or in lists of leases. */
  readonly answers: Budget;
  /** The tenant for which reads wait. */
  readonly tenant?: string;
}

interface Store {
  readonly state: StoreState;
  view<T>(read: () => T, state: StoreState): T;
}

export type Work<T> = (state: StoreState, hold: Hold) => Steps<T>;

/** What a handler returns for the result of a read. */
export type Sendable<T> = T extends LongAnswer ? Pieces : T;

/** A read takes this many steps at once, before it goes to the scheduler. */
const FIRST_STEPS = 3;
/** What a key takes of the heap while a read holds it, beside its bytes. */
const HELD_KEY_BYTES = 256;
/** A read takes permits for what it holds in steps of this size, and needs none for the first. */
const HELD_STEP_BYTES = 1024 * 1024;

export class Reads {
  readonly #store: Store;
  readonly #ports: ReadPorts;
  #isClosed = false;

  constructor(store: Store, ports: ReadPorts) {
    this.#store = store;
    this.#ports = ports;
  }

  /** Begins once the scheduler has time, and answers have room. */
  run<T>(call: Call, work: Work<T>): Promise<Sendable<T>> {
    const { scheduler, answers } = this.#ports;
    if (scheduler.hasTime('client') && !answers.isFull) return this.runNow(call, work);
    return answerWhenItFits(this.#ports, clientOf(this.#ports.tenant, call.source), () => this.runNow(call, work)).then(
      (answer) => answer,
    );
  }

  /** Takes the first steps before it returns. `state` is given by a caller that reads in the middle of applying. */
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
      // The server may never ask for the pieces.
      call.onCancelled(() => read.close());
      return new Pieces(value.length, read.all(value.pieces)) as Sendable<T>;
    } finally {
      if (!isSending) read.close();
    }
  }

  /** For a read that sends a stream. Close it in any case. */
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

/** One read, with the memory that it holds. */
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

  /** Works in the scheduler until `items` yields something other than undefined, or ends. */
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

  /** Work that is still under way rejects with `why`. */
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
