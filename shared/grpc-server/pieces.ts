/**
 * Bounds what a caller costs by sending its bytes in tiny pieces. Node makes a buffer of each piece, and its limits count only bytes. With
 * TLS each record is a piece, so one read from the system can bring nearly 3,000 of them, and Node reads up to 32 times in a turn.
 *
 * Sound callers also send many small records, so nobody is refused for them.
 */
import { Server as HttpsServer } from 'node:https';
import type { Socket } from 'node:net';
import type { Server, TLSSocket } from 'node:tls';

/** A piece below this size costs more than its bytes. */
const SMALL_BYTES = 256;
/** So many small pieces of a connection pass as they come in one turn of the event loop. */
const PIECES_MAX = 32;
/** The connections of a caller together may bring so many more in a turn: about 10 ms of work. */
const EXCESS_MAX = 2_048;

/** A paused socket would go on reading until it has 16 KiB or more, in as many pieces. Node's setting for this also changes writes. */
export function boundReadAhead(socket: Socket): void {
  (socket as unknown as { readonly _readableState: { highWaterMark: number } })._readableState.highWaterMark =
    SMALL_BYTES;
}

/**
 * A connection with more than `PIECES_MAX` small records in a turn is not read further, and the rest of its read is joined into one piece.
 * Once a caller has brought `EXCESS_MAX` of these further records, none of its connections is read in this turn. A caller is an address with valid
 * certificates, or all who have none.
 */
export function boundRecords(server: Server): void {
  const callers = new Map<string | undefined, Caller>();
  server.on('secureConnection', (socket: TLSSocket) => {
    const name = socket.authorized ? socket.remoteAddress : undefined;
    const caller = callers.get(name) ?? new Caller();
    callers.set(name, caller);
    caller.sockets.add(socket);
    socket.once('close', () => {
      caller.sockets.delete(socket);
      if (caller.sockets.size === 0) callers.delete(name);
    });
    boundReadAhead(socket);
    joinPieces(socket, caller);
    // Without a listener, the parser of HTTP/1 reads past the socket.
    if (server instanceof HttpsServer) socket.on('data', () => undefined);
  });
}

/** Not documented by Node. `reading` is its own note of whether it wants bytes. */
interface Handle {
  readonly reading: boolean;
  readStart(): void;
  readStop(): void;
}

/** Undefined if the socket is closed, or Node has stopped it. */
function readingHandle(socket: Socket): Handle | undefined {
  const { _handle: handle } = socket as unknown as { readonly _handle: Handle | null };
  return handle?.reading === true ? handle : undefined;
}

class Caller {
  readonly sockets = new Set<Socket>();
  /** The small records of each connection in this turn. */
  readonly #counts = new Map<Socket, number>();
  #excess = 0;
  readonly #releases: (() => void)[] = [];
  #isPlanned = false;

  /** Counts a small record, and says whether it is one too many for its connection. */
  isExcess(socket: Socket): boolean {
    this.#plan();
    const count = (this.#counts.get(socket) ?? 0) + 1;
    this.#counts.set(socket, count);
    if (count <= PIECES_MAX) return false;
    if (++this.#excess === EXCESS_MAX) for (const each of this.sockets) readingHandle(each)?.readStop();
    return true;
  }

  /** Calls `release` after a turn in which all other connections were read. Otherwise the same one could come first every time. */
  later(release: () => void): void {
    this.#releases.push(release);
  }

  #plan(): void {
    if (!this.#isPlanned) setImmediate(this.#endTurn);
    this.#isPlanned = true;
  }

  readonly #endTurn = (): void => {
    const wasStopped = this.#excess >= EXCESS_MAX;
    this.#isPlanned = false;
    this.#counts.clear();
    this.#excess = 0;
    if (wasStopped) {
      for (const each of this.sockets) readingHandle(each)?.readStart();
      this.#plan();
    } else for (const release of this.#releases.splice(0)) release();
  };
}

/** Node calls `push` with each record, and stops reading from the system if that returns false. The next real `push` lets it go on. */
function joinPieces(socket: TLSSocket, caller: Caller): void {
  const push = socket.push.bind(socket);
  let held: Buffer[] = [];
  const release = (): void => {
    const all = held.splice(0);
    if (all.length > 0 && !socket.destroyed) push(Buffer.concat(all));
  };
  socket.push = (piece: Buffer | null): boolean => {
    if (piece === null) {
      release();
      return push(null);
    }
    const isExcess = piece.length < SMALL_BYTES && caller.isExcess(socket);
    if (held.length === 0) {
      if (!isExcess) return push(piece);
      caller.later(release);
    }
    // TLS still hands over the rest of its last read.
    if (held.push(piece) > PIECES_MAX) held = [Buffer.concat(held)];
    return false;
  };
}
