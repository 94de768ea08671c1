/**
 * Bounds what a caller costs by sending its bytes in tiny pieces. Node makes a buffer of each piece, and its limits count only bytes. With
 * TLS each record is a piece, so one read from the system can bring nearly 3,000 of them, and Node reads up to 32 times in a turn.
 *
 * Sound callers also send many small records, so nobody is refused for them.
 */
import type { Server, Socket } from 'node:net';
import { Server as TlsServer, TLSSocket } from 'node:tls';
import { isKeyUpdate } from './handshakes.ts';

/** A piece below this size costs more than its bytes. */
const SMALL_BYTES = 256;
/** So many small pieces of a connection pass as they come in one turn of the event loop. */
const PIECES_MAX = 32;
/** The connections of a caller together may bring so many more in a turn: about 10 ms of work. */
const EXCESS_MAX = 2_048;
/** A KeyUpdate costs as much as so many of them. */
const UPDATE_PIECES = 4;
/** What TLS 1.3 adds to the content of a record. */
const RECORD_BYTES = 22;

/** Not documented by Node. */
interface Inside {
  readonly _readableState: { highWaterMark: number };
  /** Null once the socket is closed. */
  readonly _handle: {
    /** Node's own note of whether it wants bytes. */
    readonly reading: boolean;
    /** The connection below TLS. */
    readonly _parent?: { readonly bytesRead: number };
    readStart(): void;
    readStop(): void;
  } | null;
}

/** A paused socket would go on reading until it has 16 KiB or more, in as many pieces. Node's setting for this also changes writes. */
export function boundReadAhead(socket: Socket): void {
  (socket as unknown as Inside)._readableState.highWaterMark = SMALL_BYTES;
}

/**
 * A connection with more than `PIECES_MAX` small records in a turn is not read further, and the rest of its read is joined into one piece.
 * Once a caller has brought `EXCESS_MAX` of these further records, its other connections wait for the next turn, too. A caller is an address
 * with valid certificates, or all who have none.
 */
export function boundRecords(server: TlsServer): void {
  bound(server, (bytes) => (bytes < SMALL_BYTES ? 1 : 0));
}

/**
 * The same for a server of Node's HTTP/1, with or without TLS. It would parse megabytes from each connection in one turn, so large pieces
 * count too: once for every `SMALL_BYTES`.
 */
export function boundParsing(server: Server): void {
  bound(server, (bytes) => Math.ceil(bytes / SMALL_BYTES));
  // Without a listener, the parser reads past the socket.
  onSocket(server, (socket) => socket.on('data', () => undefined));
}

function onSocket(server: Server, listener: (socket: Socket) => void): void {
  server.on(server instanceof TlsServer ? 'secureConnection' : 'connection', listener);
}

/** `countOf`: how many small pieces a piece of so many bytes counts for. */
function bound(server: Server, countOf: (bytes: number) => number): void {
  const callers = new Map<string | undefined, Caller>();
  onSocket(server, (socket) => {
    const name = socket instanceof TLSSocket && socket.authorized ? socket.remoteAddress : undefined;
    const caller = callers.get(name) ?? new Caller();
    const reader = new Reader(socket, caller, countOf);
    callers.set(name, caller);
    caller.readers.add(reader);
    // These bring no piece. A connection is closed for too many, but TLS still handles all of its last read.
    socket.on('keylog', (line: Buffer) => {
      if (isKeyUpdate(line)) caller.isExcess(reader, UPDATE_PIECES);
    });
    socket.once('close', () => {
      caller.readers.delete(reader);
      if (caller.readers.size === 0) callers.delete(name);
    });
    boundReadAhead(socket);
  });
}

class Caller {
  /** In the order in which they go on after a stop. */
  readonly readers = new Set<Reader>();
  /** The small pieces of each connection in this turn. */
  readonly #counts = new Map<Reader, number>();
  #excess = 0;
  #lastRead: Reader | undefined;
  /** Those that began to hold pieces in this turn, and those that sit it out. */
  #holding: Reader[] = [];
  #sittingOut: Reader[] = [];
  #isPlanned = false;

  /** Counts small pieces, and says whether they are too many for their connection. */
  isExcess(reader: Reader, pieces: number): boolean {
    if (pieces === 0) return false;
    this.#plan();
    const count = (this.#counts.get(reader) ?? 0) + pieces;
    this.#counts.set(reader, count);
    if (count <= PIECES_MAX) return false;
    const wasStopped = this.#excess >= EXCESS_MAX;
    this.#excess += pieces;
    if (!wasStopped && this.#excess >= EXCESS_MAX) for (const each of this.readers) each.handle?.readStop();
    return true;
  }

  /** Nothing tells of the end of a read but the beginning of the next one. */
  beginRead(reader: Reader): void {
    this.#lastRead?.countUnseen();
    this.#lastRead = reader;
  }

  hold(reader: Reader): void {
    this.#holding.push(reader);
    if (this.readers.delete(reader)) this.readers.add(reader);
    this.#plan();
  }

  #plan(): void {
    if (!this.#isPlanned) setImmediate(this.#endTurn);
    this.#isPlanned = true;
  }

  /** After a stop, those that caused it sit out a turn. Otherwise they could come first every time. */
  readonly #endTurn = (): void => {
    const wasStopped = this.#excess >= EXCESS_MAX;
    const released = wasStopped ? this.#sittingOut : [...this.#sittingOut, ...this.#holding];
    this.#sittingOut = wasStopped ? this.#holding : [];
    this.#holding = [];
    this.#isPlanned = false;
    this.#counts.clear();
    this.#excess = 0;
    if (wasStopped) {
      for (const each of this.readers) each.handle?.readStart();
      this.#plan();
    }
    for (const each of released) each.release();
  };
}

/** Node calls `push` with each piece, and stops reading from the system if that returns false. The next real `push` lets it go on. */
class Reader {
  readonly #socket: Socket;
  readonly #caller: Caller;
  readonly #push: (piece: Buffer | null) => boolean;
  #held: Buffer[] = [];
  /** With TLS: the bytes that came from the system, and those among them that are counted. */
  #wireBytes: number;
  #countedBytes: number;
  /** Its last read had too many records without content. */
  #owes = false;

  constructor(socket: Socket, caller: Caller, countOf: (bytes: number) => number) {
    this.#socket = socket;
    this.#caller = caller;
    this.#push = socket.push.bind(socket);
    this.#wireBytes = this.#countedBytes = this.#readWireBytes();
    socket.push = (piece: Buffer | null): boolean => {
      if (piece !== null) return this.#take(piece, countOf(piece.length));
      this.release();
      return this.#push(null);
    };
  }

  /** Undefined if the socket is closed, or Node has stopped it. */
  get handle(): Inside['_handle'] | undefined {
    const { _handle: handle } = this.#socket as unknown as Inside;
    return handle?.reading === true ? handle : undefined;
  }

  /** Empty records never reach `push`. Padding, and the beginning of the next record, count like them. */
  countUnseen(): void {
    const records = Math.floor((this.#wireBytes - this.#countedBytes) / RECORD_BYTES);
    if (records <= 0) return;
    this.#countedBytes += records * RECORD_BYTES;
    if (this.#caller.isExcess(this, records)) this.#owes = true;
  }

  release(): void {
    const held = this.#held.splice(0);
    if (held.length > 0 && !this.#socket.destroyed) this.#push(Buffer.concat(held));
  }

  #take(piece: Buffer, count: number): boolean {
    const wireBytes = this.#readWireBytes();
    if (wireBytes !== this.#wireBytes) this.#caller.beginRead(this);
    this.#wireBytes = wireBytes;
    this.#countedBytes += piece.length + RECORD_BYTES;
    const isExcess = this.#caller.isExcess(this, count) || this.#owes;
    this.#owes = false;
    if (this.#held.length === 0) {
      if (!isExcess) return this.#push(piece);
      this.#caller.hold(this);
    }
    // TLS still hands over the rest of its last read.
    if (this.#held.push(piece) > PIECES_MAX) this.#held = [Buffer.concat(this.#held)];
    return false;
  }

  #readWireBytes(): number {
    return (this.#socket as unknown as Inside)._handle?._parent?.bytesRead ?? 0;
  }
}
