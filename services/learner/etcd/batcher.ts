/**
 * Gathers the requests of clients into commands. Each command costs all members a fixed price, so what comes while one
 * is on its way waits for that, and goes into the next: commands grow with the load, and a lone request never waits.
 * Only large commands, and those to a slow or distant leader, follow one another without waiting. If the outcome of a
 * command is unknown, so is that of its requests (R12).
 *
 * Nobody knows beforehand what a request costs, so each command has a budget of work, and puts off the requests that
 * need more (`shared/kv/work.ts`). They have changed nothing, and go into commands for costly requests, one at a time.
 */
import type { Clock } from '../../../shared/base/clock.ts';
import { FairQueue } from '../../../shared/base/fair-queue.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { Refusal, refusalOf } from '../../../shared/kv/errors.ts';
import type { Advance } from '../../../shared/kv/leases.ts';
import { opsIn } from '../../../shared/kv/work.ts';
import { ByteWriter, varintSize } from '../../../shared/machine/bytes.ts';
import type { Call } from '../../../shared/wire/calls.ts';
import { encoded } from '../../../shared/wire/encoded.ts';
import { Command, Outcome, Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Budget, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { cancelled } from './errors.ts';
import type { Timekeeper } from './timekeeper.ts';

export interface BatcherPorts {
  readonly clock: Clock;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** See `ReplicatedLog`. */
  readonly execute: (command: Uint8Array) => Promise<Uint8Array>;
  readonly time: Timekeeper;
  /** The version of commands that all learners understand. */
  readonly version: () => number;
  /** The greatest round of a ballot that is known of the log. */
  readonly round: () => number;
  /** See `Command`. */
  readonly markAbove?: number | undefined;
}

export type Sender = Pick<Call, 'source' | 'isCancelled'>;

const THIS_LEARNER: Sender = { source: '', isCancelled: false };
const IN_FLIGHT_MAX = 8;
/** Requests wait for the command before theirs until they weigh so much, or it was sent so long ago. */
const GATHERED = { weight: LIMITS.batchBytesMax / 4, ms: 20 };
/** Work that an ordinary command has to spare for all its clients, and that of a command of costly requests. */
const SPARE = 10_000;
const COSTLY_SPARE = 40_000;
/** Of one request, without the name of its user. As in etcd, where a header of some bytes counts, too. */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024;
/** Each operation adds to the work of its command, so it takes the room of at least so many bytes there. */
const OP_BYTES = 1024;
/** The field `requests` of a command, with its length before the bytes. */
const REQUESTS_TAG = 0x2a;

interface Pending {
  readonly sender: Sender;
  readonly source: string;
  readonly bytes: Uint8Array;
  /** The room that it takes in a command. */
  readonly weight: number;
  readonly isCleanUp: boolean;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/** Requests that share commands, round robin between their clients. */
class Queue {
  /** What a command of this queue has put off. It goes first, so that none is put off for ever. */
  readonly again: Pending[] = [];
  readonly #waiting = new FairQueue<Pending>();
  #weight = 0;
  inFlight = 0;
  /** When the last command was sent, and whether that is so long ago that no request should wait for it. */
  sentAt = 0;
  isOverdue = false;
  cancelTimer: (() => void) | undefined;
  /** Takes what the commands of this queue put off. A queue of costly requests takes them back itself. */
  readonly costly: Queue;

  constructor(costly?: Queue) {
    this.costly = costly ?? this;
  }

  get isCostly(): boolean {
    return this.costly === this;
  }

  get maySend(): boolean {
    if (this.isEmpty || this.inFlight === 0) return !this.isEmpty;
    return this.mayOverlap && (this.isOverdue || this.#weight >= GATHERED.weight);
  }

  get isEmpty(): boolean {
    return this.again.length + this.#waiting.length === 0;
  }

  get mayOverlap(): boolean {
    return !this.isCostly && this.inFlight < IN_FLIGHT_MAX;
  }

  get #next(): Pending | undefined {
    return this.again[0] ?? this.#waiting.peek();
  }

  push(pending: Pending): void {
    this.#waiting.push(pending.source, pending);
    this.#weight += pending.weight;
  }

  /** As many as fit into one command; the first always does. Most of those whose clients have left are dropped. */
  take(): Pending[] {
    const batch: Pending[] = [];
    let weight = 0;
    for (let each = this.#next; each !== undefined; each = this.#next) {
      if (batch.length > 0 && weight + each.weight > LIMITS.batchBytesMax) break;
      if (this.again.shift() === undefined) this.#weight -= (this.#waiting.shift() as Pending).weight;
      if (each.sender.isCancelled && !each.isCleanUp) each.reject(cancelled());
      else {
        batch.push(each);
        weight += each.weight;
      }
    }
    return batch;
  }
}

export class Batcher {
  readonly #ports: BatcherPorts;
  /** Apart from the others, or leases could end while their renewals wait behind bulk writes. */
  readonly #renewals = new Queue(new Queue());
  readonly #others = new Queue(new Queue());
  readonly #queues = [this.#renewals, this.#renewals.costly, this.#others, this.#others.costly];
  #willFlush = false;

  constructor(ports: BatcherPorts) {
    this.#ports = ports;
  }

  /** Rejects with a Refusal, or with a SynodError that says whether the outcome is known. */
  submit({ user = '', authRevision = 0n, login, request }: Partial<Request>, sender = THIS_LEARNER): Promise<Result> {
    const whole = { user, authRevision, login, request } satisfies Record<keyof Request, unknown>;
    const bytes = encoded(Request, whole);
    if (bytes.length > REQUEST_BYTES_MAX && isTooLarge(whole))
      return Promise.reject(new Refusal('request is too large'));
    const weight = Math.max(bytes.length, Math.max(1, opsIn(whole)) * OP_BYTES);
    const queue = request?.$case === 'leaseKeepAlive' || request?.$case === 'renew' ? this.#renewals : this.#others;
    return new Promise((resolve, reject) => {
      queue.push({ sender, source: sender.source, bytes, weight, isCleanUp: isCleanUp(request), resolve, reject });
      this.#flushWhenDue(queue);
    });
  }

  /** Moves the clock of the store, without a request. `advance`: default, the time that this learner has measured. */
  async tick(advance?: Advance): Promise<void> {
    await this.#execute([], undefined, advance);
  }

  #flushWhenDue(queue: Queue): void {
    if (queue.maySend) return this.#flushSoon();
    if (queue.cancelTimer !== undefined || queue.isEmpty || !queue.mayOverlap) return;
    const { clock } = this.#ports;
    queue.cancelTimer = clock.after(Math.max(0, queue.sentAt + GATHERED.ms - clock.now()), () => {
      queue.isOverdue = true;
      this.#flush();
    });
  }

  /** After all that has come in this tick, from whatever connection. */
  #flushSoon(): void {
    if (this.#willFlush) return;
    this.#willFlush = true;
    this.#ports.soon(this.#flush);
  }

  readonly #flush = (): void => {
    this.#willFlush = false;
    for (const queue of this.#queues) {
      while (queue.maySend) {
        const batch = queue.take();
        if (batch.length > 0) void this.#send(queue, batch);
      }
      this.#flushWhenDue(queue);
    }
  };

  async #send(queue: Queue, batch: readonly Pending[]): Promise<void> {
    const { isCostly, costly } = queue;
    queue.inFlight++;
    queue.cancelTimer?.();
    queue.cancelTimer = undefined;
    queue.isOverdue = false;
    queue.sentAt = this.#ports.clock.now();
    try {
      const results = await this.#execute(batch, budgetOf(batch, isCostly));
      const putOff: Pending[] = [];
      for (let at = 0; at < batch.length; at++) {
        const each = batch[at] as Pending;
        const result = results[at] as Result;
        if (result.error === '') each.resolve(result);
        // The first request of a costly command has no budget, so each such command makes progress, and its refusal is
        // final.
        else if (result.error === 'too many requests' && (!isCostly || at > 0)) putOff.push(each);
        else each.reject(refusalOf(result.error));
      }
      if (isCostly) costly.again.unshift(...putOff);
      else for (const each of putOff) costly.push(each);
    } catch (error) {
      for (const { reject } of batch) reject(error);
    }
    queue.inFlight--;
    this.#flushWhenDue(queue);
    this.#flushWhenDue(costly);
  }

  async #execute(batch: readonly Pending[], budget: Budget | undefined, given?: Advance): Promise<readonly Result[]> {
    const { clock, execute, time, round, version, markAbove } = this.#ports;
    const measured = time.advance(clock.now());
    const { clock: from, elapsedMs } = given ?? measured;
    const head = encoded(Command, {
      version: version(),
      clock: BigInt(from),
      elapsedMs: BigInt(elapsedMs),
      round: BigInt(round()),
      requests: [],
      budget,
      markAbove,
    });
    const { results, clock: now } = Outcome.decode(await execute(join(head, batch)));
    if (now > 0n) time.moved(Number(now), measured.until);
    return results;
  }
}

/**
 * Whether it only deletes, as to unlock, resign or revoke. A client that is ending may not wait for the answer, and
 * others would then wait until its lease ends.
 */
function isCleanUp(request: Request['request']): boolean {
  if (request?.$case !== 'txn') return request?.$case === 'deleteRange' || request?.$case === 'leaseRevoke';
  const { success } = request.value;
  return success.length > 0 && success.every((op) => op.request?.$case === 'requestDeleteRange');
}

/** The step of an install has a limit of its own, with room for the revisions of the largest key. */
function isTooLarge(request: Request): boolean {
  if (request.request?.$case === 'install') return false;
  return encoded(Request, { ...request, user: '', authRevision: 0n }).length > REQUEST_BYTES_MAX;
}

/**
 * In an ordinary command each client has work of its own, so that cheap requests are not put off for the costly ones of
 * others.
 */
function budgetOf(batch: readonly Pending[], costly: boolean): Budget {
  if (costly) return { spare: COSTLY_SPARE, callers: [], costly };
  const numbers = new Map<string, number>();
  for (const { source } of batch) if (!numbers.has(source)) numbers.set(source, numbers.size);
  const callers = numbers.size === 1 ? [] : batch.map(({ source }) => numbers.get(source) ?? 0);
  return { spare: Math.floor(SPARE / numbers.size), callers, costly };
}

/** A message is the sum of its fields, so the requests need not be encoded again. */
function join(head: Uint8Array, batch: readonly Pending[]): Uint8Array {
  const size = batch.reduce((sum, { bytes }) => sum + 1 + varintSize(bytes.length) + bytes.length, head.length);
  const to = new ByteWriter(size).raw(head);
  for (const { bytes } of batch) to.varint(REQUESTS_TAG).varint(bytes.length).raw(bytes);
  return to.done();
}
