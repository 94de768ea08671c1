/** Follows the events of a running cluster. proto/synod/v1/trace.proto explains each event. */
import { setMaxListeners } from 'node:events';
import { messageOf } from '#shared/base/errors.ts';
import { realClock, realRandom } from '#shared/process/clock.ts';
import { Backoff } from '#shared/base/backoff.ts';
import { isTransient, sleep } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { connect } from '#shared/rpc/connection.ts';
import { readEnum } from '#shared/wire/codec/fields.ts';
import { readTraceEvent, writeProposal } from '#shared/wire/codec/trace.ts';
import type { ProposalId, TraceMember } from '#shared/wire/codec/trace.ts';
import { TraceServiceService } from '#shared/wire/gen/synod/v1/trace_service.ts';
import type { TraceServiceFollowResponse } from '#shared/wire/gen/synod/v1/trace_service.ts';
import { CALLBACK, COUNT, FILES, FLAG, PROPOSAL, SIGNAL, TEXT, checkOptions } from './arguments.ts';
import type { Kinds } from './arguments.ts';
import { securedBy } from './tls.ts';
import type { TlsFiles } from './tls.ts';
import { clientHeader } from './client.ts';
import { ClientError, asClientError, errorReader, messagesOf } from './errors.ts';
import { CONNECT_MS, notReached, reach } from './routes.ts';
import { memberName, TraceMerger } from './trace-merge.ts';
import type { Traced } from './trace-merge.ts';
import { Waiters, within } from './waiting.ts';

export { memberName, memberShort, TraceMerger } from './trace-merge.ts';
export type { Traced } from './trace-merge.ts';
export type {
  ProposalId,
  TracedVotes,
  TraceEvent,
  TraceKind,
  TraceMember,
  TraceMessage,
} from '#shared/wire/codec/trace.ts';

/** The time limit for connecting, in milliseconds, if looking up the name is slow. */
const LOOK_UP_MS_MAX = 30_000;

export interface TraceOptions {
  /** Only events about this log. Default: all logs. */
  readonly log?: string;
  /** Only events of this proposal, including phase 1 of its log. */
  readonly proposal?: ProposalId;
  /**
   * The maximum number of events that a member queues for this follower; more are dropped. Default 16,384, at most
   * 262,144.
   */
  readonly queueEvents?: number;
  /** Include the first 64 bytes of values. Default false. */
  readonly values?: boolean;
  /** Include heartbeats, watermarks and internal logs. Default false. */
  readonly idle?: boolean;
  /** Include the logs of stores, even without `idle`. Default false. */
  readonly stores?: boolean;
  /** The cluster id. Members of another cluster refuse the call. Default: not checked. */
  readonly cluster?: string;
  /** The TLS files, as for `connect`. */
  readonly tls?: TlsFiles | undefined;
  /** Ends the trace. */
  readonly signal?: AbortSignal;
}

const TRACE: Kinds<TraceOptions> = {
  log: TEXT,
  proposal: PROPOSAL,
  queueEvents: COUNT,
  values: FLAG,
  idle: FLAG,
  stores: FLAG,
  cluster: TEXT,
  tls: FILES,
  signal: SIGNAL,
};

const ROLES = [undefined, 'proposer', 'acceptor', 'learner'] as const;

/**
 * Streams the trace events of the member at `address` until the signal is aborted. If the stream ends otherwise, the
 * iteration throws a ClientError. Iterate it only once. If the reader is slow, the member drops events instead of
 * waiting.
 */
export function followTrace(address: string, options: TraceOptions = {}): TraceFollower {
  if (typeof address !== 'string') throw new TypeError('followTrace takes the address of a role, HOST:PORT');
  checkOptions('followTrace', options, TRACE);
  return new TraceFollower(address, options);
}

/** The trace events of one member, from the moment when it answers. */
export class TraceFollower implements AsyncIterable<Traced> {
  /**
   * Resolves with the member's role and id, after which every event is captured. Rejects with a ClientError if the
   * member does not answer or refuses.
   */
  readonly ready: Promise<TraceMember>;
  readonly #stream: AsyncGenerator<TraceServiceFollowResponse, void, undefined>;
  readonly #first: Promise<TraceServiceFollowResponse>;
  readonly #close: () => void;
  readonly #signal: AbortSignal | undefined;
  #dropped = 0;

  constructor(address: string, options: TraceOptions) {
    const {
      log = '',
      proposal,
      queueEvents = 0,
      values = false,
      idle = false,
      stores = false,
      cluster,
      signal,
    } = options;
    const connection = connect(address, {
      fromStatus: errorReader(address),
      secured: securedBy(options.tls),
    });
    const stream = connection.serverStream(TraceServiceService.follow, {
      header: clientHeader(cluster),
      log,
      queueEvents,
      values,
      idle,
      stores,
      proposal: proposal === undefined ? undefined : writeProposal(proposal),
    });
    // The iteration gets stream errors by itself. This listener keeps the error from our own `cancel` from crashing the
    // process.
    stream.on('error', () => undefined);
    this.#signal = signal;
    const cancel = (): void => {
      stream.cancel();
    };
    this.#close = () => {
      signal?.removeEventListener('abort', cancel);
      stream.cancel();
      connection.close();
    };
    signal?.addEventListener('abort', cancel, { once: true });
    if (signal?.aborted === true) cancel();
    this.#stream = messagesOf(stream, connection);
    const found = within({ signal }, () => connection.connectsOnceFound(CONNECT_MS, LOOK_UP_MS_MAX));
    this.#first = found.then(async (connects) => {
      if (!connects) throw notReached(connection, CONNECT_MS);
      await reach(connection);
      const response = await this.#next();
      if (response !== undefined) return response;
      throw new ClientError('UNAVAILABLE', `${address} ended the trace before it began`, 'none', { address });
    });
    this.ready = this.#first.then(memberOf);
    // Close the connection if the start fails. The error is not lost, because the iteration throws it too.
    this.ready.catch(this.#close);
  }

  /** Number of events that were dropped since the beginning, because this client was too slow or above its budget. */
  get dropped(): number {
    return this.#dropped;
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Traced, void, undefined> {
    try {
      const first = await this.#first;
      const member = memberOf(first);
      // Compute the offset to the wall clock once per stream, so that adjusting the wall clock cannot reorder a
      // member's events.
      const offsetMs = (first.wallUs - first.timeUs) / 1_000;
      for (let response: TraceServiceFollowResponse | undefined = first; response !== undefined;) {
        this.#dropped = response.dropped;
        for (const wire of response.events) {
          const event = readTraceEvent(wire);
          if (event !== undefined) yield { ...event, member, wallMs: event.atMs + offsetMs };
        }
        response = await this.#next();
      }
    } catch (error) {
      if (this.#signal?.aborted !== true) throw error;
    } finally {
      this.#close();
    }
  }

  async #next(): Promise<TraceServiceFollowResponse | undefined> {
    const next = await this.#stream.next();
    return next.done === true ? undefined : next.value;
  }
}

function memberOf({ role, id }: TraceServiceFollowResponse): TraceMember {
  return { role: readEnum(ROLES, role, 'role'), id };
}

export interface MergeOptions extends TraceOptions {
  /** How long an event is held, so that earlier events of other members can arrive. Milliseconds, default 150. */
  readonly settleMs?: number;
  /** Called when a member's trace starts or is lost, with the reason. Lost members are retried. */
  readonly onChange?: (change: TraceChange) => void;
}

export interface TraceChange {
  readonly address: string;
  /** Undefined if the member was never reached. */
  readonly member: TraceMember | undefined;
  readonly change: 'followed' | 'lost';
  readonly why: string;
}

/** The position of an event in the sequence of its process, used to detect duplicates. */
interface Position {
  readonly follower: TraceFollower;
  /** The wall-clock time at which that process's monotonic clock started, which identifies the process. */
  readonly originMs: number;
  readonly atMs: number;
  /** The number of earlier events with the same `atMs`. */
  readonly nth: number;
}

const MERGE: Kinds<MergeOptions> = { ...TRACE, settleMs: COUNT, onChange: CALLBACK };

export const SETTLE_MS = 150;
/** The maximum number of events queued for merging. Beyond it, reading pauses, and the members drop events. */
const WAITING_MAX = 50_000;

/**
 * Follows all addresses, and returns their events in one order: each member's events keep their order, and no message
 * is received before it was sent. A lost member is followed again when it is back. The trace ends when the signal is
 * aborted or the loop is left. Iterate it only once.
 */
export function mergeTraces(addresses: readonly string[], options: MergeOptions = {}): MergedTrace {
  if (!Array.isArray(addresses)) throw new TypeError('mergeTraces takes an array of addresses, HOST:PORT each');
  checkOptions('mergeTraces', options, MERGE);
  return new MergedTrace(addresses, options);
}

/** The events of several roles in one order. */
export class MergedTrace implements AsyncIterable<Traced> {
  /**
   * Resolves with the followed members once every address has answered or failed, after which all their events are
   * captured. Rejects if no address answers.
   */
  readonly ready: Promise<readonly TraceMember[]>;
  readonly #options: MergeOptions;
  readonly #merger: TraceMerger;
  readonly #stop = new AbortController();
  readonly #dropped = new Map<string, () => number>();
  /** The position of the last accepted event of each member, by member name. */
  readonly #taken = new Map<string, Position>();
  #droppedBefore = 0;
  #failure: ClientError | undefined;
  /** The followers that are paused because the merge queue is full. */
  readonly #paused = new Waiters();

  constructor(addresses: readonly string[], options: MergeOptions) {
    this.#options = options;
    // Every follower adds a listener to this signal, so turn off Node's warning about many listeners.
    setMaxListeners(0, this.#stop.signal);
    this.#merger = new TraceMerger(options.settleMs ?? SETTLE_MS);
    options.signal?.addEventListener('abort', this.#end, { once: true });
    if (options.signal?.aborted === true) this.#end();
    const firsts = addresses.map(
      (address) =>
        new Promise<TraceMember>((resolve, reject) => {
          void this.#follow(address, resolve, reject);
        }),
    );
    this.ready = Promise.allSettled(firsts).then((all) => {
      const members = all.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
      if (members.length > 0) return [...new Map(members.map((each) => [memberName(each), each])).values()];
      const [first] = all;
      const failure =
        first?.status === 'rejected'
          ? asClientError(first.reason, '')
          : new ClientError('FAILED_PRECONDITION', 'no role is named whose trace could be followed', 'none');
      this.#failure = failure;
      this.#end();
      throw failure;
    });
    this.ready.catch(() => undefined);
  }

  /** Number of events that were dropped, over all roles. */
  get dropped(): number {
    let sum = this.#droppedBefore;
    for (const count of this.#dropped.values()) sum += count();
    return sum;
  }

  /** Finds the send event for a receive event that this trace has returned, if it was captured. */
  sendingOf(received: Traced): Traced | undefined {
    return this.#merger.sendingOf(received);
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Traced, void, undefined> {
    const { signal } = this.#stop;
    try {
      while (!signal.aborted) {
        yield* this.#merger.take(realClock.now());
        this.#paused.wakeAll();
        await sleep(realClock, 10, signal);
      }
      if (this.#failure !== undefined) throw this.#failure;
      yield* this.#merger.take(Infinity);
    } finally {
      this.#end();
    }
  }

  readonly #end = (): void => {
    this.#options.signal?.removeEventListener('abort', this.#end);
    this.#stop.abort();
    this.#paused.wakeAll();
  };

  /**
   * Follows one address, and reconnects until the trace ends. A permanent refusal is reported once, and stops following
   * this address.
   */
  async #follow(
    address: string,
    onFirst: (member: TraceMember) => void,
    onFailed: (error: unknown) => void,
  ): Promise<void> {
    const { signal } = this.#stop;
    const backoff = new Backoff(DEFAULT_TIMING.heartbeatMs, DEFAULT_TIMING.backoffMsMax, realRandom);
    let reportedWhy = '';
    while (!this.#isOver()) {
      const follower = new TraceFollower(address, { ...this.#options, signal });
      this.#dropped.set(address, () => follower.dropped);
      let member: TraceMember | undefined;
      let why = 'its stream ended';
      try {
        member = await follower.ready;
        onFirst(member);
        backoff.reset();
        reportedWhy = '';
        this.#options.onChange?.({ address, member, change: 'followed', why: '' });
        let last: Position | undefined;
        for await (const event of follower) {
          const { atMs, wallMs } = event;
          last = { follower, originMs: wallMs - atMs, atMs, nth: last?.atMs === atMs ? last.nth + 1 : 0 };
          if (this.#isNew(event.member, last)) this.#merger.push(event, realClock.now());
          if (this.#merger.length >= WAITING_MAX) await this.#paused.wait();
        }
      } catch (error) {
        const failed = asClientError(error, address);
        why = messageOf(failed);
        onFailed(failed);
        if (!this.#isOver() && !isTransient(failed)) {
          this.#options.onChange?.({ address, member, change: 'lost', why });
          return;
        }
      }
      if (this.#isOver()) break;
      this.#droppedBefore += follower.dropped;
      this.#dropped.delete(address);
      if (reportedWhy !== why) this.#options.onChange?.({ address, member, change: 'lost', why });
      reportedWhy = why;
      await sleep(realClock, backoff.next(), signal);
    }
    onFailed(new ClientError('CANCELLED', 'the trace was ended', 'none', { address }));
  }

  /** Returns false for a duplicate: an event that has already arrived through another address of the same process. */
  #isNew(member: TraceMember, at: Position): boolean {
    const name = memberName(member);
    const taken = this.#taken.get(name) ?? at;
    const isTwice = taken.follower !== at.follower && Math.abs(taken.originMs - at.originMs) < 1;
    if (isTwice && (at.atMs - taken.atMs || at.nth - taken.nth) <= 0) return false;
    this.#taken.set(name, at);
    return true;
  }

  #isOver(): boolean {
    return this.#stop.signal.aborted;
  }
}
