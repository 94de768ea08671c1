/**
 * Batches clients' requests into log commands, because each command has a fixed cost at every member. Requests that
 * arrive while a command is in flight wait for it and go into the next one. So commands grow with the load, and a lone
 * request never waits. Commands overlap only if they are large, or if the leader is slow or distant. If a command's
 * outcome is unknown, so is that of each request in it (R12).
 */
import type { Clock } from '#shared/base/clock.ts';
import { FairQueue } from '#shared/base/fair-queue.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Outcome, Result } from '#shared/kv/apply.ts';
import { countOps } from '#shared/kv/checks.ts';
import { encodeRequest } from '#shared/kv/command.ts';
import type { Change, EncodedRequest, Request } from '#shared/kv/command.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Reader } from '#shared/kv/reader.ts';
import type { Call } from '#shared/wire/calls.ts';
import { cancelled } from './errors.ts';

/** The store whose requests are batched. */
export interface Proposing {
  readonly ports: { readonly clock: Clock; readonly soon: (callback: () => void) => void };
  /**
   * Proposes one command, and calls `onApplied` right after it is applied here. `operations` is the number of
   * operations in it.
   */
  propose(
    requests: readonly EncodedRequest[],
    operations: number,
    onApplied: (outcome: Outcome) => void,
  ): Promise<void>;
}

export type Sender = Pick<Call, 'source' | 'isCancelled'>;

/**
 * Builds the response to a request. It runs right after the command is applied, before a later one can sweep the events
 * that it needs.
 */
export type Answering<T> = (result: Result, reader: Reader) => T | Promise<T>;

const IN_FLIGHT_MAX = 8;
/**
 * The next command is sent at once when the waiting requests reach this total weight. Each wait, for the previous
 * command or for its clients to call again, lasts at most `ms`.
 */
const GATHERED = { weight: LIMITS.batchBytesMax / 4, ms: 20 };
/**
 * A command with at least this many requests indicates load, under which a short wait for a larger command pays off.
 */
const BUSY_REQUESTS = 8;
/** Maximum size of a request, the same as etcd's. As there, a few bytes of header count too. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;
/** The minimum weight of one operation, in bytes. This limits the work in a command of many tiny operations. */
const OPERATION_BYTES = 1024;

interface Pending extends EncodedRequest {
  readonly sender: Sender;
  readonly operations: number;
  /** How many bytes the request counts towards the size limit of a command. */
  readonly weight: number;
  readonly isCleanUp: boolean;
  readonly answer: Answering<unknown>;
  readonly resolve: (answer: unknown) => void;
  readonly reject: (error: unknown) => void;
}

export class Batcher {
  readonly #store: Proposing;
  /** The requests that wait to be sent. They are taken round robin by client. */
  readonly #waiting = new FairQueue<Pending>();
  #weight = 0;
  #inFlight = 0;
  /** The next command is sent when `requests` requests are waiting, or at the time `at`. */
  #due = { requests: 0, at: 0 };
  #cancelTimer: (() => void) | undefined;
  #willFlush = false;

  constructor(store: Proposing) {
    this.#store = store;
  }

  /**
   * Queues a request, and resolves with the result of `answer`. Rejects with a Refusal, or with a SynodError that says
   * whether the outcome is known. `growth` is the number of bytes that the request adds to the store. It counts as the
   * request's weight if it is larger, as for a put that copies an existing value.
   */
  submit<T>(request: Request, sender: Sender, answer: Answering<T>, growth = 0): Promise<T> {
    const change = request.request;
    const { caller, tag, body } = encodeRequest(request);
    // An install step is exempt. It has its own higher limit, so that the largest key fits together with its revisions.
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
      // Flush at the end of this tick, so that the command includes the requests that arrive on other connections
      // meanwhile.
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

  /**
   * Takes as many requests as fit into one command, and always at least one. Cancelled requests are dropped, unless
   * they only clean up.
   */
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
          // The response may be rejected before `propose` returns, which would otherwise be an unhandled rejection.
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
      // Under load, wait briefly for this command's clients, which call again as soon as they have their responses. If
      // the queued requests were sent at once, clients would split into two alternating groups, and commands would be
      // half as large. The wait at most doubles a command's latency.
      const expected = batch.length < BUSY_REQUESTS ? 0 : this.#waiting.length + batch.length;
      this.#gather(expected, Math.min(GATHERED.ms, clock.now() - sentAt));
    }
    this.#flushWhenDue();
  }
}

/**
 * Whether a change only deletes, as for an unlock, a resignation or a lease revocation. Such a request is carried out
 * even if cancelled: a client that is exiting may not wait for the response, and others would then have to wait for its
 * lease to expire.
 */
export function isCleanUp(change: Change): boolean {
  if (change.$case !== 'txn') return change.$case === 'deleteRange' || change.$case === 'leaseRevoke';
  const { success } = change.value;
  return success.length > 0 && success.every((op) => op.request?.$case === 'requestDeleteRange');
}
