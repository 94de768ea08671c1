/** A plain (non-gRPC) HTTP/2 request, as curl and proxies send it. */
import { Exchange } from '../exchange.ts';
import type { Handler, PageHeaders, Resources } from '../exchange.ts';
import type { Call, CallListener } from './call.ts';
import { STATUS } from './response-headers.ts';

/** The handler for plain HTTP requests at a port that serves only gRPC. */
export const onlyGrpc: Handler = async (exchange) => {
  // Read the body before responding, so that the whole request gets the usual protocol checks.
  await exchange.body(exchange.peer, 1024).catch(() => undefined);
  return {
    code: exchange.method === 'POST' ? 415 : 405,
    body: 'This is a gRPC server: it takes POST requests with the content type application/grpc.\n',
  };
};

/** Adapts a `Call` to `Exchange`. Each chunk of the request body arrives as one message of the call. */
export class Http2Exchange extends Exchange implements CallListener {
  onMessage: (chunk: Buffer) => void = () => undefined;
  onEnd: () => void = () => undefined;
  readonly #call: Call;

  constructor(call: Call, resources: Resources) {
    const { headers, peer, identity } = call;
    super({ method: headers.method, target: headers.path, peer, identity }, resources);
    this.#call = call;
    call.onCancelled = call.onEnded = () => this.close();
    // The call stays paused until `body` has got a memory permit and calls `read`.
    call.pause();
  }

  header(name: string): string | undefined {
    const { headers } = this.#call;
    if (name !== 'grpc-timeout') return headers.get(name);
    return Number.isFinite(headers.timeoutMs) ? `${Math.ceil(headers.timeoutMs)}m` : undefined;
  }

  get hasBegun(): boolean {
    return this.#call.hasStarted;
  }

  begin(code: number, headers: PageHeaders): void {
    this.#call.start([[':status', String(code)], ...Object.entries(headers)]);
  }

  write(bytes: Buffer, onSent?: () => void): void {
    this.#call.writeBody(bytes, onSent);
  }

  end(): void {
    this.#call.end();
  }

  protected abort(): void {
    this.#call.fail({ code: STATUS.internal, message: '' });
  }

  protected get length(): number | undefined {
    const given = this.header('content-length') ?? '';
    if (/^\d+$/.test(given)) return Number(given);
    return this.#call.hasEnded && this.#call.reader.isEmpty ? 0 : undefined;
  }

  protected read(take: (chunk: Buffer) => void): Promise<void> {
    return new Promise((resolve, reject: (error: Error) => void) => {
      this.onEnd = resolve;
      this.onMessage = (chunk) => {
        try {
          take(chunk);
        } catch (error) {
          this.#call.pause();
          reject(error as Error);
        }
      };
      this.onClose(() => reject(new Error('the client has left')));
      this.#call.resume();
    });
  }
}
