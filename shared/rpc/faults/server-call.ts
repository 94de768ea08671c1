/** A call that this process answers, its messages judged once the first of them said who calls. */
import type { CallListener, Route, ServedCall } from '../server/call.ts';
import type { RequestHeaders } from '../server/headers.ts';
import { STATUS } from '../server/response-headers.ts';
import type { CallStatus, Fields } from '../server/response-headers.ts';
import { senderOf } from '../../wire/codec/sender.ts';
import { JudgedCall, LOST_TEXT } from './judged-call.ts';
import type { CallPorts } from './judged-call.ts';
import type { Item } from './lane.ts';

/** A method whose calls pass through the faults in force. */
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
  /** Undefined until it is known who calls. */
  #judged: JudgedCall | undefined;
  /** What is to be sent before that. */
  #early: Item[] = [];
  #isPaused = false;
  /** What came while the handler did not want to hear anything. */
  #unheard: (() => void)[] = [];
  #state: 'open' | 'ended' | 'cancelled' = 'open';

  constructor(call: ServedCall, path: string, ports: CallPorts) {
    this.#call = call;
    this.identity = call.identity;
    this.#path = path;
    this.#ports = ports;
    call.onCancelled = () => {
      call.end();
      this.#hear({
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

  get deadline(): number {
    return this.#call.deadline;
  }

  set deadline(at: number) {
    this.#call.deadline = at;
  }

  // ── what comes ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** A message that is held back gives up its permit: the lane has its own limit. */
  onMessage(message: Buffer): void | Promise<void> {
    let work: void | Promise<void> = undefined;
    this.#judged ??= this.#identify(message);
    const deliver = (): void => {
      this.#tell(() => void (work = this.listener?.onMessage(message)));
    };
    this.#hear({ isMessage: true, bytes: message.length, deliver });
    if (!this.#judged.in.hasRoom) this.#call.pause();
    return work;
  }

  onEnd(): void {
    const deliver = (): void => {
      this.#tell(() => this.listener?.onEnd());
    };
    this.#hear({ isMessage: false, bytes: 0, deliver });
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

  /** The handler may pause again at any message. */
  #catchUp(): void {
    while (!this.#isPaused && this.#unheard.length > 0) this.#unheard.shift()?.();
  }

  /** Before the first message nobody is known to judge. */
  #hear(item: Item): void {
    if (this.#judged === undefined) item.deliver();
    else this.#judged.in.send(item);
  }

  #tell(tell: () => void): void {
    if (this.#state !== 'open') return;
    if (this.#isPaused) this.#unheard.push(tell);
    else {
      tell();
      this.#readOn();
    }
  }

  #readOn(): void {
    if (!this.#isPaused && this.#judged?.in.hasRoom !== false) this.#call.resume();
  }

  // ── what is answered ─────────────────────────────────────────────────────────────────────────────────────────────────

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
    let isTold = false;
    const sent = (): void => {
      if (!isTold) onSent();
      isTold = true;
    };
    const deliver = (): void => {
      this.#call.write(message, sent);
    };
    const fate = this.#send({ isMessage: true, bytes: message.length, deliver, lose: sent });
    // What is held is on its way: the next one need not wait for it.
    if (fate === 'held' && this.#judged?.out.hasRoom === true) sent();
  }

  /** Chance takes no piece out of a message. After a partition has taken one, no other follows, because it is never reported as sent. */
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
    // The handler has done its part, whether the caller hears of it or not.
    const lose = (): void => this.onEnded?.();
    this.#send({ isMessage: false, bytes: 0, deliver, lose });
    // The first message says who calls, and so whether this may leave.
    if (this.#early.length > 0) this.resume();
  }

  #send(item: Item): 'delivered' | 'held' | 'lost' {
    if (this.#state !== 'open') return 'lost';
    if (this.#judged !== undefined) return this.#judged.out.send(item);
    // With no fault in force nothing needs to wait: whoever it is, it passes.
    if (this.#ports.table.size === 0 && this.#early.length === 0) {
      item.deliver();
      return 'delivered';
    }
    this.#early.push(item);
    return 'held';
  }

  // ── who calls, and the end ───────────────────────────────────────────────────────────────────────────────────────────

  #identify(message: Buffer): JudgedCall {
    const judged = new JudgedCall(senderOf(this.#path, message), this.#ports, () => {
      // Something on it was lost, and the caller can be told: both sides begin anew.
      this.#cancel();
      this.#call.fail({ code: STATUS.unavailable, message: LOST_TEXT });
    });
    this.#judged = judged;
    const early = this.#early;
    this.#early = [];
    for (const item of early) judged.out.send(item);
    return judged;
  }

  /** Everything is sent. */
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
    this.#unheard = [];
  }
}
