/**
 * Gathers the requests of clients into commands. A few commands are on their way at a time, and what comes meanwhile goes into the next one: so
 * commands grow with the load, without a timer. A request moves to another command only after a refusal; if the outcome of a command is unknown, so
 * is that of its requests (R12).
 *
 * Wide requests, which may look at many rows, wait apart and have one command on its way. So however many there are, whoever comes next waits
 * for only one such command of each learner.
 */
import { SynodError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { LIMITS } from '../../base/limits.ts';
import { Shares } from '../../base/shares.ts';
import { ByteWriter, varintSize } from '../../machine/bytes.ts';
import type { Clock } from '../../ports/clock.ts';
import { countOps } from '../../store/checks.ts';
import { Refusal, refusalOf } from '../../store/errors.ts';
import type { TxnRequest } from '../../wire/gen-store/etcd/rpc.ts';
import { Command, Outcome, Request } from '../../wire/gen-store/synod/store/v1/store.ts';
import type { Result } from '../../wire/gen-store/synod/store/v1/store.ts';
import type { Timekeeper } from './timekeeper.ts';

export interface ProposalPorts {
  readonly clock: Clock;
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** Proposes a command. Resolves once it is applied here, with its outcome; undefined if that is known only elsewhere. */
  readonly execute: (command: Uint8Array) => Promise<Uint8Array | undefined>;
  readonly time: Timekeeper;
  /** The version of commands that all learners understand. */
  readonly version: () => number;
  /** The greatest round of a ballot that is known of the log. */
  readonly round: () => number;
}

/** Commands on their way, and those of them with wide requests. */
const IN_FLIGHT_MAX = 8;
const WIDE_IN_FLIGHT_MAX = 1;
/** Up to so many wide requests are not refused for having to share a command: those for which it had no room wait for the next. */
const FEW = 8;
/** Requests that wait or are on their way; more are refused (R14). */
const REQUESTS_MAX = 10_000;
const BYTES_MAX = 64 * 1024 * 1024;
/**
 * Of one request. As in etcd, but for what its command holds beside it: numbers that grow, and the name of a user. So whoever restores a
 * backup can put again what somebody else once put.
 */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024 - 2 * 1024;
/**
 * An operation of a transaction takes a few bytes, but every learner may look at dozens of rows for it, which no limit of a command counts. So
 * it weighs as much as so many bytes, in the share of its caller and in a command.
 */
const OP_BYTES = 1024;
/** A transaction of up to so many operations weighs only its bytes, unless it is wide: the limit on requests is enough for these. */
const ORDINARY_OPS_MAX = 8;
/** The field `requests` of a command, with its length before the bytes. */
const REQUESTS_TAG = 0x2a;

interface Waiting {
  readonly caller: string;
  readonly bytes: Uint8Array;
  /** The bytes that it counts as; never fewer than it has. */
  readonly weight: number;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

/** Requests that go into the same commands. Their callers take turns. */
class Queue {
  /** Its commands that are on their way. */
  inFlight = 0;
  /** The caller whose turn is next comes first. */
  readonly #waiting = new Map<string, Fifo<Waiting>>();

  get isEmpty(): boolean {
    return this.#waiting.size === 0;
  }

  push(request: Waiting): void {
    const own = this.#waiting.get(request.caller) ?? new Fifo();
    own.push(request);
    this.#waiting.set(request.caller, own);
  }

  /** As many requests as fit into one value by their weights; the first always does. */
  take(): Waiting[] {
    const batch: Waiting[] = [];
    let size = 0;
    for (const [caller, own] of this.#waiting) {
      const next = own.peek() as Waiting;
      size += next.weight;
      if (batch.length > 0 && size > LIMITS.batchBytesMax) break;
      own.shift();
      batch.push(next);
      // The caller goes to the end of the line, which this loop reaches as well.
      this.#waiting.delete(caller);
      if (own.length > 0) this.#waiting.set(caller, own);
    }
    return batch;
  }
}

export class Proposals {
  readonly #ports: ProposalPorts;
  readonly #ordinary = new Queue();
  readonly #wide = new Queue();
  readonly #requests = new Shares(REQUESTS_MAX);
  readonly #bytes = new Shares(BYTES_MAX);
  #isScheduled = false;

  constructor(ports: ProposalPorts) {
    this.#ports = ports;
  }

  /** Requests that have no answer yet. */
  get length(): number {
    return this.#requests.taken;
  }

  /** `caller`: who shares places with others. Rejects with a Refusal, or with a SynodError that says whether the outcome is known. */
  submit(request: Partial<Request>, caller: string): Promise<Result> {
    const whole = { user: '', authRevision: 0n, request: undefined, ...request };
    const bytes = Request.encode(whole).finish();
    const isTooLarge = (size: number): boolean => size > REQUEST_BYTES_MAX;
    if (
      isTooLarge(bytes.length) &&
      isTooLarge(Request.encode({ ...whole, user: '', authRevision: 0n }).finish().length)
    )
      return Promise.reject(new Refusal('request is too large'));
    const wide = isWide(whole);
    const weight = weightOf(whole, bytes.length, wide);
    if (!this.#requests.take(caller)) return Promise.reject(new Refusal('too many requests'));
    if (!this.#bytes.take(caller, weight)) {
      this.#requests.giveBack(caller);
      return Promise.reject(new Refusal('too many requests'));
    }
    return new Promise((resolve, reject) => {
      (wide ? this.#wide : this.#ordinary).push({ caller, bytes, weight, resolve, reject });
      this.#schedule();
    });
  }

  /** Moves the clock of the store, without a request. */
  async tick(): Promise<void> {
    await this.#execute([]);
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#ports.soon(() => {
      this.#isScheduled = false;
      while (this.#maySend(this.#wide) && this.#wide.inFlight < WIDE_IN_FLIGHT_MAX) void this.#send(this.#wide);
      while (this.#maySend(this.#ordinary)) void this.#send(this.#ordinary);
    });
  }

  #maySend(queue: Queue): boolean {
    return !queue.isEmpty && this.#ordinary.inFlight + this.#wide.inFlight < IN_FLIGHT_MAX;
  }

  async #send(queue: Queue): Promise<void> {
    const batch = queue.take();
    const again = new Set<Waiting>();
    const areFew = queue === this.#wide && batch.length <= FEW;
    queue.inFlight++;
    try {
      const results = await this.#execute(batch);
      for (const [at, each] of batch.entries()) {
        const result = results[at] as Result;
        if (result.error === '') each.resolve(result);
        // The first had all the room.
        else if (areFew && at > 0 && result.error === 'too many requests') again.add(each);
        else each.reject(refusalOf(result.error));
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      queue.inFlight--;
      for (const each of again) queue.push(each);
      for (const { caller, weight } of batch.filter((each) => !again.has(each))) {
        this.#requests.giveBack(caller);
        this.#bytes.giveBack(caller, weight);
      }
      if (!this.#ordinary.isEmpty || !this.#wide.isEmpty) this.#schedule();
    }
  }

  async #execute(batch: readonly Waiting[]): Promise<readonly Result[]> {
    const { clock, execute, time, round, version } = this.#ports;
    const proposed = clock.now();
    const { clock: from, elapsedMs, until } = time.advance(proposed);
    const head = Command.encode({
      version: version(),
      clock: BigInt(from),
      elapsedMs: BigInt(elapsedMs),
      round: BigInt(round()),
      requests: [],
    }).finish();
    const bytes = await execute(join(head, batch));
    if (bytes === undefined)
      throw new SynodError(
        'ABORTED',
        'the command took effect, but this learner copied the state after it from another one and does not know its results',
        'unknown',
      );
    const { results, clock: now } = Outcome.decode(bytes);
    if (now > 0n) time.moved(Number(now), until);
    return results;
  }
}

function weightOf({ request }: Partial<Request>, bytes: number, wide: boolean): number {
  const ops = request?.$case === 'txn' ? countOps(request.value) : 1;
  return wide || ops > ORDINARY_OPS_MAX ? Math.max(bytes, ops * OP_BYTES) : bytes;
}

/** Whether it names a range of keys, or an earlier revision, which is found through all later ones. */
function isWide({ request }: Partial<Request>): boolean {
  if (request?.$case === 'txn') return isWideTxn(request.value);
  return request?.$case === 'deleteRange' && request.value.rangeEnd.length > 0;
}

function isWideTxn({ compare, success, failure }: TxnRequest): boolean {
  if (compare.some(({ rangeEnd }) => rangeEnd.length > 0)) return true;
  return [...success, ...failure].some(({ request }) => {
    if (request?.$case === 'requestTxn') return isWideTxn(request.value);
    if (request?.$case === 'requestRange') return request.value.rangeEnd.length > 0 || request.value.revision > 0n;
    return request?.$case === 'requestDeleteRange' && request.value.rangeEnd.length > 0;
  });
}

/** A message is the sum of its fields, so the requests need not be encoded again. */
function join(head: Uint8Array, batch: readonly Waiting[]): Uint8Array {
  const size = batch.reduce((sum, { bytes }) => sum + 1 + varintSize(bytes.length) + bytes.length, head.length);
  const to = new ByteWriter(size).raw(head);
  for (const { bytes } of batch) to.varint(REQUESTS_TAG).varint(bytes.length).raw(bytes);
  return to.done();
}
