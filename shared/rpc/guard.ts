/**
 * The one wrapper around every handler. It admits a bounded number of calls, puts a deadline on each, and turns whatever a
 * handler throws, now or later, into a status: an async handler that rejects would otherwise end the process.
 */
import { Metadata } from '@grpc/grpc-js';
import type {
  ServerDuplexStream,
  ServerUnaryCall,
  ServerWritableStream,
  handleBidiStreamingCall,
  handleServerStreamingCall,
  handleUnaryCall,
  sendUnaryData,
} from '@grpc/grpc-js';
import { BusyMap } from '../base/busy-map.ts';
import { InvariantError } from '../base/assert.ts';
import { SynodError, messageOf } from '../base/errors.ts';
import type { Shares } from '../base/shares.ts';
import type { Room } from './server/relief.ts';
import type { PacedStream } from './server/grpc-js.ts';
import { GaveWay } from './server/limits.ts';
import type { Refusal } from './server/limits.ts';
import type { Log } from '../base/log.ts';
import type { Caller } from '../wire/codec/header.ts';
import { decodedBytesOf } from '../wire/raw.ts';
import { isForMembers } from '../wire/rights.ts';
import { CLUSTER_HEADER } from '../wire/status.ts';
import type { Status } from '../wire/status.ts';
import { realRandom } from '../process/clock.ts';
import { Slices } from '../process/shared-work.ts';
import { CallContext, sourceOf, StreamContext } from './context.ts';
import { MemberPlaces } from './member-places.ts';
import type { MemberLimits } from './member-places.ts';
import type { BidiHandler, ServerStreamHandler, UnaryHandler } from './methods.ts';
import { Places, RequestMemory } from './places.ts';
import type { Holding, PortMemory } from './places.ts';

/** A larger request counts for its slice by its size, too. */
const LARGE_BYTES = 64 * 1024;

/** A gRPC status as grpc-js takes it. */
interface SentStatus {
  readonly code: number;
  readonly details: string;
  readonly metadata: Metadata;
}

/** What is known of a call before its first message. */
export interface CallHead {
  getPath(): string;
  getPeer(): string;
  readonly metadata: Metadata;
  /** What the server found out about the connection when it was made. */
  readonly identity?: unknown;
  /** The memory that the server keeps for the headers. */
  readonly headerBytes?: number;
}

export interface GuardOptions {
  /** Default: `statusOf`. */
  readonly toStatus: (error: SynodError) => Status;
  /** Unary calls in progress, over all connections (`calls.max`). More are refused with RESOURCE_EXHAUSTED (R14). Default 10,000. */
  readonly callsMax: number;
  /** Open streams of clients, over all connections (`streams.max`). Default 1,000. */
  readonly streamsMax: number;
  /** Memory that the requests of clients hold while their calls are in progress. Default: that of the server's `Room`. */
  readonly requestMemory: Shares;
  /** The same three for members. Default: those of `MemberPlaces`. */
  readonly memberLimits?: Partial<MemberLimits>;
  /** What callers hold of the memory, shared with other servers of the process. Default: this one has its own. */
  readonly room?: Room;
  /** Called when a member meets a limit. */
  readonly onRefused?: (refusal: Refusal) => void;
  /** Deadline of a unary call whose caller gave none, in milliseconds. Default 5,000. */
  readonly deadlineMs: number;
  /** Milliseconds after which a stream ends, give or take a tenth, so that not all callers come back at once. Undefined: never. */
  readonly streamAgeMsMax: number | undefined;
  /** The id for `CLUSTER_HEADER`. Default: none is sent. */
  readonly cluster?: string;
  readonly log: Log;
  /** Called with a broken invariant. The process must end. Default: it reaches `uncaughtException`. */
  readonly onInvariant: (error: InvariantError) => void;
  /** The caller, as far as it is known. Throws SynodError if it may not make this call. Default: everybody may. */
  readonly admit?: (call: CallHead) => Caller | undefined;
  /** Whether a member calls what others may call as well. Default: none does. */
  readonly isMember?: (call: CallHead, caller: Caller | undefined) => boolean;
  /** Called when the work of a unary call has ended, also if its caller has gone. `error` is undefined after a success. */
  readonly onHandled?: (call: CallHead, caller: Caller | undefined, error: unknown) => void;
  /** Called when a unary call was answered: its path, its status code (0 is OK) and how long it took. */
  readonly onAnswered?: (method: string, code: number, ms: number) => void;
}

interface Admitted {
  readonly caller: Caller | undefined;
  /** Undefined for a member, whose place is part of `memory`. */
  readonly place: string | undefined;
  readonly memory: Holding;
}

type Decode<Req> = (bytes: Buffer) => Req;

type AnyStream = ServerDuplexStream<unknown, unknown> | ServerWritableStream<unknown, unknown>;
/** grpc-js's types allow a bare status in an `error` event's place; this is the shape it reads. */
type StatusError = Error & SentStatus;

export class Guard {
  readonly #options: GuardOptions;
  readonly #streams = new Set<StreamContext>();
  readonly #memory: PortMemory;
  readonly #members: MemberPlaces;
  /** Those of clients. */
  readonly #places: { readonly calls: Places; readonly streams: Places };
  /** Unary calls whose handlers are at work, with what answers each. */
  readonly #calls = new BusyMap<{ readonly context: CallContext; readonly answer: (error: unknown) => void }>();
  #lastCall = 0;
  /** What callers without a place of their own ask for: members need not wait for it. */
  readonly #slices: Slices;
  /** The unary calls of members, so that a faulty one does not keep the others waiting. */
  readonly #memberSlices = new Slices();
  #draining = false;

  constructor(options: GuardOptions) {
    this.#options = options;
    this.#memory = { all: options.requestMemory, reserveMax: () => options.room?.reservedBytes ?? 0, reserved: 0 };
    this.#slices = new Slices(options.room);
    this.#members = new MemberPlaces(options.memberLimits, options.onRefused);
    this.#places = {
      calls: new Places('calls', options.callsMax, options.room),
      streams: new Places('streams', options.streamsMax, options.room),
    };
  }

  /** Unary calls whose handlers are at work, those included whose callers have gone. */
  get calls(): number {
    return this.#calls.size;
  }

  get streams(): number {
    return this.#streams.size;
  }

  /** A request stays bytes until its caller is admitted and has its turn: to decode it may take long. */
  unary<Req, Res>(handler: UnaryHandler<Req, Res>, decode: Decode<Req>): handleUnaryCall<Buffer, Res> {
    return (call, callback) => {
      const admitted = this.#admit(call, 'calls', call.request.length);
      if (admitted instanceof SynodError) {
        callback(this.#statusOf(admitted, call.getPath()));
        return;
      }
      const { caller, place, memory } = admitted;
      // Only on request: an answer without headers of its own is cheaper to send.
      const wantsCluster = this.#options.cluster !== undefined && call.metadata.get(CLUSTER_HEADER).length > 0;
      if (wantsCluster) call.sendMetadata(this.#headers());
      const answer = this.#answerOnce(call, callback, () => context.cancel());
      const context: CallContext = new CallContext(call, answer.deadline, caller);
      const number = ++this.#lastCall;
      this.#calls.add(number, { context, answer });
      const finish = (error: unknown, value?: Res): void => {
        // The place is given back when the work ends, not when the caller goes: a flood of cancelled calls is held too.
        this.#calls.delete(number);
        memory.giveBack();
        if (place !== undefined) this.#places.calls.giveBack(place);
        this.#options.onHandled?.(call, caller, error);
        answer(error, value);
      };
      const run = (): void => {
        if (context.isCancelled || context.timeoutMs === 0)
          finish(
            new SynodError('DEADLINE_EXCEEDED', 'nobody waits any more for the answer, and the call was not begun'),
          );
        else handle(() => handler(readable(decode(call.request), memory), context), finish);
      };
      if (place === undefined) this.#memberSlices.do(sourceOf(call, caller), run);
      else
        this.#slices.do(place, () => {
          run();
          // A large request is encoded again for the log.
          if (call.request.length > LARGE_BYTES) this.#slices.handOn(call.request.length);
        });
    };
  }

  serverStream<Req, Res>(
    handler: ServerStreamHandler<Req, Res>,
    decode: Decode<Req>,
  ): handleServerStreamingCall<Buffer, Res> {
    return (stream) => {
      this.#open(stream, stream.request.length, (context, { place, memory }) => {
        const run = (): void | Promise<void> => {
          if (this.#streams.has(context)) return handler(readable(decode(stream.request), memory), stream, context);
        };
        if (place === undefined) return run();
        // `then` only tells the compiler that a promise of a promise is one promise.
        return this.#slices.get(place, run).then((done) => done);
      });
    };
  }

  bidi<Req, Res>(handler: BidiHandler<Req, Res>): handleBidiStreamingCall<Req, Res> {
    return (stream) => {
      this.#open(stream, 0, (context, { place }) => {
        if (place !== undefined) this.#pace(stream as PacedStream, place, context);
        else if (isForMembers(stream.getPath())) this.#members.awaitHello(stream, context.fail);
        return handler(stream, context);
      });
    };
  }

  /** One packet may hold thousands of messages, so they have their turns as calls do. */
  #pace(stream: PacedStream, place: string, context: StreamContext): void {
    const memory = new RequestMemory(this.#memory, place);
    // A stream has one message in line at a time. Behind hundreds of calls of its own caller, the renewal of a lease would come too late.
    const line = `messages of ${place}`;
    stream.pace = (bytes, take) => {
      try {
        // Earlier messages of the stream may have had their effects.
        memory.take(bytes, 'unknown');
      } catch (error) {
        context.fail(error);
        return;
      }
      // A message in line keeps its stream in memory.
      const release = context.hold();
      this.#slices.do(line, () => {
        release();
        memory.giveBack();
        take();
      });
    };
  }

  /** Refuses new calls, and ends the open streams and the calls that wait for others. */
  drain(): void {
    this.#draining = true;
    for (const context of [...this.#streams]) context.fail(stopping());
    for (const { context } of [...this.#calls.values()]) context.stop();
  }

  /** Answers the calls in progress, which have had their time. */
  cutOff(): void {
    for (const { answer } of this.#calls.values()) answer(stopping());
  }

  /** Answers at most once, at the latest at the deadline. */
  #answerOnce<Req, Res>(
    call: ServerUnaryCall<Req, Res>,
    callback: sendUnaryData<Res>,
    onLate: () => void,
  ): ((error: unknown, value?: Res) => void) & { deadline: number } {
    const began = performance.now();
    const given = Number(call.getDeadline());
    let answered = false;
    const send = (error: unknown, value?: Res): void => {
      if (answered) {
        // The caller has its DEADLINE_EXCEEDED already. A broken invariant still stops the process.
        if (error instanceof InvariantError) this.#options.onInvariant(error);
        return;
      }
      answered = true;
      if (timer !== undefined) clearTimeout(timer);
      if (error instanceof GaveWay) this.#options.onRefused?.(error.limit);
      const status = error === undefined ? undefined : this.#statusOf(error, call.getPath());
      this.#options.onAnswered?.(call.getPath(), status?.code ?? 0, performance.now() - began);
      if (status !== undefined) callback(status);
      else callback(null, value);
    };
    // A caller's own deadline is kept by the server below, which answers for us.
    const timer = Number.isFinite(given)
      ? undefined
      : setTimeout(() => {
          const ms = String(this.#options.deadlineMs);
          send(
            new SynodError(
              'DEADLINE_EXCEEDED',
              `no answer within ${ms} ms; a deadline of the caller replaces this one`,
              'unknown',
            ),
          );
          onLate();
        }, this.#options.deadlineMs);
    return Object.assign(send, { deadline: Number.isFinite(given) ? given : Date.now() + this.#options.deadlineMs });
  }

  #open(
    stream: AnyStream,
    bytes: number,
    run: (context: StreamContext, admitted: Admitted) => void | Promise<void>,
  ): void {
    const path = stream.getPath();
    const admitted = this.#admit(stream, 'streams', bytes);
    if (admitted instanceof SynodError) {
      this.#endWith(stream, admitted);
      return;
    }
    const { caller, place, memory } = admitted;
    // Clients must not be able to have the streams of members ended.
    if (place === undefined && 'isTrusted' in stream) stream.isTrusted = true;
    let hasFailed = false;
    const fail = (error: unknown): void => {
      // The work of each message may fail, and a status takes long to make. What nobody foresaw still goes to the log.
      if (error instanceof SynodError && (hasFailed || !this.#streams.has(context))) return;
      hasFailed = true;
      if (error instanceof GaveWay) this.#options.onRefused?.(error.limit);
      this.#endWith(stream, error);
    };
    // As for unary calls, the place is given back when all work has ended. So the limit also counts streams whose callers have left.
    const hold = untilReleased(() => {
      memory.giveBack();
      if (place !== undefined) this.#places.streams.giveBack(place);
    });
    const [onClosed, onHandled] = [hold(), hold()];
    const context: StreamContext = new StreamContext(stream, Number(stream.getDeadline()), caller, fail, hold);
    this.#streams.add(context);
    const stopAging = this.#age(context);
    const forget = (): void => {
      stopAging();
      if (this.#streams.delete(context)) onClosed();
      context.cancel();
    };
    stream.once('close', forget);
    stream.once('cancelled', forget);
    stream.once('finish', forget);
    // An error of the stream itself means that the caller is gone; handlers listen to `close` for what they must undo.
    stream.on('error', (error: Error) => {
      this.#options.log.debug({ method: path, error: messageOf(error) }, 'stream ended with an error');
    });
    // Headers at once, so that the caller knows that it is connected before there is anything to say.
    stream.sendMetadata(this.#headers());
    handle(
      () => run(context, admitted),
      (error) => {
        onHandled();
        if (error !== undefined) context.fail(error);
      },
    );
  }

  #headers(): Metadata {
    const headers = new Metadata();
    if (this.#options.cluster !== undefined) headers.set(CLUSTER_HEADER, this.#options.cluster);
    return headers;
  }

  /** Ends a stream that is old with a status, which a connection that is cut off for its age does not give. */
  #age(context: StreamContext): () => void {
    const ageMs = this.#options.streamAgeMsMax;
    if (ageMs === undefined) return () => undefined;
    const timer = setTimeout(
      () => {
        const minutes = String(Math.round(ageMs / 60_000));
        context.fail(
          new SynodError(
            'UNAVAILABLE',
            `a stream ends after about ${minutes} minutes, so that callers spread anew: open it again and go on from where it ended`,
          ),
        );
      },
      ageMs * (0.9 + 0.2 * realRandom.next()),
    );
    timer.unref();
    return () => {
      clearTimeout(timer);
    };
  }

  #endWith(stream: AnyStream, error: unknown): void {
    const status = this.#statusOf(error, stream.getPath());
    // grpc-js reads a status off an `error` event and ends the stream with it.
    stream.emit('error', Object.assign(new Error(status.details), status) satisfies StatusError);
  }

  /** The caller and whose place it took, or why the call is refused. */
  #admit(call: CallHead, what: 'calls' | 'streams', bytes: number): Admitted | SynodError {
    if (this.#draining) return new SynodError('UNAVAILABLE', 'this server is stopping');
    let memory: Holding | undefined;
    try {
      const caller = this.#options.admit?.(call);
      const isMember = isForMembers(call.getPath()) || this.#options.isMember?.(call, caller) === true;
      const place = isMember ? undefined : sourceOf(call, caller);
      memory =
        place === undefined ? this.#members.take(what, call.getPeer(), caller) : new RequestMemory(this.#memory, place);
      memory.take(bytes);
      memory.take(call.headerBytes ?? 0);
      if (place !== undefined) this.#places[what].take(place);
      return { caller, place, memory };
    } catch (error) {
      memory?.giveBack();
      if (error instanceof SynodError) return error;
      throw error;
    }
  }

  #statusOf(error: unknown, method: string): SentStatus {
    if (error instanceof SynodError) return sent(this.#options.toStatus(error));
    // What nobody foresaw goes to the log with its stack, and to the caller without it.
    this.#options.log.error(
      { method, error: messageOf(error), stack: error instanceof Error ? error.stack : undefined },
      'a handler failed unexpectedly',
    );
    if (error instanceof InvariantError) this.#options.onInvariant(error);
    return sent(
      this.#options.toStatus(
        new SynodError('INTERNAL', 'an unexpected error; the log of the server says more', 'unknown'),
      ),
    );
  }
}

/** Runs a handler, and finishes once with what comes of it, now or later. */
function handle<Res>(run: () => Res | Promise<Res>, finish: (error: unknown, value?: Res) => void): void {
  let result: Res | Promise<Res>;
  try {
    result = run();
  } catch (error) {
    finish(error);
    return;
  }
  if (!isPromise(result)) finish(undefined, result);
  else
    result.then(
      (value) => {
        finish(undefined, value);
      },
      (error: unknown) => {
        finish(error);
      },
    );
}

/** Counts holds. Each is released by one call of the function that it returns; `onReleased` is called the first time that none is left. */
function untilReleased(onReleased: () => void): () => () => void {
  let holds = 0;
  let isReleased = false;
  const release = (): void => {
    if (--holds > 0 || isReleased) return;
    isReleased = true;
    onReleased();
  };
  return () => {
    holds++;
    return release;
  };
}

function stopping(): SynodError {
  return new SynodError('UNAVAILABLE', 'this server is stopping', 'unknown');
}

function sent(status: Status): SentStatus {
  const metadata = new Metadata();
  for (const [key, value] of Object.entries(status.trailers)) metadata.set(key, value);
  return { code: status.code, details: status.details, metadata };
}

function isPromise<T>(value: T | Promise<T>): value is Promise<T> {
  return value instanceof Promise;
}

/** A request that could not be decoded comes as the error that says why, in the request's place (`served` in `wire`). */
function readable<Req>(request: Req, memory: Holding): Req {
  if (request instanceof SynodError) throw request;
  memory.take(decodedBytesOf(request));
  return request;
}
