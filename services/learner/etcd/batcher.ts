/**
 * Gathers the requests of clients into commands. Each command costs all members a fixed price, so what comes while one is on its way
 * waits for that, and goes into the next: commands grow with the load, and under light load a lone request never waits. Only large
 * commands, and those to a slow or distant leader, follow one another without waiting. If the outcome of a command is unknown, so is
 * that of its requests (R12).
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { FairQueue } from '../../../shared/base/fair-queue.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import type { Outcome, Result } from '../../../shared/kv/apply.ts';
import { countOps } from '../../../shared/kv/checks.ts';
import { encodeRequest } from '../../../shared/kv/command.ts';
import type { Change, EncodedRequest, Request } from '../../../shared/kv/command.ts';
import { Refusal } from '../../../shared/kv/errors.ts';
import type { Reader } from '../../../shared/kv/reader.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { cancelled } from './errors.ts';

/** The store whose requests are gathered. */
export interface Proposing {
  readonly ports: { readonly clock: Clock; readonly soon: (callback: () => void) => void };
  /** Proposes one command, and calls `onApplied` right after it is applied here. `operations` says how much work it holds. */
  propose(
    requests: readonly EncodedRequest[],
    operations: number,
    onApplied: (outcome: Outcome) => void,
  ): Promise<void>;
}

export type Sender = Pick<Call, 'source' | 'isCancelled'>;

/** Makes the answer to a request, before the next command can sweep what the answer needs. */
export type Answering<T> = (result: Result, reader: Reader) => T | Promise<T>;

const IN_FLIGHT_MAX = 8;
/** Requests stop waiting once they weigh this much. Each wait, for the previous command or for its clients, lasts at most this long. */
const GATHERED = { weight: LIMITS.batchBytesMax / 4, ms: 20 };
/** A command with this many requests is a sign of load, under which larger commands are worth a short wait. */
const BUSY_REQUESTS = 8;
/** As in etcd, where a header of some bytes counts too. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;
/** Each operation adds to the work of its command, so it weighs at least this many bytes. */
const OPERATION_BYTES = 1024;

interface Pending extends EncodedRequest {
  readonly sender: Sender;
  readonly operations: number;
  /** The room that it takes in a command. */
  readonly weight: number;
  readonly isCleanUp: boolean;
  readonly answer: Answering<unknown>;
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class Batcher {
  readonly #store: Proposing;
  /** The clients take turns. */
  readonly #waiting = new FairQueue<Pending>();
  #weight = 0;
  #inFlight = 0;
  /** The next command is sent when this many requests wait, or at this time. */
  #due = { requests: 0, at: 0 };
  #cancelTimer: (() => void) | undefined;
  #willFlush = false;

  constructor(store: Proposing) {
    this.#store = store;
  }

  /**
   * Rejects with a Refusal, or with a SynodError that says whether the outcome is known. `growth` is the number of bytes that the
   * request adds to the store. It exceeds the size of a request that copies values, and a command must not hold many of those.
   */
  submit<T>(request: Request, sender: Sender, answer: Answering<T>, growth = 0): Promise<T> {
    const change = request.request;
    const { caller, tag, body } = encodeRequest(request);
    // The step of an install has a limit of its own, with room for the revisions of the largest key.
    if (body.length + (tag && 4) > REQUEST_BYTES_MAX && change.$case !== 'install')
      return Promise.reject(new Refusal('request is too large'));
    const operations = change.$case === 'txn' ? Math.max(1, countOps(change.value)) : 1;
    const weight = Math.max(caller.length + body.length, operations * OPERATION_BYTES, growth);
    return new Promise((resolve, reject) => {
      const pending = {
        caller,
        tag,
        body,
        sender,
        operations,
        weight,
        isCleanUp: isCleanUp(change),
        answer,
        resolve,
        reject,
      };
      this.#waiting.push(sender.source, pending as Pending);
      this.#weight += weight;
      this.#flushWhenDue();
    });
  }

  get #maySend(): boolean {
    if (this.#waiting.length === 0 || this.#inFlight === IN_FLIGHT_MAX) return false;
    const { requests, at } = this.#due;
    return this.#waiting.length >= requests || this.#weight >= GATHERED.weight || this.#store.ports.clock.now() >= at;
  }

  #flushWhenDue(): void {
    const { clock, soon } = this.#store.ports;
    if (this.#maySend) {
      // The flush comes after all that has arrived in this tick, from whatever connection.
      if (!this.#willFlush) soon(this.#flush);
      this.#willFlush = true;
    } else if (this.#waiting.length > 0 && this.#inFlight < IN_FLIGHT_MAX)
      this.#cancelTimer ??= clock.after(Math.max(0, this.#due.at - clock.now()), () => {
        this.#gather(0, 0);
        this.#flush();
      });
  }

  /** Holds the next command back until `requests` requests wait, or `ms` milliseconds have passed. */
  #gather(requests: number, ms: number): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    this.#due = { requests, at: this.#store.ports.clock.now() + ms };
  }

  readonly #flush = (): void => {
    this.#willFlush = false;
    while (this.#maySend) {
      const batch = this.#take();
      if (batch.length > 0) void this.#send(batch);
    }
    this.#flushWhenDue();
  };

  /** As many requests as fit into one command; the first always does. Most of those whose clients have left are dropped. */
  #take(): Pending[] {
    const batch: Pending[] = [];
    let weight = 0;
    for (let each = this.#waiting.peek(); each !== undefined; each = this.#waiting.peek()) {
      if (batch.length > 0 && weight + each.weight > LIMITS.batchBytesMax) break;
      this.#waiting.shift();
      this.#weight -= each.weight;
      if (each.sender.isCancelled && !each.isCleanUp) each.reject(cancelled());
      else {
        batch.push(each);
        weight += each.weight;
      }
    }
    return batch;
  }

  async #send(batch: readonly Pending[]): Promise<void> {
    this.#inFlight++;
    this.#gather(Infinity, GATHERED.ms);
    const { clock } = this.#store.ports;
    const sentAt = clock.now();
    const answers: unknown[] = [];
    try {
      const operations = batch.reduce((sum, each) => sum + each.operations, 0);
      await this.#store.propose(batch, operations, ({ results, reader }) => {
        for (const [at, result] of results.entries()) {
          const answer = result instanceof Refusal ? result : (batch[at] as Pending).answer(result, reader);
          // An answer may fail before `propose` returns, which would count as an unhandled rejection.
          if (answer instanceof Promise) answer.catch(() => undefined);
          answers.push(answer);
        }
      });
      for (const [at, { resolve, reject }] of batch.entries())
        (answers[at] instanceof Refusal ? reject : resolve)(answers[at]);
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
    if (--this.#inFlight === 0) {
      // Busy clients call again as soon as they have their answers. If the requests that wait left at once, the clients would split
      // into two groups that take turns, and commands would be half as large. The wait at most doubles the time of a command.
      const expected = batch.length < BUSY_REQUESTS ? 0 : this.#waiting.length + batch.length;
      this.#gather(expected, Math.min(GATHERED.ms, clock.now() - sentAt));
    }
    this.#flushWhenDue();
  }
}

/**
 * Whether it only deletes, as to unlock, resign or revoke. A client that is ending may not wait for the answer, and others would then
 * wait until its lease ends.
 */
export function isCleanUp(change: Change): boolean {
  if (change.$case !== 'txn') return change.$case === 'deleteRange' || change.$case === 'leaseRevoke';
  const { success } = change.value;
  return success.length > 0 && success.every((op) => op.request?.$case === 'requestDeleteRange');
}
