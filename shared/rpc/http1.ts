/** Node's HTTP/1 on sockets that another server accepted. */
import { createServer } from 'node:http';
import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { SERVER_LIMITS } from './server/limits.ts';
import type { Refusal } from './server/limits.ts';
import type { Load } from './server/giving-way.ts';
import { Pulse } from './server/pulse.ts';
import { Room } from './server/relief.ts';
import { peerOf } from './server/peer.ts';
import type { Hub } from './server/connection.ts';
import { BOUNDED, inOrder, memoryOf } from './http-server.ts';
import { PacedSocket } from './paced-socket.ts';

/** `identity`: what the connection says of its caller. */
export type Http1Listener = (
  request: IncomingMessage,
  response: ServerResponse,
  identity: unknown,
  unread: Unread,
) => void;

export interface Http1Limits {
  /** How long a request may take to arrive, and how long a caller may take nothing of its answers. Milliseconds. */
  readonly requestMsMax: number;
  readonly stallMsMax: number;
  /** Of all answers that wait to be taken. */
  readonly answerBytesMax: number;
}

/** Connections wait for their next request for so long. Milliseconds. */
const KEPT_MS = 5_000;
const LOOK_MS = 1_000;
/** How long a caller may have answers waiting when there is no room for those of others. Milliseconds. */
const PATIENCE_MS = 10_000;

/** The room for answers that wait to be taken, as one caller has it (R14). */
export class Unread {
  readonly #bytesMax: number;
  readonly #room: Room;
  readonly #caller: string;

  /** `room`: perhaps shared with other servers. */
  constructor(bytesMax: number, room: Room, caller: string) {
    this.#bytesMax = bytesMax;
    this.#room = room;
    this.#caller = caller;
  }

  /** Counts an answer until `release`. Returns why there is no room for it. */
  hold(bytes: number): string | undefined {
    const why = this.#room.http1Answers.refusal(this.#caller, this.#bytesMax);
    if (why === undefined) this.#room.http1Answers.add(this.#caller, bytes, this.#bytesMax);
    else this.#room.http1Refusals++;
    return why;
  }

  release(bytes: number): void {
    this.#room.http1Answers.add(this.#caller, -bytes, this.#bytesMax);
  }
}

/** Whether a caller takes its answers. */
interface Reader {
  readonly pulse: Pulse;
  /** Since when something waits for it; undefined if nothing does. */
  since: number | undefined;
  /** Since when a request waits behind another, so that the socket is not read, and nobody would notice that the caller has left. */
  pausedSince: number | undefined;
}

export class Http1 {
  /** A connection is ended for a limit. */
  onEnded: ((refusal: Refusal, peer: string, why: string) => void) | undefined;
  readonly #server: Server;
  readonly #limits: Http1Limits;
  readonly #room: Room;
  readonly #callerOf: Hub['callerOf'];
  /** Refusals by the last look. */
  #refusals: number;
  readonly #callers = new WeakMap<Socket, { readonly identity: unknown; readonly name: string }>();
  /**
   * Sockets whose next request is not complete, and when they are cut off: Node itself looks after slow requests only where it accepts
   * connections.
   */
  readonly #waiting = new Map<Socket, NodeJS.Timeout>();
  readonly #readers = new Map<Socket, Reader>();
  #timer: NodeJS.Timeout | undefined;

  constructor(listener: Http1Listener, limits: Http1Limits, room = new Room(), callerOf?: Hub['callerOf']) {
    this.#room = room;
    this.#callerOf = callerOf;
    this.#limits = limits;
    this.#refusals = room.http1Refusals;
    const onRequest = inOrder((request, response) => {
      const { socket } = request;
      request.once('end', () => {
        // A request that nobody has read ends after its answer, when the wait for the next one has begun.
        if (!response.writableFinished) this.#forget(socket);
      });
      response.once('finish', () => {
        this.#await(socket);
      });
      const { identity, name = '' } = this.#callers.get(socket) ?? {};
      listener(request, response, identity, new Unread(limits.answerBytesMax, room, name));
    });
    this.#server = createServer({ ...BOUNDED, keepAliveTimeout: KEPT_MS }, onRequest);
  }

  take(accepted: Socket, identity: unknown): void {
    const certified = this.#callerOf?.(identity);
    const name = certified ?? peerOf(accepted);
    // The server takes any duplex stream.
    const socket = new PacedSocket(accepted, this.#room.turns, name) as unknown as Socket;
    // Not before: a server that cannot listen is never closed.
    this.#timer ??= setInterval(() => {
      this.look(performance.now());
    }, LOOK_MS).unref();
    const limits = { ...SERVER_LIMITS, stallMsMax: this.#limits.stallMsMax };
    this.#callers.set(socket, { identity, name });
    this.#readers.set(socket, {
      pulse: new Pulse(accepted, limits, performance.now()),
      since: undefined,
      pausedSince: undefined,
    });
    this.#await(socket);
    socket.once('close', () => {
      this.#forget(socket);
      this.#readers.delete(socket);
    });
    this.#server.emit('connection', socket);
    this.#count(socket, certified);
  }

  /** Measures the connection after each piece that was parsed. `name`: in the certificate of the caller. */
  #count(socket: Socket, name: string | undefined): void {
    const budget = this.#room.http1Connections;
    const share = {
      name,
      address: socket.remoteAddress ?? '',
      end: () => {
        this.#end(socket, 'http1.headers.size.max', 'connections by HTTP/1 hold too much, and its caller holds most');
      },
    };
    const end = (why: string): void => {
      this.#end(socket, 'memory', why);
    };
    const load = (): Load => ({
      name,
      address: share.address,
      bytes: socket.destroyed ? 0 : socket.writableLength,
      end,
    });
    this.#room.http1Loads.add(load);
    const measure = (): void => {
      if (!socket.destroyed) budget.hold(share, memoryOf(socket));
    };
    socket.on('data', measure).once('close', () => {
      budget.forget(share);
      this.#room.http1Loads.delete(load);
    });
    measure();
  }

  /** Cuts off callers that take nothing of their answers; and if others find no room for theirs, who has let most of them wait for long. */
  look(now: number): void {
    let heaviest: Socket | undefined;
    for (const [socket, reader] of this.#readers) {
      const { writableLength } = socket;
      reader.since = writableLength === 0 ? undefined : (reader.since ?? now);
      reader.pausedSince = socket.isPaused() ? (reader.pausedSince ?? now) : undefined;
      const isLate = now - (reader.pausedSince ?? now) > this.#limits.requestMsMax;
      if (isLate) this.#end(socket, 'request.time', 'its next request has waited too long behind an answer');
      else if (reader.pulse.look(now) === 'stalled') this.#end(socket, 'stall.time', 'it took nothing of its answers');
      else if (now - (reader.since ?? now) > PATIENCE_MS && writableLength > (heaviest?.writableLength ?? 0))
        heaviest = this.#isInTheWay(socket) ? socket : heaviest;
    }
    if (heaviest !== undefined && this.#room.http1Refusals > this.#refusals)
      this.#end(heaviest, 'requests.size.max', 'the answers that it has not taken keep others out');
    this.#refusals = this.#room.http1Refusals;
  }

  #end(socket: Socket, refusal: Refusal, why: string): void {
    if (socket.destroyed) return;
    this.onEnded?.(refusal, peerOf(socket), why);
    socket.destroy();
  }

  /** A caller that is refused for its own half must not cost another one its connection. */
  #isInTheWay(socket: Socket): boolean {
    return this.#room.http1Answers.isInTheWay(this.#callers.get(socket)?.name ?? '', this.#limits.answerBytesMax);
  }

  /** Ends connections without a request. */
  close(): void {
    clearInterval(this.#timer);
    for (const socket of [...this.#waiting.keys()]) socket.destroy();
  }

  #await(socket: Socket): void {
    this.#forget(socket);
    if (socket.destroyed) return;
    const timer = setTimeout(() => {
      this.#end(socket, 'request.time', 'its request has not arrived in time');
    }, this.#limits.requestMsMax);
    this.#waiting.set(socket, timer.unref());
  }

  #forget(socket: Socket): void {
    clearTimeout(this.#waiting.get(socket));
    this.#waiting.delete(socket);
  }
}
