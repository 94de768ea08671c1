/**
 * Merges the events of several members into one order. The events of each member keep their order, and no message is
 * received before it was sent, even if the machines' clocks disagree. Apart from that, events are ordered by time.
 */
import { Fifo } from '#shared/base/fifo.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { TraceEvent, TraceMember } from '#shared/wire/codec/trace.ts';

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

/** The maximum number of send events that are remembered. The receipt of an older message is ordered by time alone. */
const SENT_MAX = 200_000;

export class TraceMerger {
  readonly #settleMs: number;
  readonly #sentMax: number;
  readonly #queues = new Map<string, Fifo<Waiting>>();
  /**
   * Send events by message key. `#sent` has those that `take` has already returned, and `#pending` counts those that
   * are still queued.
   */
  readonly #sent = new Map<string, Traced>();
  readonly #pending = new Map<string, number>();
  #length = 0;

  /**
   * Each event is held for `settleMs`, so that earlier events of other members can arrive. `sentMax` limits the
   * remembered send events.
   */
  constructor(settleMs: number, sentMax = SENT_MAX) {
    this.#sentMax = sentMax;
    this.#settleMs = settleMs;
  }

  /** Number of queued events. */
  get length(): number {
    return this.#length;
  }

  /**
   * Queues an event. The events of each member must be pushed in order. `now` is in milliseconds of any monotonic
   * clock.
   */
  push(event: Traced, now: number): void {
    const name = memberName(event.member);
    let queue = this.#queues.get(name);
    if (queue === undefined) this.#queues.set(name, (queue = new Fifo()));
    const sends = event.kind === 'sent' ? messageKey(event, event.member, event.peer) : undefined;
    if (sends !== undefined) this.#pending.set(sends, (this.#pending.get(sends) ?? 0) + 1);
    queue.push({ event, cameAt: now, sends });
    this.#length++;
  }

  /** Yields the events that have been held for `settleMs`, or all events if `now` is Infinity. */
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

  /** Finds the send event for a received message: the latest matching one that `take` has returned. */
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
   * Returns the queue whose first event must come next. That is `queue`, unless it begins with the receipt of a message
   * whose send event is still queued. Then it is the sender's queue, and so on.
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

/** Formats a member as `acceptor 1`, or as `acceptors` for the id 0, which stands for all of them. */
export function memberName({ role, id }: TraceMember): string {
  return id === 0 ? `${role}s` : `${role} ${id}`;
}

/** Formats a member as `a1`, or as `a*` for the id 0, which stands for all acceptors. */
export function memberShort({ role, id }: TraceMember): string {
  return `${role.slice(0, 1)}${id === 0 ? '*' : String(id)}`;
}

/**
 * Builds a key from the fields that a message's send and receive events share. It uses the end of the slot range,
 * because receivers merge adjacent ranges, which changes only the start.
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
