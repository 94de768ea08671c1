/** Wraps an outgoing call, so that injected faults apply to its messages in both directions. */
import type { ReceivedStatus } from '#shared/wire/status.ts';
import { FAILED } from '../call-error.ts';
import type { BeginCall, RawCall, RawListener } from '../link/call.ts';
import { STATUS } from '../server/response-headers.ts';
import { JudgedCall, LOST_TEXT } from './judged-call.ts';
import type { CallPorts } from './judged-call.ts';
import type { Peer } from './table.ts';

export class ClientCall implements RawCall, RawListener {
  readonly #judged: JudgedCall;
  /** The real call. Undefined while a fault delays its start. */
  #call: RawCall | undefined;
  /** Undefined once the call has ended on this side. */
  #listener: RawListener | undefined;
  #isPaused = false;

  constructor(begin: BeginCall, listener: RawListener, peer: Peer, ports: CallPorts) {
    this.#listener = listener;
    this.#judged = new JudgedCall(peer, ports, () => this.#end(FAILED.other(STATUS.unavailable, LOST_TEXT)));
    this.#judged.out.send({ isMessage: false, bytes: 0, deliver: () => void (this.#call = begin(this)) });
  }

  get isWaiting(): boolean {
    return this.#call?.isWaiting === true;
  }

  write(message: Buffer, onSent: (bytes: number) => void): void {
    if (this.#listener === undefined) return;
    let isReported = false;
    const sent = (): void => {
      if (!isReported) onSent(message.length);
      isReported = true;
    };
    const { out } = this.#judged;
    const deliver = (): void => this.#call?.write(message, sent);
    // Report a delayed message as sent, so that the writer does not wait for it before sending the next one.
    if (out.send({ isMessage: true, bytes: message.length, deliver, lose: sent }) === 'held' && out.hasRoom) sent();
  }

  end(): void {
    if (this.#listener !== undefined)
      this.#judged.out.send({ isMessage: false, bytes: 0, deliver: () => this.#call?.end() });
  }

  /** Cancels the call. During an injected partition, the peer learns of this only after the partition has healed. */
  cancel(): void {
    if (this.#listener === undefined) return;
    this.#listener = undefined;
    if (this.#judged.isOutCut && !this.isWaiting) return this.#judged.close(() => this.#call?.cancel());
    this.#judged.close();
    this.#call?.cancel();
  }

  pause(): void {
    this.#isPaused = true;
    this.#call?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#readOn();
  }

  // ── incoming events
  // ──────────────────────────────────────────────────────────────────────────────────────────────────

  onHeaders(): void {
    this.#receive(undefined, () => this.#listener?.onHeaders());
  }

  onMessage(message: Buffer): void {
    this.#receive(message, () => {
      this.#listener?.onMessage(message);
      this.#readOn();
    });
    if (!this.#judged.in.hasRoom) this.#call?.pause();
  }

  onEnd(status: ReceivedStatus): void {
    this.#receive(undefined, () => this.#end(status));
  }

  #receive(message: Buffer | undefined, deliver: () => void): void {
    if (this.#listener !== undefined)
      this.#judged.in.send({ isMessage: message !== undefined, bytes: message?.length ?? 0, deliver });
  }

  #readOn(): void {
    if (!this.#isPaused && this.#judged.in.hasRoom) this.#call?.resume();
  }

  #end(status: ReceivedStatus): void {
    const listener = this.#listener;
    this.cancel();
    listener?.onEnd(status);
  }
}
