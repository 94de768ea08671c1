/**
 * Merges the events of several roles into one order. The events of each role keep their order, and no message is
 * received before it was sent, whatever the clocks of the machines say. Otherwise, events are ordered by time.
 */
import { Fifo } from '../base/fifo.ts';
import type { Ballot } from '../paxos/ballot.ts';
import type { TraceEvent, TraceMember } from '../wire/codec/trace.ts';

/** An event and the member that it comes from. */
export type Traced = TraceEvent & {
  readonly member: TraceMember;
  /** Time on the member's machine, in milliseconds since 1970. The clocks of machines differ. */
  readonly wallMs: number;
};

interface Waiting {
  readonly event: Traced;
  readonly cameAt: number;
  readonly sends: string | undefined;
}

/** Limit for sent messages that are kept. The receipt of an older one is ordered by time alone. */
const SENT_MAX = 200_000;

export class TraceMerger {
  readonly #settleMs: number;
  readonly #sentMax: number;
  readonly #queues = new Map<string, Fifo<Waiting>>();
  /**
   * Messages whose sending was returned, with that event, and messages whose sending is still queued, with their
   * number.
   */
  readonly #sent = new Map<string, Traced>();
  readonly #pending = new Map<string, number>();
  #length = 0;

  /**
   * An event is returned after `settleMs`: by then, earlier events of other roles have arrived. `sentMax`: sent
   * messages that are kept.
   */
  constructor(settleMs: number, sentMax = SENT_MAX) {
    this.#sentMax = sentMax;
    this.#settleMs = settleMs;
  }

  /** Number of queued events. */
  get length(): number {
    return this.#length;
  }

  /** Adds an event, in order for each member. `now`: milliseconds of any monotonic clock. */
  push(event: Traced, now: number): void {
    const name = memberName(event.member);
    let queue = this.#queues.get(name);
    if (queue === undefined) this.#queues.set(name, (queue = new Fifo()));
    const sends = event.kind === 'sent' ? messageKey(event, event.member, event.peer) : undefined;
    if (sends !== undefined) this.#pending.set(sends, (this.#pending.get(sends) ?? 0) + 1);
    queue.push({ event, cameAt: now, sends });
    this.#length++;
  }

  /** Returns events that have settled, or all events if `now` is Infinity. */
  *take(now: number): IterableIterator<Traced> {
    for (;;) {
      const earliest = this.#earliest();
      if (earliest === undefined) return;
      const next = this.#before(earliest);
      const head = next.peek();
      if (head === undefined || now - head.cameAt < this.#settleMs) return;
      next.shift();
      this.#length--;
      this.#recordSending(head);
      yield head.event;
    }
  }

  /** The sending of a received message: the last matching one that was returned. */
  sendingOf(event: Traced): Traced | undefined {
    if (event.kind !== 'received') return undefined;
    const one = this.#sent.get(messageKey(event, event.peer, event.member));
    const all = this.#sent.get(messageKey(event, event.peer, { role: event.member.role, id: 0 }));
    return one !== undefined && all !== undefined ? later(one, all) : (one ?? all);
  }

  #recordSending({ event, sends }: Waiting): void {
    if (sends === undefined) return;
    const left = (this.#pending.get(sends) ?? 1) - 1;
    if (left === 0) this.#pending.delete(sends);
    else this.#pending.set(sends, left);
    this.#sent.delete(sends);
    this.#sent.set(sends, event);
    if (this.#sent.size <= this.#sentMax) return;
    for (const oldest of this.#sent.keys()) {
      this.#sent.delete(oldest);
      return;
    }
  }

  #earliest(): Fifo<Waiting> | undefined {
    let found: Fifo<Waiting> | undefined;
    let least = Infinity;
    for (const queue of this.#queues.values()) {
      const wallMs = queue.peek()?.event.wallMs ?? Infinity;
      if (wallMs >= least) continue;
      least = wallMs;
      found = queue;
    }
    return found;
  }

  /**
   * The queue whose first event comes next: that of the sender, if this one begins with a message whose sending is
   * still queued.
   */
  #before(queue: Fifo<Waiting>): Fifo<Waiting> {
    const seen = new Set([queue]);
    for (let next = queue; ;) {
      const event = next.peek()?.event;
      if (event?.kind !== 'received' || this.sendingOf(event) !== undefined) return next;
      const all = { role: event.member.role, id: 0 };
      const waits = [event.member, all].some((to) => this.#pending.has(messageKey(event, event.peer, to)));
      const sender = waits ? this.#queues.get(memberName(event.peer)) : undefined;
      if (sender === undefined || seen.has(sender)) return next;
      seen.add(sender);
      next = sender;
    }
  }
}

/** `acceptor 1`, or `acceptors` if the id stands for all of them. */
export function memberName({ role, id }: TraceMember): string {
  return id === 0 ? `${role}s` : `${role} ${id}`;
}

/** `a1`, or `a*` if the id stands for all acceptors. */
export function memberShort({ role, id }: TraceMember): string {
  return `${role.slice(0, 1)}${id === 0 ? '*' : String(id)}`;
}

/**
 * The fields that the sending and the receipt of a message share. Receivers join neighbouring ranges, but the last slot
 * stays.
 */
function messageKey(event: Traced & { kind: 'sent' | 'received' }, from: TraceMember, to: TraceMember): string {
  const { message, log, ballot, first, count, number } = event;
  const slot = first === undefined ? '' : String(first + count);
  return `${message}|${log}|${ballotKey(ballot)}|${slot}|${number}|${memberShort(from)}>${memberShort(to)}`;
}

function ballotKey(ballot: Ballot | undefined): string {
  if (ballot === undefined) return '';
  const { round, proposer, incarnation, kind } = ballot;
  return `${round}.${proposer}.${incarnation}.${kind}`;
}

function later(a: Traced, b: Traced): Traced {
  return a.wallMs > b.wallMs ? a : b;
}
