/**
 * Estimates the memory that callers keep at a server of grpc-js, which has no limit for all of its connections together. It sees only the
 * streams: not what decoding adds, nor the messages that wait for a handler.
 */
import type { Http2Session, Http2Stream } from 'node:http2';
import type { Socket } from 'node:net';
import { inOrderOfGivingWay } from '../../grpc-server/giving-way.ts';
import type { Load } from '../../grpc-server/giving-way.ts';
import { bytesOf } from '../../grpc-server/relief.ts';
import type { Log } from '../../ports/telemetry.ts';
import { Framing } from './guarded-session.ts';

/** What the objects of Node and grpc-js count for, beside the bytes that they hold. */
const CALL_BYTES = 8 * 1024;
const FIELD_BYTES = 128;
const PIECE_BYTES = 512;
const MESSAGE_BYTES = 1024;
/** Header fields are strings, so they fill the heap, which is smaller than the memory for buffers. */
const HEADER_WEIGHT = 4;
/** The sum is taken whenever this part of the limit has arrived. Answers can grow while nothing arrives, so a timer takes it as well. */
const LOOK_PART = 1 / 16;
const LOOK_MS = 100;
/** Node frees what an ended connection held only after this turn. If that exceeds this part of the limit, every connection that sends in the same turn is ended, too. */
const ENDED_PART = 1 / 2;

interface KeptSession {
  readonly socket: Socket;
  readonly address: string;
  readonly calls: Set<KeptCall>;
}

interface KeptCall {
  readonly session: Http2Session;
  readonly stream: Http2Stream;
  /** For the call itself, its latest whole request, and the pieces that came after that. */
  bytes: number;
}

/** Counts open calls, the requests that their streams still hold, and unread answers. Beyond the limit, the address with most loses its largest connections. */
export class KeptSessions {
  readonly #bytesMax: number;
  readonly #log: Log;
  readonly #sessions = new Map<Http2Session, KeptSession>();
  #timer: NodeJS.Timeout | undefined;
  #arrivedBytes = 0;
  #endedBytes = 0;

  constructor(bytesMax: number, log: Log) {
    this.#bytesMax = bytesMax;
    this.#log = log;
  }

  /** Call it when the session begins. `socket`: the real one, because that of the session cannot be destroyed. */
  add(session: Http2Session, socket: Socket): void {
    const calls = new Set<KeptCall>();
    this.#sessions.set(session, { socket, address: socket.remoteAddress ?? '', calls });
    this.#timer ??= setInterval(this.#look.bind(this), LOOK_MS).unref();
    socket.once('close', () => {
      this.#forget(session);
    });
    session.on('stream', (stream: Http2Stream, _headers: unknown, _flags: unknown, fields: readonly string[]) => {
      if (stream.destroyed) return;
      const call = { session, stream, bytes: 0 };
      calls.add(call);
      stream.once('close', () => calls.delete(call));
      this.#countPieces(call);
      this.#count(
        call,
        fields.reduce((sum, text) => sum + FIELD_BYTES + HEADER_WEIGHT * text.length, CALL_BYTES),
      );
    });
  }

  #forget(session: Http2Session): void {
    this.#sessions.delete(session);
    if (this.#sessions.size > 0) return;
    clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** A piece counts from its arrival, also while the stream is paused. A whole message counts until the next one ends: grpc-js keeps it while it waits for the end of the call. */
  #countPieces(call: KeptCall): void {
    const { stream } = call;
    const push = stream.push.bind(stream);
    stream.push = (piece: Buffer | null) => {
      if (piece === null) return push(null);
      // Without a copy, a piece of one byte would keep all that was read from the socket with it.
      const copy = Buffer.allocUnsafeSlow(piece.length);
      piece.copy(copy);
      this.#count(call, PIECE_BYTES + piece.length);
      return !stream.destroyed && push(copy);
    };
    const framing = new Framing();
    let [wholeBytes, takenBytes] = [0, 0];
    stream.on('data', (piece: Buffer) => {
      takenBytes += PIECE_BYTES + piece.length;
      const messageBytes = MESSAGE_BYTES * framing.endsIn(piece);
      if (messageBytes === 0) return;
      call.bytes -= wholeBytes;
      [wholeBytes, takenBytes] = [takenBytes + messageBytes, 0];
      this.#count(call, messageBytes);
    });
  }

  #count(call: KeptCall, bytes: number): void {
    call.bytes += bytes;
    this.#arrivedBytes += bytes;
    if (this.#endedBytes > ENDED_PART * this.#bytesMax)
      this.#end(call.session, `connections that have just been ended still hold ${this.#endedBytes} bytes`);
    else if (this.#arrivedBytes > LOOK_PART * this.#bytesMax) this.#look();
  }

  #look(): void {
    this.#arrivedBytes = 0;
    const loads = [...this.#loads()];
    let bytes = bytesOf(loads);
    if (bytes <= this.#bytesMax) return;
    for (const { load, held } of inOrderOfGivingWay(loads, this.#bytesMax)) {
      if (bytes <= this.#bytesMax) return;
      bytes -= load.bytes;
      this.#endedBytes += load.bytes;
      setImmediate(() => (this.#endedBytes -= load.bytes));
      load.end(`calls, requests and answers of this address count as ${held} bytes; all may have ${this.#bytesMax}`);
    }
  }

  *#loads(): Iterable<Load> {
    for (const [session, { address, calls }] of this.#sessions) {
      let bytes = 0;
      for (const call of calls) bytes += call.bytes + call.stream.writableLength;
      yield { name: undefined, address, bytes, end: this.#end.bind(this, session) };
    }
  }

  #end(session: Http2Session, why: string): void {
    const kept = this.#sessions.get(session);
    if (kept === undefined) return;
    this.#log.warn({ peer: kept.address, why }, 'a connection was refused or ended: requests.size.max');
    this.#forget(session);
    session.destroy();
    // The session would wait for the caller to read what was sent.
    kept.socket.destroy();
  }
}
