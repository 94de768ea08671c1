/**
 * The two lanes (directions) of a call under fault injection. A call that has lost a message is ended, because a stream
 * must not have gaps.
 */
import type { Clock } from '#shared/base/clock.ts';
import { Lane } from './lane.ts';
import type { FaultTable, Peer, Direction } from './table.ts';

export interface CallPorts {
  readonly table: FaultTable;
  readonly clock: Clock;
  readonly count: (what: 'dropped' | 'delayed') => void;
}

/**
 * A call that lost a message to a random `drop` fault ends after this many milliseconds, much as if TCP had given up.
 */
const ENDS_AFTER_MS = 500;

/** The status message of a call that was ended because of an injected loss. */
export const LOST_TEXT = 'a message of this call was lost to a fault that was made on purpose (faults); it begins anew';

export class JudgedCall {
  readonly in: Lane;
  readonly out: Lane;
  readonly peer: Peer;
  readonly #ports: CallPorts;
  /** Ends the call. It is called after a loss, as soon as no fault cuts off the peer. */
  readonly #onEnd: () => void;
  readonly #stopListening: () => void;
  /** True once a loss has made the call due to end: at once for a cut, and after `ENDS_AFTER_MS` for a random drop. */
  #mayEnd = false;
  #cancelTimer = (): void => undefined;
  #notifyPeer: (() => void) | undefined;
  #closed = false;

  constructor(peer: Peer, ports: CallPorts, onEnd: () => void) {
    this.peer = peer;
    this.#ports = ports;
    this.#onEnd = onEnd;
    const lane = (direction: Direction): Lane =>
      new Lane({
        ...ports,
        peer,
        direction,
        onLost: (cut) => {
          this.#onLost(cut);
        },
      });
    this.in = lane('in');
    this.out = lane('out');
    this.#stopListening = ports.table.onChange(() => {
      this.#review();
    });
  }

  /** Whether a fault currently blocks all messages to the peer. */
  get isOutCut(): boolean {
    return this.#ports.table.cuts(this.peer, 'out');
  }

  /** Ends the call on this side. `notifyPeer` is run as soon as no fault cuts off the peer. */
  close(notifyPeer?: () => void): void {
    this.#closed = true;
    this.#cancelTimer();
    this.in.close();
    this.out.close();
    this.#notifyPeer = notifyPeer;
    if (notifyPeer === undefined) this.#stopListening();
    else this.#review();
  }

  #onLost(cut: boolean): void {
    if (cut) {
      this.#mayEnd = true;
      return;
    }
    this.#cancelTimer = this.#ports.clock.after(ENDS_AFTER_MS, () => {
      this.#mayEnd = true;
      this.#review();
    });
  }

  #review(): void {
    const { table } = this.#ports;
    const isCut = table.cuts(this.peer, 'in') || table.cuts(this.peer, 'out');
    if (this.#closed) {
      if (isCut) return;
      this.#stopListening();
      this.#notifyPeer?.();
      this.#notifyPeer = undefined;
      return;
    }
    this.in.review();
    this.out.review();
    if (this.#mayEnd && !isCut) this.#onEnd();
  }
}
