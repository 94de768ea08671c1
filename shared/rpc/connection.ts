/**
 * A grpc-js connection to one address, used by the client library and the tools. Roles use `link/channel.ts` instead.
 */
import { isIP } from 'node:net';
import { Client, Metadata, connectivityState, credentials, status } from '@grpc/grpc-js';
import type {
  CallOptions,
  ChannelCredentials,
  ClientDuplexStream,
  ClientReadableStream,
  Interceptor,
  ServiceError,
} from '@grpc/grpc-js';
import type { SynodError } from '#shared/base/errors.ts';
import { answerDecoder } from '#shared/wire/raw.ts';
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { hostOf } from './loopback.ts';
import { errorReader, UNREADABLE } from './call-error.ts';
import { GuardedCredentials } from './guarded-credentials.ts';
import { withSecret } from './keyring.ts';
import type { Method } from './methods.ts';
import { targetOf } from './name-resolver.ts';
import { isLookingUp } from './names.ts';
import { channelOptions } from './options.ts';
import type { ClientTuning } from './options.ts';
import { STUCK_MS } from './tuning.ts';
import type { CallTuning } from './tuning.ts';

const CONNECT_STEPS = 4;

/** The TLS settings of a connection. */
export interface Secured {
  /** Returns the credentials for connections to `host`. */
  readonly credentials: (host: string) => ChannelCredentials;
}

export interface ConnectOptions extends ClientTuning {
  /** Default: no TLS. */
  readonly secured?: Secured | undefined;
  /** If true and TLS is off, refuses to connect to a non-loopback address. Default false. */
  readonly isLoopbackOnly?: boolean;
  /** Converts a gRPC status into an error. Default: `errorReader(address)`. */
  readonly fromStatus?: (status: ReceivedStatus) => SynodError;
  /** grpc-js interceptors for every call. Default: none. */
  readonly interceptors?: Interceptor[];
  /** Headers sent with every call. Ignored if `metadata` is set. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Returns the headers for each call. Default: `headers`. */
  readonly metadata?: () => Metadata;
}

type StreamTuning = Partial<CallTuning>;

/**
 * The text of grpc-js for a call that ends with OK but without a response. grpc-js gives it the code UNIMPLEMENTED,
 * which would wrongly mean that the call had no effect.
 */
const NO_ANSWER = 'No message received';

const WITHOUT_TLS = new GuardedCredentials(credentials.createInsecure());
const ON_LOOPBACK = new GuardedCredentials(credentials.createInsecure(), { isLoopbackOnly: true });

/** Creates a connection. Nothing is sent before the first call. */
export function connect(address: string, options: ConnectOptions = {}): Connection {
  return new Connection(address, options);
}

export class Connection {
  readonly address: string;
  readonly #fromStatus: (status: ReceivedStatus) => SynodError;
  readonly #options: ConnectOptions;
  #client: Client;
  #isClosed = false;
  #unaryCalls = 0;
  #isRetired = false;
  #openedAt = 0;

  constructor(address: string, options: ConnectOptions) {
    this.address = address;
    this.#fromStatus = options.fromStatus ?? errorReader(address);
    this.#options = options;
    this.#client = this.#open();
  }

  /**
   * Resolves the address again and reconnects. Calls in progress end at the next keepalive ping at the latest. This is
   * needed because grpc-js never abandons a connection attempt: an unreachable host takes two minutes to time out in
   * TCP, and a process that accepts but never responds hangs forever.
   */
  renew(): void {
    if (this.#isClosed) return;
    this.#client.close();
    this.#client = this.#open();
  }

  /**
   * Calls `renew` if the connection is not up and is at least `STUCK_MS` old. Use this after a call got no response, on
   * connections without streams.
   */
  renewIfStuck(): void {
    if (!this.isUp && performance.now() - this.#openedAt >= STUCK_MS) this.renew();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The number of `unary` calls that are waiting for a response. */
  get unaryCalls(): number {
    return this.#unaryCalls;
  }

  /** Whether the connection is established, so that a call would be sent immediately. */
  get isUp(): boolean {
    return !this.#isClosed && this.#client.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /** Calls `listener` once when the connection goes down, or immediately if it is not up. */
  onceDown(listener: () => void): void {
    if (this.isUp) this.#client.getChannel().watchConnectivityState(connectivityState.READY, Infinity, listener);
    else listener();
  }

  /** Whether the last connection attempt failed. False while the first attempt is in progress. */
  get hasFailed(): boolean {
    return this.#client.getChannel().getConnectivityState(false) === connectivityState.TRANSIENT_FAILURE;
  }

  /**
   * Starts connecting. Resolves to true as soon as the attempt has succeeded or failed, and to false if it is still
   * pending after `ms`; it then continues in the background. This lets a caller skip a dead host, for which TCP would
   * wait two minutes.
   */
  connects(ms: number): Promise<boolean> {
    const end = Date.now() + ms;
    return new Promise((resolve) => {
      const look = (): void => {
        const channel = this.#client.getChannel();
        const state = this.#isClosed ? connectivityState.SHUTDOWN : channel.getConnectivityState(true);
        if (state !== connectivityState.IDLE && state !== connectivityState.CONNECTING) resolve(true);
        else
          channel.watchConnectivityState(state, end, (error) => {
            if (error === undefined) look();
            else resolve(false);
          });
      };
      look();
    });
  }

  /**
   * Like `connects`, for callers that try only once. The wait is split into steps, so that a pause of this process uses
   * up only one step. If a slow DNS lookup is the cause, the total wait is extended to `msMax`.
   */
  async connectsOnceFound(ms: number, msMax: number): Promise<boolean> {
    for (let step = 0; step < CONNECT_STEPS; step++) if (await this.connects(ms / CONNECT_STEPS)) return true;
    return isLookingUp(this.address) && this.connects(msMax - ms);
  }

  /** Returns the error message for a connection that is not up after `ms` milliseconds. */
  whyNotConnected(ms: number): string {
    const why = isLookingUp(this.address) ? ': the lookup of its name is slow; check the name servers' : '';
    return `nobody answers at ${this.address}: no connection within ${Math.round(ms)} ms${why}`;
  }

  #open(): Client {
    this.#openedAt = performance.now();
    const { interceptors = [] } = this.#options;
    const options = channelOptions(this.#options);
    const { secured, isLoopbackOnly = false } = this.#options;
    const plain = isLoopbackOnly ? ON_LOOPBACK : WITHOUT_TLS;
    if (secured === undefined) return new Client(targetOf(this.address), plain, { ...options, interceptors });
    const host = hostOf(this.address);
    return new Client(targetOf(this.address), new GuardedCredentials(secured.credentials(host)), {
      ...options,
      interceptors,
      // The TLS server name must not be an IP address (RFC 6066, section 3), so send a placeholder. The credentials
      // verify the address themselves.
      ...(isIP(host) === 0 ? {} : { 'grpc.ssl_target_name_override': 'localhost' }),
    });
  }

  #metadata(headers?: Readonly<Record<string, string>>): Metadata {
    const own = this.#options.metadata?.() ?? Metadata.fromHttp2Headers(this.#options.headers ?? {});
    const usual = this.#options.secured === undefined ? withSecret(own, this.address) : own;
    if (headers === undefined) return usual;
    const all = usual.clone();
    for (const [name, value] of Object.entries(headers)) all.set(name, value);
    return all;
  }

  /** Makes a unary call. Rejects with a SynodError. */
  unary<Req, Res>(method: Method<Req, Res>, request: Req, call: CallTuning): Promise<Res> {
    return new Promise((resolve, reject) => {
      const onAbort = (): void => {
        running.cancel();
      };
      const running = this.#client.makeUnaryRequest(
        method.path,
        method.requestSerialize,
        answerDecoder(method),
        request,
        this.#metadata(call.headers),
        { deadline: Date.now() + call.timeoutMs },
        (error, value) => {
          if (--this.#unaryCalls === 0 && this.#isRetired) this.close();
          call.signal?.removeEventListener('abort', onAbort);
          if (error !== null) reject(this.errorOf(error));
          else resolve(value as Res);
        },
      );
      this.#unaryCalls++;
      if (call.signal?.aborted === true) running.cancel();
      else call.signal?.addEventListener('abort', onAbort, { once: true });
    });
  }

  /** Makes a server-streaming call. Convert the ServiceError of its `error` event with `errorOf`. */
  serverStream<Req, Res>(method: Method<Req, Res>, request: Req, call: StreamTuning = {}): ClientReadableStream<Res> {
    return this.#client.makeServerStreamRequest(
      method.path,
      method.requestSerialize,
      answerDecoder(method),
      request,
      this.#metadata(call.headers),
      streamOptions(call),
    );
  }

  /** Makes a bidirectional streaming call. Convert the ServiceError of its `error` event with `errorOf`. */
  bidi<Req, Res>(method: Method<Req, Res>, call: StreamTuning = {}): ClientDuplexStream<Req, Res> {
    return this.#client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      answerDecoder(method),
      this.#metadata(call.headers),
      streamOptions(call),
    );
  }

  /** Converts an error from grpc-js into a SynodError. */
  errorOf(error: ServiceError): SynodError {
    // Despite the types, any field may be missing. If grpc-js cannot decompress a response, the status has no code and
    // no text, and streams also emit plain Node errors, which have no trailers.
    const {
      code: given,
      metadata,
      details = metadata === undefined ? error.message : '',
    } = error as Partial<ServiceError>;
    const code = typeof given === 'number' ? given : status.INTERNAL;
    return this.#fromStatus({
      code: details === NO_ANSWER ? status.INTERNAL : code,
      details: details || UNREADABLE.message(this),
      get: (trailer) => {
        const [value] = metadata?.get(trailer) ?? [];
        return typeof value === 'string' ? value : undefined;
      },
    });
  }

  /** Closes the connection as soon as no `unary` call is waiting for a response. */
  retire(): void {
    this.#isRetired = true;
    if (this.#unaryCalls === 0) this.close();
  }

  /** Ends the connection; calls in progress end with CANCELLED or UNAVAILABLE. */
  close(): void {
    this.#isClosed = true;
    this.#client.close();
  }
}

function streamOptions(call: Partial<CallTuning>): CallOptions {
  return call.timeoutMs === undefined ? {} : { deadline: Date.now() + call.timeoutMs };
}
