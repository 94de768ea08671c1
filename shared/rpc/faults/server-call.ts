/**
 * Applies injected faults to an incoming call. This can start only with the call's first message, whose header
 * identifies the caller.
 */
import type { CallListener, Route, ServedCall } from '../server/call.ts';
import type { RequestHeaders } from '../server/headers.ts';
import { STATUS } from '../server/response-headers.ts';
import type { CallStatus, Fields } from '../server/response-headers.ts';
import { senderOf } from '#shared/wire/codec/sender.ts';
import { JudgedCall, LOST_TEXT } from './judged-call.ts';
import type { CallPorts } from './judged-call.ts';
import type { Item } from './lane.ts';

/** Wraps a method's route so that the active faults apply to its calls. */
export function judgedRoute(path: string, route: Route, ports: CallPorts): Route {
  if (route.kind === 'stream')
    return {
      kind: 'stream',
      open: (call) => {
        const judged = new ServerCall(call, path, ports);
        judged.listener = route.open(judged);
        return judged;
      },
    };
  return {
    kind: 'single',
    handle: (request, call) => {
      const judged = new ServerCall(call, path, ports);
      judged.listener = {
        onMessage: (message) => {
          route.handle(message, judged);
        },
        onEnd: () => undefined,
      };
      void judged.onMessage(request);
    },
  };
}

class ServerCall implements ServedCall, CallListener {
  onCancelled: (() => void) | undefined;
  onEnded: (() => void) | undefined;
  listener: CallListener | undefined;
  readonly identity: unknown;
  readonly #call: ServedCall;
  readonly #path: string;
  readonly #ports: CallPorts;
  /** Undefined until the first message has identified the caller. */
  #judged: JudgedCall | undefined;
  /** Outgoing items that wait until the caller is identified. */
  #early: Item[] = [];
  #isPaused = false;
  /** Incoming events that arrived while the handler had paused the call. */
  #pendingEvents: (() => void)[] = [];
  #state: 'open' | 'ended' | 'cancelled' = 'open';

  constructor(call: ServedCall, path: string, ports: CallPorts) {
    this.#call = call;
    this.identity = call.identity;
    this.#path = path;
    this.#ports = ports;
    call.onCancelled = () => {
      call.end();
      this.#receive({
        isMessage: false,
        bytes: 0,
        deliver: () => {
          this.#cancel();
        },
      });
    };
    call.onEnded = () => {
      this.#close();
    };
  }

  get headers(): RequestHeaders {
    return this.#call.headers;
  }

  get peer(): string {
    return this.#call.peer;
  }

  get permit(): ServedCall['permit'] {
    return this.#call.permit;
  }

  get defersGoAway(): boolean | undefined {
    return this.#call.defersGoAway;
  }

  get deadline(): number {
    return this.#call.deadline;
  }

  set deadline(at: number) {
    this.#call.deadline = at;
  }

  // ── incoming events
  // ──────────────────────────────────────────────────────────────────────────────────────────────────

  /** A delayed message returns no promise, so its memory permit is released. The lane has its own memory limit. */
  onMessage(message: Buffer): void | Promise<void> {
    let work: void | Promise<void> = undefined;
    this.#judged ??= this.#identify(message);
    const deliver = (): void => {
      this.#dispatch(() => void (work = this.listener?.onMessage(message)));
    };
    this.#receive({ isMessage: true, bytes: message.length, deliver });
    if (!this.#judged.in.hasRoom) this.#call.pause();
    return work;
  }

  onEnd(): void {
    const deliver = (): void => {
      this.#dispatch(() => this.listener?.onEnd());
    };
    this.#receive({ isMessage: false, bytes: 0, deliver });
  }

  pause(): void {
    this.#isPaused = true;
    this.#call.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#catchUp();
    this.#readOn();
  }

  /** Delivers the buffered events. The handler may pause the call again at any of them. */
  #catchUp(): void {
    while (!this.#isPaused && this.#pendingEvents.length > 0) this.#pendingEvents.shift()?.();
  }

  /**
   * Passes an incoming item through the faults. Before the first message the caller is unknown, so the item is
   * delivered directly.
   */
  #receive(item: Item): void {
    if (this.#judged === undefined) item.deliver();
    else this.#judged.in.send(item);
  }

  #dispatch(event: () => void): void {
    if (this.#state !== 'open') return;
    if (this.#isPaused) this.#pendingEvents.push(event);
    else {
      event();
      this.#readOn();
    }
  }

  #readOn(): void {
    if (!this.#isPaused && this.#judged?.in.hasRoom !== false) this.#call.resume();
  }

  // ── the response
  // ─────────────────────────────────────────────────────────────────────────────────────────────────────

  start(fields: Fields = []): void {
    const deliver = (): void => {
      this.#call.start(fields);
    };
    this.#send({ isMessage: false, bytes: 0, deliver });
  }

  respond(message: Buffer, status?: CallStatus): void {
    this.write(message);
    this.end(status);
  }

  write(message: Buffer, onSent: () => void = () => undefined): void {
    let isReported = false;
    const sent = (): void => {
      if (!isReported) onSent();
      isReported = true;
    };
    const deliver = (): void => {
      this.#call.write(message, sent);
    };
    const fate = this.#send({ isMessage: true, bytes: message.length, deliver, lose: sent });
    // Report a delayed message as sent, so that the handler does not wait for it before sending the next one.
    if (fate === 'held' && this.#judged?.out.hasRoom === true) sent();
  }

  /**
   * A piece does not count as a message, so a random drop never removes part of a message. If a cut drops a piece,
   * `onSent` is never called, so the sender produces no further piece.
   */
  writePiece(piece: Uint8Array, length: number, onSent: () => void): void {
    this.#send({ isMessage: false, bytes: piece.length, deliver: () => this.#call.writePiece(piece, length, onSent) });
  }

  end(status?: CallStatus): void {
    this.#end(() => {
      this.#call.end(status);
    });
  }

  fail(status: CallStatus): void {
    this.#end(() => {
      this.#call.fail(status);
    });
  }

  #end(deliver: () => void): void {
    // Even if the status is dropped, tell the handler that the call has ended.
    const lose = (): void => this.onEnded?.();
    this.#send({ isMessage: false, bytes: 0, deliver, lose });
    // Resume reading: the waiting items can be sent only once the first message has identified the caller.
    if (this.#early.length > 0) this.resume();
  }

  #send(item: Item): 'delivered' | 'held' | 'lost' {
    if (this.#state !== 'open') return 'lost';
    if (this.#judged !== undefined) return this.#judged.out.send(item);
    // If no fault is active, the caller's identity does not matter, so send without waiting for it.
    if (this.#ports.table.size === 0 && this.#early.length === 0) {
      item.deliver();
      return 'delivered';
    }
    this.#early.push(item);
    return 'held';
  }

  // ── identifying the caller, and ending the call
  // ──────────────────────────────────────────────────────────────────────

  #identify(message: Buffer): JudgedCall {
    const judged = new JudgedCall(senderOf(this.#path, message), this.#ports, () => {
      // A message of this call was dropped, and the caller is reachable again. Fail the call, so that the caller opens
      // a new one.
      this.#cancel();
      this.#call.fail({ code: STATUS.unavailable, message: LOST_TEXT });
    });
    this.#judged = judged;
    const early = this.#early;
    this.#early = [];
    for (const item of early) judged.out.send(item);
    return judged;
  }

  /** Called when the whole response, including its status, has been sent. */
  #close(): void {
    if (this.#state !== 'open') return;
    this.#state = 'ended';
    this.#forget();
    this.onEnded?.();
  }

  #cancel(): void {
    if (this.#state !== 'open') return;
    this.#state = 'cancelled';
    this.#forget();
    this.onCancelled?.();
  }

  #forget(): void {
    this.#judged?.close();
    this.#early = [];
    this.#pendingEvents = [];
  }
}
