/**
 * Gathers the requests of clients into commands. A few commands are on their way at a time, and what comes meanwhile goes into the next one: so
 * commands grow with the load, without a timer. A request moves to another command only after a refusal; if the outcome of a command is unknown, so
 * is that of its requests (R12).
 *
 * Nobody knows beforehand what a request costs, so each command has a budget, and puts off the requests that need more (`shared/kv/work.ts`).
 * These wait apart and have one command on its way. So however many there are, whoever comes next waits for only one such command of each
 * learner, and for a few ordinary ones.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { Fifo } from '../../../shared/base/fifo.ts';
import { LIMITS } from '../../../shared/base/limits.ts';
import { Shares } from '../../../shared/base/shares.ts';
import { ByteWriter, varintSize } from '../../../shared/machine/bytes.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Advance } from '../../../shared/kv/leases.ts';
import { Refusal, refusalOf } from '../../../shared/kv/errors.ts';
import { opsIn } from '../../../shared/kv/work.ts';
import { encoded } from '../../../shared/wire/encoded.ts';
import { Command, Outcome, Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Budget, Result } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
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
  /** See `Command`. */
  readonly markAbove?: number | undefined;
  /** Default: this store has its own. */
  readonly common?: CommonCommands;
}

/** The commands of all stores of a learner share its streams, so each waits behind those of other stores that are on their way. */
export interface CommonCommands {
  /** Of the requests in those that were sent in turn; up to `OWN_BYTES_MAX` of each store. */
  bytes: number;
  /** Wakes a store that was held back. The one whose turn is next comes first. */
  readonly waiting: Set<() => void>;
  /** Since when `bytes` has left no room for a turn. */
  fullSince?: number | undefined;
  /** Whether a command is on its way beyond the limit (`STALL_MS`). */
  hasExtra?: boolean;
}

/** Ordinary commands on their way; one more if the store has waited for its turn. */
const IN_FLIGHT_MAX = 8;
/** When several stores together have this many bytes on their way, their ordinary commands take turns. */
const COMMON_BYTES_MAX = 4 * 1024 * 1024;
/** A store with this many sends more only if no other one wants to. No more of them count, because its log may have stalled. */
const OWN_BYTES_MAX = COMMON_BYTES_MAX / 2;
/**
 * If no turn has come for so long, the logs that hold the room may have stalled. Then those who wait send one command at a time beyond the
 * limit. No more than one, because the learner may be overloaded instead. Milliseconds.
 */
const STALL_MS = 1_000;
/** What a store may send out of turn, so that small requests do not wait for the large ones of others. */
const PASSING_BYTES_MAX = 64 * 1024;
/** Work that an ordinary command has to spare for all its callers, and that of a command of costly requests. */
const SPARE = 10_000;
const COSTLY_SPARE = 40_000;
/** A request is refused if its turn has not come so long after it was first put off: its caller may have left. Milliseconds. */
const WAIT_MS = 5_000;
/** Requests that wait or are on their way; more are refused (R14). */
const REQUESTS_MAX = 10_000;
const BYTES_MAX = 64 * 1024 * 1024;
/**
 * Of one request. As in etcd, but for what its command holds beside it: numbers that grow, and the name of a user. So whoever restores a
 * backup can put again what somebody else once put.
 */
const REQUEST_BYTES_MAX = 1.5 * 1024 * 1024 - 2 * 1024;
/** Each operation adds to the budget of its command. So it weighs at least so many bytes, there and in the share of its caller. */
const OP_BYTES = 1024;
/** The field `requests` of a command, with its length before the bytes. */
const REQUESTS_TAG = 0x2a;

type Sent = 'inTurn' | 'extra' | 'passing' | 'costly';

interface Waiting {
  readonly caller: string;
  readonly bytes: Uint8Array;
  /** The bytes that it counts as; never fewer than it has. */
  readonly weight: number;
  readonly isRenewal: boolean;
  /** When it entered its queue. */
  readonly queuedAt: number;
  readonly whyAbandoned: (() => Error | undefined) | undefined;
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

  push(request: Waiting, line = request.caller): void {
    const own = this.#waiting.get(line) ?? new Fifo();
    own.push(request);
    this.#waiting.set(line, own);
  }

  /** Renewals pass the other requests of their callers, or leases could end while they wait. */
  pushPutOff(requests: readonly Waiting[]): void {
    for (const each of requests) this.push(each);
    for (const caller of new Set(requests.filter(({ isRenewal }) => isRenewal).map(({ caller }) => caller))) {
      const own = this.#waiting.get(caller) as Fifo<Waiting>;
      for (const each of own.drain().sort((a, b) => Number(b.isRenewal) - Number(a.isRenewal))) own.push(each);
    }
  }

  /** These come before the others of their callers, who go to the end of the line in this order: so whoever was first is not first again. */
  putBack(requests: readonly Waiting[]): void {
    const callers = [...new Set(requests.map(({ caller }) => caller))];
    const later = callers.flatMap((caller) => this.#waiting.get(caller)?.toArray() ?? []);
    for (const caller of callers) this.#waiting.delete(caller);
    this.pushPutOff([...requests, ...later]);
  }

  /**
   * As many requests as fit into one value by their weights; the first always does. A caller is passed over
   * if its next request would take them above `bytesMax`.
   */
  take(bytesMax = Infinity, onPassedOver?: () => void): Waiting[] {
    const batch: Waiting[] = [];
    let [size, bytes] = [0, 0];
    for (const [caller, own] of this.#waiting) {
      const next = own.peek() as Waiting;
      if (bytes + next.bytes.length > bytesMax) {
        onPassedOver?.();
        continue;
      }
      bytes += next.bytes.length;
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
  readonly #costly = new Queue();
  readonly #requests = new Shares(REQUESTS_MAX);
  readonly #bytes = new Shares(BYTES_MAX);
  readonly #common: CommonCommands;
  /** Of the requests on their way. Costly ones wait for no turn, so they must not use up the turns of others. */
  readonly #bytesSent: Record<Sent, number> = { inTurn: 0, extra: 0, passing: 0, costly: 0 };
  #isScheduled = false;
  #hasTimer = false;

  constructor(ports: ProposalPorts) {
    this.#ports = ports;
    this.#common = ports.common ?? { bytes: 0, waiting: new Set() };
  }

  /** Requests that have no answer yet. */
  get length(): number {
    return this.#requests.taken;
  }

  /** `caller`: who shares places with others. `whyAbandoned`: an error once it has left. Rejects with a Refusal, or with a SynodError that says whether the outcome is known. */
  submit(request: Partial<Request>, caller: string, whyAbandoned?: () => Error | undefined): Promise<Result> {
    const { user = '', authRevision = 0n, login } = request;
    const whole = { user, authRevision, login, request: request.request } satisfies Record<keyof Request, unknown>;
    const bytes = encoded(Request, whole);
    // The step of an install has a limit of its own, with room for the revisions of the largest key.
    const isTooLarge = (size: number): boolean => size > REQUEST_BYTES_MAX && whole.request?.$case !== 'install';
    if (
      isTooLarge(bytes.length) &&
      isTooLarge(Request.encode({ ...whole, user: '', authRevision: 0n }).finish().length)
    )
      return Promise.reject(new Refusal('request is too large'));
    const weight = Math.max(bytes.length, Math.max(1, opsIn(whole)) * OP_BYTES);
    if (!this.#requests.take(caller)) return Promise.reject(new Refusal('too many requests'));
    if (!this.#bytes.take(caller, weight)) {
      this.#requests.giveBack(caller);
      return Promise.reject(new Refusal('too many requests'));
    }
    return new Promise((resolve, reject) => {
      const isRenewal = request.request?.$case === 'leaseKeepAlive';
      const queuedAt = this.#ports.clock.now();
      // A renewal must not wait behind a large request of its caller that has no turn.
      const line = isRenewal ? `renewals of ${caller}` : caller;
      this.#ordinary.push({ caller, bytes, weight, isRenewal, queuedAt, whyAbandoned, resolve, reject }, line);
      this.#schedule();
    });
  }

  /** Moves the clock of the store, without a request. `advance`: default, the time that this learner has measured. */
  async tick(advance?: Advance): Promise<void> {
    await this.#execute([], false, advance);
  }

  readonly #schedule = (): void => {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#ports.soon(() => {
      this.#isScheduled = false;
      this.#sendOrdinary();
      while (!this.#costly.isEmpty && this.#costly.inFlight === 0) this.#sendCostly();
    });
  };

  #sendOrdinary(): void {
    const { waiting } = this.#common;
    while (!this.#ordinary.isEmpty) {
      const [first = this.#schedule] = waiting;
      const hasRoom = this.#hasEnough ? this.#common.bytes === OWN_BYTES_MAX : this.#common.bytes < COMMON_BYTES_MAX;
      const hasTurn = (hasRoom || this.#msToExtra() <= 0) && first === this.#schedule;
      // A store that has waited uses its turn even if small requests have taken all its commands meanwhile.
      const hasWaited = hasTurn && waiting.delete(this.#schedule);
      if (this.#ordinary.inFlight >= IN_FLIGHT_MAX && !hasWaited) break;
      const room = hasTurn ? Infinity : PASSING_BYTES_MAX - this.#bytesSent.passing;
      const batch = this.#ordinary.take(room, () => waiting.add(this.#schedule));
      if (batch.length === 0) break;
      const wanted = batch.filter((each) => this.#isWanted(each));
      const turn = hasRoom ? 'inTurn' : 'extra';
      if (wanted.length > 0) void this.#send(this.#ordinary, wanted, hasTurn ? turn : 'passing');
    }
    // One that waits for its own commands must not hold up the line.
    if (this.#ordinary.isEmpty || this.#hasEnough) waiting.delete(this.#schedule);
    this.#wakeNext();
    this.#wakeForExtra();
  }

  /** How long until this store may send a command beyond the limit. Infinity unless it is the first of those that wait. */
  #msToExtra(): number {
    const { waiting, fullSince = Infinity, hasExtra = false } = this.#common;
    const [first] = waiting;
    if (hasExtra || first !== this.#schedule || this.#hasEnough) return Infinity;
    return fullSince + STALL_MS - this.#ports.clock.now();
  }

  /** While logs stall, no command ends that would wake this store. */
  #wakeForExtra(): void {
    const ms = this.#msToExtra();
    if (this.#hasTimer || ms === Infinity) return;
    this.#hasTimer = true;
    this.#ports.clock.after(Math.max(0, ms), () => {
      this.#hasTimer = false;
      this.#schedule();
    });
  }

  get #hasEnough(): boolean {
    return this.#bytesSent.inTurn >= OWN_BYTES_MAX;
  }

  #wakeNext(): void {
    const [wake] = this.#common.waiting;
    if (wake !== this.#schedule) wake?.();
  }

  /** Refuses a large request whose caller has left: under overload, such requests would take all turns. */
  #isWanted(request: Waiting): boolean {
    const error = request.bytes.length > PASSING_BYTES_MAX ? request.whyAbandoned?.() : undefined;
    if (error === undefined) return true;
    this.#release(request);
    request.reject(error);
    return false;
  }

  #countSent(how: Sent, bytes: number): void {
    const counted = (): number => Math.min(this.#bytesSent.inTurn, OWN_BYTES_MAX);
    this.#common.bytes -= counted();
    this.#bytesSent[how] += bytes;
    this.#common.bytes += counted();
    if (this.#common.bytes < COMMON_BYTES_MAX) this.#common.fullSince = undefined;
    else this.#common.fullSince ??= this.#ports.clock.now();
    if (how === 'extra') this.#common.hasExtra = this.#bytesSent.extra > 0;
  }

  #sendCostly(): void {
    const since = this.#ports.clock.now() - WAIT_MS;
    const batch: Waiting[] = [];
    for (const each of this.#costly.take()) {
      if (!this.#isWanted(each)) continue;
      if (each.queuedAt >= since) batch.push(each);
      else {
        this.#release(each);
        each.reject(new Refusal('too many requests'));
      }
    }
    if (batch.length > 0) void this.#send(this.#costly, batch, 'costly');
  }

  async #send(queue: Queue, batch: readonly Waiting[], how: Sent): Promise<void> {
    const isCostly = queue === this.#costly;
    const again = new Set<Waiting>();
    const bytes = batch.reduce((sum, each) => sum + each.bytes.length, 0);
    queue.inFlight++;
    this.#countSent(how, bytes);
    try {
      const results = await this.#execute(batch, isCostly);
      for (const [at, each] of batch.entries()) {
        const result = results[at] as Result;
        if (result.error === '') each.resolve(result);
        // The first of the costly ones had all the room.
        else if (result.error === 'too many requests' && (!isCostly || at > 0)) again.add(each);
        else each.reject(refusalOf(result.error));
      }
    } catch (error) {
      for (const { reject } of batch) reject(error);
    } finally {
      queue.inFlight--;
      this.#countSent(how, -bytes);
      this.#wakeNext();
      for (const each of batch) if (!again.has(each)) this.#release(each);
      if (isCostly) queue.putBack([...again]);
      else this.#costly.pushPutOff([...again].map((each) => ({ ...each, queuedAt: this.#ports.clock.now() })));
      if (!this.#ordinary.isEmpty || !this.#costly.isEmpty) this.#schedule();
    }
  }

  #release({ caller, weight }: Waiting): void {
    this.#requests.giveBack(caller);
    this.#bytes.giveBack(caller, weight);
  }

  async #execute(batch: readonly Waiting[], isCostly: boolean, given?: Advance): Promise<readonly Result[]> {
    const { clock, execute, time, round, version, markAbove } = this.#ports;
    const proposed = clock.now();
    const { clock: from, elapsedMs, until } = { ...time.advance(proposed), ...given };
    const head = Command.encode({
      version: version(),
      clock: BigInt(from),
      elapsedMs: BigInt(elapsedMs),
      round: BigInt(round()),
      requests: [],
      budget: budgetOf(batch, isCostly),
      markAbove,
    }).finish();
    const bytes = await execute(join(head, batch));
    if (bytes === undefined)
      throw new SynodError(
        'ABORTED',
        'the command took effect, but this learner does not know its results: it copied the state after it from another one, or too many results waited',
        'unknown',
      );
    const { results, clock: now } = Outcome.decode(bytes);
    if (now > 0n) time.moved(Number(now), until);
    return results;
  }
}

/** In an ordinary command each caller has work of its own, so that nobody can have the requests of others put off. */
function budgetOf(batch: readonly Waiting[], costly: boolean): Budget | undefined {
  if (batch.length === 0) return undefined;
  if (costly) return { spare: COSTLY_SPARE, callers: [], costly };
  const numbers = new Map<string, number>();
  for (const { caller } of batch) if (!numbers.has(caller)) numbers.set(caller, numbers.size);
  const callers = numbers.size === 1 ? [] : batch.map(({ caller }) => numbers.get(caller) ?? 0);
  return { spare: Math.floor(SPARE / numbers.size), callers, costly };
}

/** A message is the sum of its fields, so the requests need not be encoded again. */
function join(head: Uint8Array, batch: readonly Waiting[]): Uint8Array {
  const size = batch.reduce((sum, { bytes }) => sum + 1 + varintSize(bytes.length) + bytes.length, head.length);
  const to = new ByteWriter(size).raw(head);
  for (const { bytes } of batch) to.varint(REQUESTS_TAG).varint(bytes.length).raw(bytes);
  return to.done();
}
