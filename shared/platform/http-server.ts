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
const unanswered = new WeakMap<Socket, number>();

/** A body may come in so many pieces, which is one for each message of a stream; and in one more for every so many bytes. */
const PIECES = { free: 1_100, bytes: 256 };

interface Parsed {
  readonly parser?: { onIncoming: (request: { upgrade: boolean }) => number } | null;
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

/** Ends a connection whose body comes in very many tiny pieces, or is followed by many fields. Each piece is a buffer, and a call from the parser. */
class BoundedRequest extends IncomingMessage {
  #piecesLeft = PIECES.free;

  override push(piece: Buffer | null): boolean {
    this.#piecesLeft += (piece?.length ?? 0) / PIECES.bytes - 1;
    if (this.#piecesLeft >= 0 && this.rawTrailers.length <= 2 * TRAILERS_MAX) return super.push(piece);
    cutOff(this.socket);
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
    const { socket, rawHeaders } = this.req;
    const weight = Math.max(1, Math.ceil(rawHeaders.length / 2 / FIELDS_EACH));
    const count = (unanswered.get(socket) ?? 0) + weight;
    unanswered.set(socket, count);
    if (count > AHEAD_MAX) cutOff(socket);
    this.once('close', () => {
      unanswered.set(socket, (unanswered.get(socket) ?? weight) - weight);
    });
  }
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
