/**
 * A role's TraceService: its tracer, and one stream for each follower (a client that is watching the trace). Events are
 * collected briefly and sent in batches, outside the ticks in which they happened. If a follower stops reading, its
 * queue fills up and events are dropped; the role is never blocked.
 */
import { randomInt } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import type { Clock } from '#shared/base/clock.ts';
import { LIMITS } from '#shared/base/limits.ts';
import type { Log } from '#shared/base/log.ts';
import { isUsersLog } from '#shared/trace/recent.ts';
import type { RecentStep } from '#shared/trace/recent.ts';
import { noteDraft } from '#shared/trace/role-trace.ts';
import { Tracer, eventOf } from '#shared/trace/tracer.ts';
import type { TraceQueue } from '#shared/trace/tracer.ts';
import { ANY_ROLE, checkHeader, readClientHeader, writeRole } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { TRACE_LIMITS, readFollow, writeTraceEvent } from '#shared/wire/codec/trace.ts';
import { TraceServiceService } from '#shared/wire/gen/synod/v1/trace_service.ts';
import type {
  TraceServiceFollowRequest,
  TraceServiceFollowResponse,
  TraceServiceRecentRequest,
  TraceServiceRecentResponse,
  TraceStep,
} from '#shared/wire/gen/synod/v1/trace_service.ts';
import { served } from '#shared/wire/raw.ts';
import { realClock } from '#shared/process/clock.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import type { Metrics } from '#shared/process/telemetry/metrics.ts';
import { isOperator } from '#shared/wire/rights.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';

export interface TracingOptions {
  readonly self: Header;
  readonly log: Log;
  readonly metrics?: Metrics;
  readonly clock?: Clock;
}

type Follower = Stream<TraceServiceFollowResponse>;

/** How long events are collected before they are sent. Milliseconds. */
const GATHER_MS = 20;
/**
 * The batching delay while the follower is over its budget, in milliseconds. It gives fewer messages, but is still
 * short enough for readers to put events in order.
 */
const BUSY_GATHER_MS = 100;
/** Maximum number of events in one message. */
const FRAME_EVENTS = 256;
/**
 * Size limits for the `steps` and `waiting` fields of a `Recent` response. The rest of the message is left for
 * `lasting`.
 */
const STEPS_BYTES_MAX = (LIMITS.messageBytesMax * 3) / 4;
const WAITING_BYTES_MAX = LIMITS.messageBytesMax / 8;
/** An upper bound on the encoded size of a step, not counting its `log` and `why` strings. */
const STEP_BYTES = 256;

export class Tracing {
  readonly tracer: Tracer;
  readonly #options: TracingOptions;
  readonly #clock: Clock;
  readonly #start = randomInt(1, 2 ** 48);

  constructor(options: TracingOptions) {
    const { clock = realClock, metrics, self } = options;
    this.#options = options;
    this.#clock = clock;
    const tracer = new Tracer(() => clock.now(), TRACE_LIMITS.budget);
    this.tracer = tracer;
    const prefix = `synod_${self.role}_trace`;
    metrics?.gaugeOf(`${prefix}_followers`, "Followers of this role's trace", () => tracer.followers);
    metrics?.gaugeOf(
      `${prefix}_dropped`,
      'Trace events dropped because a follower was too slow or had used up its budget',
      () => tracer.dropped,
    );
  }

  get service(): ServedService {
    return service(served(TraceServiceService), {
      follow: (request, stream) => {
        this.#follow(request, stream);
      },
      recent: (request, call) => this.#recent(request, call),
    });
  }

  #recent({ header, after, start }: TraceServiceRecentRequest, call: Call): TraceServiceRecentResponse {
    const { self } = this.#options;
    checkHeader(readClientHeader(header), self, ANY_ROLE, call);
    const { recent } = this.tracer;
    const { steps, first, lasting } = recent.read(start === this.#start ? after : 0);
    const atMs = this.#clock.now();
    const waiting = [...recent.waiting()]
      .filter(({ log }) => isUsersLog(log))
      .sort((a, b) => a.since - b.since)
      .map(({ log, count, since }): RecentStep => ({
        number: 0,
        what: { kind: 'proposed', log, count, isRoleStep: true },
        atMs,
        ms: atMs - since,
      }));
    return {
      ...stampOf(self, atMs),
      start: this.#start,
      steps: writeSteps(steps, STEPS_BYTES_MAX),
      first,
      lasting,
      waiting: writeSteps(waiting, WAITING_BYTES_MAX),
    };
  }

  #follow(request: TraceServiceFollowRequest, stream: Follower): void {
    const { self, log } = this.#options;
    checkHeader(readClientHeader(request.header), self, ANY_ROLE, stream);
    const filter = { ...readFollow(request), storeValues: isOperator(stream) };
    const { followers } = this.tracer;
    if (followers >= TRACE_LIMITS.followersMax)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${followers} callers follow the trace of ${self.role} ${self.id} already, and the limit is ${TRACE_LIMITS.followersMax}: end one of them`,
      );
    const queue = this.tracer.follow(filter, () => {
      outlet.gather();
    });
    const outlet = new Outlet(stream, queue, this.#clock, self);
    log.info({ peer: stream.peer, log: filter.log }, 'a client follows the trace');
    const gone = (): void => {
      outlet.close();
      this.tracer.unfollow(queue);
      log.info({ peer: stream.peer, dropped: queue.dropped }, 'a client no longer follows the trace');
    };
    stream.onCancelled(gone);
    outlet.greet();
  }
}

/** Returns the sender and timestamp fields of a trace response. */
function stampOf(
  { role, id }: Header,
  nowMs: number,
): Pick<TraceServiceFollowResponse, 'role' | 'id' | 'timeUs' | 'wallUs'> {
  const wallUs = Math.round((performance.timeOrigin + nowMs) * 1_000);
  return { role: writeRole(role), id, timeUs: Math.round(nowMs * 1_000), wallUs };
}

/** Encodes steps in order until `bytesMax` is reached. Notes that have no corresponding trace event are skipped. */
function writeSteps(all: readonly RecentStep[], bytesMax: number): TraceStep[] {
  const steps: TraceStep[] = [];
  let bytes = 0;
  for (const { number, what, atMs, ms } of all) {
    const draft = 'isRoleStep' in what ? what : noteDraft(what);
    if (draft === undefined) continue;
    const event = writeTraceEvent(eventOf(draft, number, atMs));
    bytes += STEP_BYTES + Buffer.byteLength(event.log) + Buffer.byteLength(event.why);
    if (bytes > bytesMax) break;
    const { revision = 0, revisions = 0 } = 'isRoleStep' in what ? what : {};
    steps.push({ event, tookUs: Math.max(0, Math.round(ms * 1_000)), revision, revisions });
  }
  return steps;
}

/** Writes one follower's queue to its stream. */
class Outlet {
  readonly #stream: Follower;
  readonly #queue: TraceQueue;
  readonly #clock: Clock;
  readonly #self: Header;
  #cancel: (() => void) | undefined;
  #isClosed = false;
  /** True while the stream's send buffer is full. Events stay in the queue until it has drained. */
  #isFull = false;

  constructor(stream: Follower, queue: TraceQueue, clock: Clock, self: Header) {
    this.#stream = stream;
    this.#queue = queue;
    this.#clock = clock;
    this.#self = self;
    stream.onDrain = () => {
      this.#isFull = false;
      if (this.#queue.length > 0) this.gather();
    };
  }

  /** Sends an empty first message, which tells the follower this role's identity and that it is now subscribed. */
  greet(): void {
    this.#write([]);
  }

  gather(): void {
    if (this.#cancel !== undefined || this.#isFull || this.#isClosed) return;
    const ms = this.#queue.hasBudget ? GATHER_MS : BUSY_GATHER_MS;
    this.#cancel = this.#clock.after(ms, () => {
      this.#cancel = undefined;
      this.#flush();
    });
  }

  close(): void {
    this.#isClosed = true;
    this.#cancel?.();
  }

  #flush(): void {
    if (this.#isClosed || this.#isFull) return;
    const events = this.#queue.take(FRAME_EVENTS);
    if (events.length === 0) return;
    this.#write(events.map(writeTraceEvent));
    if (this.#queue.length === 0) return;
    // Send the remaining events in a later tick, so that other work can run in between.
    this.#cancel = this.#clock.after(0, () => {
      this.#cancel = undefined;
      this.#flush();
    });
  }

  #write(events: TraceServiceFollowResponse['events']): void {
    const taken = this.#stream.send({
      ...stampOf(this.#self, this.#clock.now()),
      events,
      dropped: this.#queue.dropped,
    });
    this.#isFull = !taken;
  }
}
