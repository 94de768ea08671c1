/**
 * Gathers the requests of clients into commands. A few commands are on their way at a time, and what comes meanwhile goes into the next one: so
 * commands grow with the load, without a timer. A request never moves from one command to another; if the outcome of a command is unknown, so is
 * that of its requests (R12).
 */
import { SynodError } from '../../base/errors.ts';
import { Fifo } from '../../base/fifo.ts';
import { LIMITS } from '../../base/limits.ts';
import { Shares } from '../../base/shares.ts';
import { ByteWriter, varintSize } from '../../machine/bytes.ts';
import type { Clock } from '../../ports/clock.ts';
import { countOps } from '../../store/checks.ts';
import { Refusal, refusalOf } from '../../store/errors.ts';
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

/** Commands on their way. */
const IN_FLIGHT_MAX = 8;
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
/** A transaction of up to so many operations weighs only its bytes: the limit on requests is enough for these. */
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

export class Proposals {
  readonly #ports: ProposalPorts;
  readonly #waiting = new Fifo<Waiting>();
  readonly #requests = new Shares(REQUESTS_MAX);
  readonly #bytes = new Shares(BYTES_MAX);
  #inFlight = 0;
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
    const weight = weightOf(whole, bytes.length);
    if (!this.#requests.take(caller)) return Promise.reject(new Refusal('too many requests'));
    if (!this.#bytes.take(caller, weight)) {
      this.#requests.giveBack(caller);
      return Promise.reject(new Refusal('too many requests'));
    }
    return new Promise((resolve, reject) => {
      this.#waiting.push({ caller, bytes, weight, resolve, reject });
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
      while (this.#inFlight < IN_FLIGHT_MAX && this.#waiting.length > 0) void this.#send();
    });
  }

  async #send(): Promise<void> {
    const batch = this.#take();
    this.#inFlight++;
    try {
      const results = await this.#execute(batch);
      for (const [at, { resolve, reject }] of batch.entries()) {
        const result = results[at] as Result;
        if (result.error === '') resolve(result);
        else reject(refusalOf(result.error));
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      this.#inFlight--;
      for (const { caller, weight } of batch) {
        this.#requests.giveBack(caller);
        this.#bytes.giveBack(caller, weight);
      }
      if (this.#waiting.length > 0) this.#schedule();
    }
  }

  /** As many requests as fit into one value by their weights; the first always does. */
  #take(): Waiting[] {
    const batch: Waiting[] = [];
    for (let size = 0; ;) {
      const next = this.#waiting.peek();
      size += next?.weight ?? 0;
      if (next === undefined || (batch.length > 0 && size > LIMITS.batchBytesMax)) return batch;
      this.#waiting.shift();
      batch.push(next);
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

function weightOf({ request }: Partial<Request>, bytes: number): number {
  const ops = request?.$case === 'txn' ? countOps(request.value) : 0;
  return ops > ORDINARY_OPS_MAX ? Math.max(bytes, ops * OP_BYTES) : bytes;
}

/** A message is the sum of its fields, so the requests need not be encoded again. */
function join(head: Uint8Array, batch: readonly Waiting[]): Uint8Array {
  const size = batch.reduce((sum, { bytes }) => sum + 1 + varintSize(bytes.length) + bytes.length, head.length);
  const to = new ByteWriter(size).raw(head);
  for (const { bytes } of batch) to.varint(REQUESTS_TAG).varint(bytes.length).raw(bytes);
  return to.done();
}
