/** What Node's server for HTTP/1 needs, so that a few bytes from a caller do not cost much memory or time. */
import { IncomingMessage, ServerResponse } from 'node:http';
import type { RequestListener } from 'node:http';
import type { Socket } from 'node:net';

/** Requests that a connection may send before it has their answers. Clients wait for each, but hear of its end before this side does. */
const AHEAD_MAX = 10;
/** A request counts once for every so many header fields: a parsed field takes much more memory than its bytes. */
const FIELDS_EACH = 32;
/** Fields after a body. Nothing here reads them, and they come too late for that count. */
const TRAILERS_MAX = 8;
/** The requests of each connection that have no answer yet. */
const unanswered = new WeakMap<Socket, Set<IncomingMessage>>();

/** Approximate memory of a connection, of a request with its response, and of a header field's name or value besides its text. */
const BYTES = { connection: 8_192, request: 4_096, text: 40 };

/** A body may come in so many pieces, which is one for each message of a stream; and in one more for every so many bytes. */
const PIECES = { free: 1_100, bytes: 256 };

interface Parsed {
  readonly parser?: Parser | null;
}
interface Parser {
  onIncoming: (request: { upgrade: boolean }) => number;
  /** What has come of a head, or of the fields after a body, that is not complete. */
  readonly _url: string;
  readonly _headers: readonly string[];
}
/** Tells Node's parser that what follows is no HTTP. */
const UPGRADE = 2;

/** Ends a connection. Node would still make requests of everything that came with the last read, which may be thousands. */
function cutOff(socket: Socket): void {
  const { parser } = socket as Parsed;
  if (parser !== undefined && parser !== null)
    parser.onIncoming = (request) => {
      // Node stops watching a socket that it takes for upgraded, and would never end the requests that came before.
      request.upgrade = false;
      return UPGRADE;
    };
  socket.destroy();
}

/** Approximate memory of a connection in bytes, without bodies and answers. */
export function memoryOf(socket: Socket): number {
  const { parser } = socket as Parsed;
  let bytes = BYTES.connection + (parser?._url.length ?? 0) + bytesOf(parser?._headers ?? []);
  // A request has its fields as a list and as an object.
  for (const { url = '', rawHeaders, rawTrailers } of unanswered.get(socket) ?? [])
    bytes += BYTES.request + url.length + 2 * bytesOf(rawHeaders) + bytesOf(rawTrailers);
  return bytes;
}

function bytesOf(texts: readonly string[]): number {
  return texts.reduce((sum, { length }) => sum + BYTES.text + length, 0);
}

/** Ends a connection whose body comes in very many tiny pieces, or is followed by many fields. Each piece is a buffer, and a call from the parser. */
class BoundedRequest extends IncomingMessage {
  /** Node clears `socket` when a reader gives the body up, and goes on parsing. */
  readonly #socket = this.socket;
  #piecesLeft = PIECES.free;

  override push(piece: Buffer | null): boolean {
    this.#piecesLeft += (piece?.length ?? 0) / PIECES.bytes - 1;
    if (this.#piecesLeft >= 0 && this.rawTrailers.length <= 2 * TRAILERS_MAX) return super.push(piece);
    cutOff(this.#socket);
    return false;
  }

  /** Node calls this for a body that nobody has read, and would then drop its pieces uncounted. */
  _dump(): void {
    this.resume();
  }
}

/** Ends a connection that sends many requests at once. They are counted here because Node answers some without asking the listener. */
class BoundedResponse<Request extends IncomingMessage = IncomingMessage> extends ServerResponse<Request> {
  // Node passes options as well.
  constructor(...given: [Request]) {
    super(...given);
    const { req: request } = this;
    const { socket } = request;
    const requests = unanswered.get(socket) ?? new Set();
    unanswered.set(socket, requests.add(request));
    if ([...requests].reduce((sum, each) => sum + weightOf(each), 0) > AHEAD_MAX) cutOff(socket);
    this.once('close', () => requests.delete(request));
  }
}

function weightOf({ rawHeaders }: IncomingMessage): number {
  return Math.max(1, Math.ceil(rawHeaders.length / 2 / FIELDS_EACH));
}

/** Options for `createServer`. */
export const BOUNDED: {
  readonly IncomingMessage: typeof IncomingMessage;
  readonly ServerResponse: typeof ServerResponse;
} = {
  IncomingMessage: BoundedRequest,
  ServerResponse: BoundedResponse,
};

/** Further options, for a server whose requests have no body. They limit the arrival of a request, and not its answer. Milliseconds. */
export const SHORT_REQUESTS = {
  headersTimeout: 5_000,
  requestTimeout: 5_000,
  keepAliveTimeout: 5_000,
  connectionsCheckingInterval: 2_000,
} as const;

/**
 * Serves a request once those before it on its connection have their answers. Node never closes a response that still waits behind another
 * when the connection ends, so whatever was begun for it would never be given back.
 */
export function inOrder(listener: RequestListener): RequestListener {
  return (request, response) => {
    const serve = (): void => {
      if (!request.socket.destroyed) listener(request, response);
    };
    if (response.socket !== null) serve();
    else
      response.once('socket', () => {
        // Node has yet to finish handing the socket over.
        queueMicrotask(serve);
      });
  };
}
