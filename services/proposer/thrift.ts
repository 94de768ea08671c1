/**
 * Who gets an Accept when. A store's small commands go at once only to the phase-2 quorum that answered first lately.
 * The other acceptors get them a moment later, joined, and so wake up and sync once for many. If one of the quorum is
 * dead or slow, one of the others answers before it, and takes its place. No rule depends on this: any message may be
 * late.
 */
import { Batch } from '../../shared/base/batch.ts';
import type { Clock } from '../../shared/base/clock.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import type { Timing } from '../../shared/base/timing.ts';
import { isStoreLog } from '../../shared/machine/stores.ts';
import { isFast, sameBallot } from '../../shared/paxos/ballot.ts';
import type { Accept, FromAcceptor, ToAcceptor } from '../../shared/paxos/messages.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';

export interface ThriftPorts {
  readonly clock: Clock;
  readonly timing: Timing;
  /** Sends to the acceptor at this position; undefined: to all. */
  readonly send: (acceptor: number | undefined, message: ToAcceptor) => void;
  /** Messages were sent outside of a turn. */
  readonly flush: () => void;
  /** A trace says that an Accept went to all acceptors, and looks for it there. */
  readonly isTraced: () => boolean;
}

/** A learner gets more bytes of values from one acceptor only, which must not be late. */
const HELD_BYTES_MAX = 4 * 1024;
/** However rare heartbeats are: learners have their own timers, and fetch votes that take long. Milliseconds. */
const HELD_MS_MAX = 20;

/** For one configuration. */
export class Thrift {
  readonly #quorum: QuorumSystem;
  readonly #ports: ThriftPorts;
  /** Positions of the acceptors that get Accepts late, as a set of bits. */
  #late = 0;
  /** What they have not been sent yet. */
  #held: Accept[] = [];
  #heldBytes = 0;
  #heldValues = 0;
  #cancelRelease: (() => void) | undefined;
  /** The Accept whose answers decide who is late next, and who has answered it. */
  #race: { readonly accept: Pick<Accept, 'log' | 'first'>; answered: number } | undefined;
  /** When all last got the same chance. */
  #fairAt = -Infinity;

  constructor(quorum: QuorumSystem, ports: ThriftPorts) {
    this.#quorum = quorum;
    this.#ports = ports;
  }

  /** Every acceptor gets its messages in this order. */
  send(to: number | undefined, message: ToAcceptor, now: number): void {
    if (to === undefined && message.kind === 'accept' && isStoreLog(message.log) && !isFast(message.ballot))
      return this.#sendAccept(message, now);
    this.#release();
    this.#ports.send(to, message);
  }

  heard(from: number, message: FromAcceptor): void {
    const race = this.#race;
    if (race === undefined || message.kind !== 'accepted' || message.log !== race.accept.log) return;
    if (message.first + message.count <= race.accept.first) return;
    race.answered |= 1 << from;
    if (!this.#quorum.isPhase2(race.answered)) return;
    this.#race = undefined;
    const late = ((1 << this.#quorum.size) - 1) & ~race.answered;
    if (late === this.#late) return;
    this.#release();
    this.#late = late;
  }

  /** What is held is never sent (R17). */
  stop(): void {
    this.#cancelRelease?.();
    this.#held = [];
  }

  #sendAccept(accept: Accept, now: number): void {
    const { clock, timing, send, flush, isTraced } = this.#ports;
    const isFair = now - this.#fairAt >= timing.tickMs;
    if (isFair) this.#fairAt = now;
    if (isFair || this.#race === undefined)
      this.#race = { accept: { log: accept.log, first: accept.first }, answered: 0 };
    const bytes = this.#heldBytes + accept.batch.bytes.length;
    const values = this.#heldValues + accept.batch.count;
    if (isFair || this.#late === 0 || bytes > HELD_BYTES_MAX || values > LIMITS.batchValuesMax || isTraced()) {
      this.#release();
      return send(undefined, accept);
    }
    this.#sendTo(~this.#late, accept);
    this.#held.push(accept);
    this.#heldBytes = bytes;
    this.#heldValues = values;
    this.#cancelRelease ??= clock.after(Math.min(timing.heartbeatMs / 5, HELD_MS_MAX), () => {
      this.#release();
      flush();
    });
  }

  #release(): void {
    const held = this.#held;
    if (held.length === 0) return;
    this.#cancelRelease?.();
    this.#cancelRelease = undefined;
    this.#held = [];
    this.#heldBytes = this.#heldValues = 0;
    let from = 0;
    held.forEach((last, at) => {
      if (continues(last, held[at + 1])) return;
      const batch = Batch.concat(held.slice(from, at + 1).map((each) => each.batch));
      this.#sendTo(this.#late, { ...last, first: (held[from] as Accept).first, batch });
      from = at + 1;
    });
  }

  #sendTo(positions: number, accept: Accept): void {
    for (let to = 0; to < this.#quorum.size; to++) if ((positions & (1 << to)) !== 0) this.#ports.send(to, accept);
  }
}

function continues({ log, ballot, first, batch }: Accept, next: Accept | undefined): boolean {
  return next?.log === log && next.first === first + batch.count && sameBallot(next.ballot, ballot);
}
