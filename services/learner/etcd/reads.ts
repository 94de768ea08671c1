/**
 * Runs the reads of one store. Most end within their first steps, on the rows as they are. One that does not begins
 * again on a snapshot, so that it sees one moment while the scheduler slices it, and keeps that until its client has
 * taken the answer.
 */
import { answerWhenItFits } from '../../../shared/base/answers.ts';
import type { Budget, Permit } from '../../../shared/base/budget.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { everyMs } from '../../../shared/base/every.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import { liveRows } from '../../../shared/kv/banks.ts';
import { Counts } from '../../../shared/kv/counts.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import type { AnswerRows } from '../../../shared/kv/reading.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import { Pieces } from '../../../shared/wire/calls.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { cancelled } from './errors.ts';
import type { Semaphore } from './semaphore.ts';

/**
 * Of all stores of a learner. LMDB has 126 readers, and fails without a free one; state transfers and checks need some,
 * too.
 */
export const SNAPSHOTS_MAX = 64;
/** What a key takes of the heap while a read holds it, beside its bytes. */
const HELD_KEY_BYTES = 256;
/** A read takes permits for what it holds in steps of this size, and needs none for the first. */
const HELD_STEP_BYTES = 1024 * 1024;

export interface ReadPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  readonly scheduler: Scheduler;
  /** For the keys that reads hold: to sort or compare them, or in lists of leases and users. */
  readonly answers: Budget;
  /** Has `SNAPSHOTS_MAX`. */
  readonly snapshots: Semaphore;
}

type LogSnapshot = ReturnType<Replica['snapshotOf']>;

/** The rows of the store. */
interface Source {
  readonly view: <T>(read: (rows: ReadableRows) => T) => T;
  readonly snapshot: () => LogSnapshot;
}

export type Work<T> = (rows: AnswerRows, head: Head) => Steps<T>;

/**
 * An encoded answer that is read from the rows while it is sent. `pieces` yields undefined where it is time for a
 * pause.
 */
export class LongAnswer {
  readonly length: number;
  readonly pieces: Iterator<Uint8Array | undefined, void>;

  constructor(length: number, pieces: Iterator<Uint8Array | undefined, void>) {
    this.length = length;
    this.pieces = pieces;
  }
}

/** What a handler returns for the result of a read. */
export type Sendable<T> = T extends LongAnswer ? Pieces : T;

export class Reads {
  readonly counts = new Counts();
  readonly #source: Source;
  readonly #ports: ReadPorts;
  readonly #open = new Set<Snapshot>();
  #isClosed = false;

  constructor(source: Source, ports: ReadPorts) {
    this.#source = source;
    this.#ports = ports;
  }

  /** `work` may be begun twice. */
  async run<T>(call: Call, work: Work<T>): Promise<Sendable<T>> {
    const { scheduler, answers } = this.#ports;
    const short =
      scheduler.hasTime('client') && !answers.isFull
        ? this.tryAtOnce(work)
        : await answerWhenItFits(this.#ports, call.source, () => this.tryAtOnce(work));
    if (short !== undefined) return short.value as Sendable<T>;
    const snapshot = await this.snapshot(call);
    try {
      const result = await snapshot.run(work(snapshot.rows, readHead(snapshot.rows)));
      if (result instanceof LongAnswer) return new Pieces(result.length, piecesOf(result, snapshot)) as Sendable<T>;
      snapshot.close();
      return result as Sendable<T>;
    } catch (error) {
      throw snapshot.fail(error);
    }
  }

  /** Undefined if the work needs a snapshot. */
  tryAtOnce<T>(work: Work<T>): { readonly value: T } | undefined {
    return this.#source.view((rows) => {
      const steps = work(rows, readHead(rows));
      const first = steps.next();
      const step = first.done === true ? first : steps.next();
      return step.done !== true || step.value instanceof LongAnswer ? undefined : step;
    });
  }

  /** The store as it is once a snapshot is free. It is closed when the call ends, at the latest. */
  async snapshot(call: Call): Promise<Snapshot> {
    const { snapshots } = this.#ports;
    await snapshots.acquire(call.source);
    let taken: LogSnapshot;
    try {
      if (call.isCancelled) throw cancelled();
      if (this.#isClosed) throw stopping();
      taken = this.#source.snapshot();
    } catch (error) {
      snapshots.release();
      throw error;
    }
    const snapshot = new Snapshot(taken, call, this.#ports, () => {
      this.#open.delete(snapshot);
      snapshots.release();
    });
    this.#open.add(snapshot);
    return snapshot;
  }

  close(): void {
    this.#isClosed = true;
    for (const snapshot of this.#open) snapshot.close(stopping());
  }
}

/** The rows at one moment, for one call. */
export class Snapshot {
  readonly #taken: LogSnapshot;
  readonly #call: Call;
  readonly #ports: ReadPorts;
  readonly #onClosed: () => void;
  readonly #stopLooking: () => void;
  readonly #permits: Permit[] = [];
  readonly #openedAt: number;
  #rows: AnswerRows | undefined;
  #heldBytes = 0;
  /** Since when it has waited for its client; undefined while it is read. */
  #idleSince: number | undefined;
  #whyClosed: SynodError | undefined;

  constructor(taken: LogSnapshot, call: Call, ports: ReadPorts, onClosed: () => void) {
    this.#taken = taken;
    this.#call = call;
    this.#ports = ports;
    this.#onClosed = onClosed;
    this.#openedAt = ports.clock.now();
    this.#stopLooking = everyMs(ports.clock, ports.timing.tickMs, () => this.#evictIfHarmful());
    call.onCancelled(this.#onCancelled);
  }

  get rows(): AnswerRows {
    if (this.#whyClosed !== undefined) throw this.#whyClosed;
    if (this.#rows !== undefined) return this.#rows;
    const rows = liveRows(this.#taken.rows);
    return (this.#rows = {
      get: (key) => rows.get(key),
      range: (from, below) => rows.range(from, below),
      isTimeToPause: () => rows.isTimeToPause?.() === true,
      ...(rows.pass === undefined ? {} : { pass: rows.pass.bind(rows) }),
      hold: (bytes = 0) => this.#hold(HELD_KEY_BYTES + bytes),
    });
  }

  /** Does work on `rows` to its end. */
  async run<T>(steps: Steps<T>): Promise<T> {
    const last = await this.next(steps as Iterator<undefined, T>);
    return last.value;
  }

  /** Does work on `rows` until it yields an item, or ends. */
  async next<Item, T>(items: Iterator<Item | undefined, T>): Promise<IteratorResult<Item & {}, T>> {
    const { scheduler, clock } = this.#ports;
    this.#idleSince = undefined;
    const step = await scheduler.run('client', this.#call.source, this.#untilItem(items));
    this.#idleSince = clock.now();
    return step;
  }

  *#untilItem<Item, T>(items: Iterator<Item | undefined, T>): Steps<IteratorResult<Item & {}, T>> {
    for (;;) {
      if (this.#whyClosed !== undefined) throw this.#whyClosed;
      const step = items.next();
      if (step.done === true || step.value !== undefined) return step as IteratorResult<Item & {}, T>;
      yield;
    }
  }

  /** Closes it after an error of its work, and returns what to throw. Damage stops the log. */
  fail(error: unknown): unknown {
    this.close();
    return this.#taken.failed(error);
  }

  /** Work that is still under way rejects with `why`. A second call does nothing. */
  close(why = CLOSED): void {
    if (this.#whyClosed !== undefined) return;
    this.#whyClosed = why;
    this.#call.offCancelled(this.#onCancelled);
    this.#stopLooking();
    this.#taken.close();
    for (const permit of this.#permits) permit.release();
    this.#onClosed();
  }

  readonly #onCancelled = (): void => this.close(cancelled());

  #hold(bytes: number): void {
    const { answers } = this.#ports;
    this.#heldBytes += bytes;
    if (this.#heldBytes > answers.max) throw new Refusal('request is too large');
    while (this.#heldBytes > (this.#permits.length + 1) * HELD_STEP_BYTES) {
      const permit = answers.tryTake(HELD_STEP_BYTES);
      if (permit === undefined) throw new Refusal('too many requests');
      this.#permits.push(permit);
    }
  }

  /**
   * While a snapshot is open, another read cannot have it, and the learner's file cannot use the pages again that were
   * freed since.
   */
  #evictIfHarmful(): void {
    const { clock, timing, snapshots } = this.#ports;
    const now = clock.now();
    const idleMs = Math.round(now - (this.#idleSince ?? now));
    if (idleMs > (snapshots.waiting > 0 ? timing.callMs : timing.idleMs))
      this.close(new SynodError('UNAVAILABLE', `the client has taken nothing of this answer for ${idleMs} ms`));
    else if (now - this.#openedAt > timing.callMs && this.#taken.isTooCostly?.() === true)
      this.close(
        new SynodError(
          'RESOURCE_EXHAUSTED',
          "this long read makes the learner's file grow on a disk that is short of space: give it more",
        ),
      );
  }
}

const CLOSED = new SynodError('CANCELLED', 'the read is over');

function stopping(): SynodError {
  return new SynodError('UNAVAILABLE', 'the store is no longer served here');
}

async function* piecesOf({ pieces }: LongAnswer, snapshot: Snapshot): AsyncGenerator<Uint8Array, void> {
  try {
    for (let step = await snapshot.next(pieces); step.done !== true; step = await snapshot.next(pieces))
      yield step.value;
  } catch (error) {
    throw snapshot.fail(error);
  } finally {
    snapshot.close();
  }
}
