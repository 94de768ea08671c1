/**
 * The active faults of one role, and their verdict on each message. Time and randomness are injected, and the table
 * knows nothing of gRPC.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import { FAULT_LIMITS } from '#shared/wire/codec/fault.ts';
import type { Fault } from '#shared/wire/codec/fault.ts';
import type { Role } from '#shared/wire/codec/header.ts';

/** The other end of a call. A client has id 0. */
export interface Peer {
  readonly role: Role;
  readonly id: number;
}

/** The direction of a message, seen from this process. */
export type Direction = 'in' | 'out';

export type Verdict =
  | { readonly kind: 'pass' }
  /** The message is dropped. `cut` is true if all messages in that direction are dropped. */
  | { readonly kind: 'lose'; readonly cut: boolean }
  /** The message is delayed by `ms` milliseconds. */
  | { readonly kind: 'hold'; readonly ms: number };

const PASS: Verdict = { kind: 'pass' };
const CUT: Verdict = { kind: 'lose', cut: true };
const LOST: Verdict = { kind: 'lose', cut: false };

interface Entry {
  readonly fault: Fault;
  /** When the fault expires. Infinity if it lasts until it is healed. */
  readonly endsAt: number;
  readonly cancel: () => void;
}

export class FaultTable {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #entries = new Map<string, Entry>();
  readonly #listeners = new Set<() => void>();

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  /** The number of active faults. */
  get size(): number {
    return this.#entries.size;
  }

  /** Calls `listener` whenever a fault is added, healed or expires. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** Activates a fault, replacing any with the same id. Throws RESOURCE_EXHAUSTED if too many are active. */
  add(fault: Fault): void {
    const before = this.#entries.get(fault.id);
    if (before === undefined && this.#entries.size >= FAULT_LIMITS.faultsMax)
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `${this.#entries.size} faults are in force here, which is the limit; heal some first`,
      );
    before?.cancel();
    const cancel =
      fault.forMs === 0
        ? (): void => undefined
        : this.#clock.after(fault.forMs, () => {
            this.heal([fault.id]);
          });
    const endsAt = fault.forMs === 0 ? Infinity : this.#clock.now() + fault.forMs;
    this.#entries.delete(fault.id);
    this.#entries.set(fault.id, { fault, endsAt, cancel });
    this.#changed();
  }

  /** Removes the faults with these ids, or all faults. Returns the removed ones. */
  heal(ids?: readonly string[]): Fault[] {
    const healed: Fault[] = [];
    for (const id of ids ?? [...this.#entries.keys()]) {
      const entry = this.#entries.get(id);
      if (entry === undefined) continue;
      entry.cancel();
      this.#entries.delete(id);
      healed.push(entry.fault);
    }
    if (healed.length > 0) this.#changed();
    return healed;
  }

  /** Returns the active faults, oldest first, with `forMs` set to their remaining time. */
  list(): Fault[] {
    const now = this.#clock.now();
    return [...this.#entries.values()].map(({ fault, endsAt }) =>
      endsAt === Infinity ? fault : { ...fault, forMs: Math.max(1, Math.ceil(endsAt - now)) },
    );
  }

  /**
   * Decides whether one message passes, is dropped or is delayed. Several delays add up, and a drop overrides any
   * delay.
   */
  judge(peer: Peer, direction: Direction): Verdict {
    if (this.#entries.size === 0) return PASS;
    if (this.cuts(peer, direction)) return CUT;
    let ms = 0;
    for (const { fault } of this.#entries.values()) {
      if (!concerns(fault, peer, direction)) continue;
      const { action } = fault;
      if (action.kind === 'drop' && this.#random.next() < action.share) return LOST;
      if (action.kind === 'delay') ms += action.ms + this.#random.next() * action.jitterMs;
    }
    return ms === 0 ? PASS : { kind: 'hold', ms };
  }

  /** Whether a fault drops all messages to or from this peer in this direction. */
  cuts(peer: Peer, direction: Direction): boolean {
    return this.#some(peer, direction, 'cut');
  }

  /** Whether a fault delays messages to or from this peer in this direction. */
  delays(peer: Peer, direction: Direction): boolean {
    return this.#some(peer, direction, 'delay');
  }

  #some(peer: Peer, direction: Direction, kind: Fault['action']['kind']): boolean {
    for (const { fault } of this.#entries.values())
      if (fault.action.kind === kind && concerns(fault, peer, direction)) return true;
    return false;
  }

  #changed(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}

function concerns(fault: Fault, peer: Peer, direction: Direction): boolean {
  if (fault.direction !== 'both' && fault.direction !== direction) return false;
  return fault.peers.some(
    ({ role, id }) =>
      (role === undefined ? peer.role !== 'client' : role === peer.role) && (id === undefined || id === peer.id),
  );
}
