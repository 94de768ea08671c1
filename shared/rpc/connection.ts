/** A connection of grpc-js to one address, and calls over it: for the client and the tools. Roles call with `link/channel.ts`. */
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
import type { SynodError } from '../base/errors.ts';
import { answerDecoder } from '../wire/raw.ts';
import type { ReceivedStatus } from '../wire/status.ts';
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

/** A connection over TLS. */
export interface Secured {
  /** For connections to this host. */
  readonly credentials: (host: string) => ChannelCredentials;
}

export interface ConnectOptions extends ClientTuning {
  /** Default: no TLS. */
  readonly secured?: Secured | undefined;
  /** Without TLS: it refuses a name that leads to another machine. Default false. */
  readonly isLoopbackOnly?: boolean;
  /** Makes an error from a status. Default: `errorReader` of the address. */
  readonly fromStatus?: (status: ReceivedStatus) => SynodError;
  /** What every call passes through. Default: nothing. */
  readonly interceptors?: Interceptor[];
  /** Of every call, unless there is `metadata`. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The headers of a call. Default: none. */
  readonly metadata?: () => Metadata;
}

type StreamTuning = Partial<CallTuning>;

/** grpc-js reports this as UNIMPLEMENTED, which would mean that nothing was done. But the server has said OK. */
const NO_ANSWER = 'No message received';

const WITHOUT_TLS = new GuardedCredentials(credentials.createInsecure());
const ON_LOOPBACK = new GuardedCredentials(credentials.createInsecure(), { isLoopbackOnly: true });

/** Makes a connection; nothing is sent before the first call. */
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
   * Looks the address up again and connects anew; calls in progress end by the next ping. grpc-js gives up neither a host that takes no connection, as TCP
   * does after two minutes, nor a process that took one and never said anything, which may last for ever.
   */
  renew(): void {
    if (this.#isClosed) return;
    this.#client.close();
    this.#client = this.#open();
  }

  /** The same, unless the connection stands, or is younger than STUCK_MS. For connections without streams, after a call that was not answered. */
  renewIfStuck(): void {
    if (!this.isUp && performance.now() - this.#openedAt >= STUCK_MS) this.renew();
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** How many calls of `unary` wait for their answers. */
  get unaryCalls(): number {
    return this.#unaryCalls;
  }

  /** A call would go out now. */
  get isUp(): boolean {
    return !this.#isClosed && this.#client.getChannel().getConnectivityState(false) === connectivityState.READY;
  }

  /** Calls the listener once, when the connection no longer stands: at once if it does not now. */
  onceDown(listener: () => void): void {
    if (this.isUp) this.#client.getChannel().watchConnectivityState(connectivityState.READY, Infinity, listener);
    else listener();
  }

  /** The last attempt to connect has failed. False while the first one is under way. */
  get hasFailed(): boolean {
    return this.#client.getChannel().getConnectivityState(false) === connectivityState.TRANSIENT_FAILURE;
  }

  /**
   * Connects, and resolves once a call has something to say: true when the connection stands or was refused, false when nobody took
   * it in `ms`. It goes on connecting then. A host that is gone answers nothing at all, and TCP waits two minutes for it.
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
   * For callers that try only once: the same, but a pause of this process takes only one step of the time. Where the time went into the
   * lookup of the name, it waits for `msMax` in all.
   */
  async connectsOnceFound(ms: number, msMax: number): Promise<boolean> {
    for (let step = 0; step < CONNECT_STEPS; step++) if (await this.connects(ms / CONNECT_STEPS)) return true;
    return isLookingUp(this.address) && this.connects(msMax - ms);
  }

  /** Why there is no connection after so many milliseconds. */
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
      // TLS names hosts, not addresses (RFC 6066, section 3). The credentials check the address itself.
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

  /** One request, one answer. Rejects with a SynodError. */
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

  /** One request, a stream of answers. Its `error` event carries a ServiceError; see `errorOf`. */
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

  /** A stream both ways. Its `error` event carries a ServiceError; see `errorOf`. */
  bidi<Req, Res>(method: Method<Req, Res>, call: StreamTuning = {}): ClientDuplexStream<Req, Res> {
    return this.#client.makeBidiStreamRequest(
      method.path,
      method.requestSerialize,
      answerDecoder(method),
      this.#metadata(call.headers),
      streamOptions(call),
    );
  }

  /** What the `error` event of a stream says, as our error. */
  errorOf(error: ServiceError): SynodError {
    // Where grpc-js cannot decompress an answer, its status has neither a code nor a text, whatever its types say.
    // And a stream also reports errors of Node, which have no trailers.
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

  /** Ends the connection once no call of `unary` waits for its answer. */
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
