/**
 * Records the events of a role while someone follows them. Each follower has its own bounded queue: events that do not fit are dropped
 * and counted, and the role never waits. Without followers, `isOn` is false and no events are created.
 *
 * A follower also has a budget: after an initial burst, it receives a limited number of events per second. When no follower has any
 * budget left, no events are created either. On a busy cluster, use filters, or see a sample. A filter that matches little keeps
 * its budget, so every event is created then, once for all followers.
 */
import { Fifo } from '#shared/base/fifo.ts';
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { STORE_LOG_PREFIX } from '#shared/machine/stores.ts';
import type { AnyTraceEvent, TraceFilter } from '#shared/wire/codec/trace.ts';
import { ProposalMatch, proposalsIn } from './proposal-match.ts';
import type { TracedBatches, TracedProposals } from './proposal-match.ts';
import { Recent } from './recent.ts';

/** What a role knows about an event. The tracer adds the rest. */
export type TraceDraft = Pick<AnyTraceEvent, 'kind'> & Partial<AnyTraceEvent> & { readonly batches?: TracedBatches };

/** An event whose `count` may still grow, by merging in another proposal or the answer for the next slot. */
interface Countable extends AnyTraceEvent {
  count: number;
}

/** The messages that even an idle cluster sends. */
const IDLE: ReadonlySet<string> = new Set(['tell', 'alive', 'heartbeat']);
const NO_VOTES: AnyTraceEvent['votes'] = [];

/** The budget of one follower at one role: `burst` events at once, then `aSecond` events per second. */
export interface TraceBudget {
  readonly burst: number;
  readonly aSecond: number;
  /**
   * Once this many events are queued for all followers together, no queue may grow beyond `burst`. Default: no limit.
   */
  readonly waitingMax?: number;
}

interface Wants {
  readonly idle: boolean;
  readonly values: boolean;
  readonly ids: boolean;
}

const UNBOUNDED: TraceBudget = { burst: Infinity, aSecond: Infinity };

export class Tracer {
  /** The recent history, which is recorded even without followers. */
  readonly recent: Recent;
  readonly #now: () => number;
  readonly #budget: TraceBudget;
  readonly #queues = new Set<TraceQueue>();
  #isOn = false;
  #sequence = 0;
  #droppedBefore = 0;
  #newest: Countable | undefined;
  #wants: Wants = { idle: false, values: false, ids: false };

  /** `now`: monotonic milliseconds of the role. */
  constructor(now: () => number, budget: TraceBudget = UNBOUNDED) {
    this.recent = new Recent(now);
    this.#now = now;
    this.#budget = budget;
  }

  /** Whether anyone follows and has budget left. Check it before creating anything for `record`. */
  get isOn(): boolean {
    if (!this.#isOn) return false;
    for (const queue of this.#queues) if (queue.hasBudget) return true;
    return this.#refill();
  }

  /**
   * Refills the budgets after all followers have run out, and returns whether any has budget now. If none has, the
   * event counts as dropped for each.
   */
  #refill(): boolean {
    const now = this.#now();
    let some = false;
    for (const queue of this.#queues) some = queue.refill(now) || some;
    if (!some) for (const queue of this.#queues) queue.drop();
    return some;
  }

  /**
   * Which details at least one follower wants: the messages of an idle cluster, the first bytes of values, and the ids
   * inside entries.
   */
  get wants(): Wants {
    return this.#wants;
  }

  get followers(): number {
    return this.#queues.size;
  }

  /** Events dropped since the start, over all followers. */
  get dropped(): number {
    let sum = this.#droppedBefore;
    for (const queue of this.#queues) sum += queue.dropped;
    return sum;
  }

  /** Receives events from now on. `onEvent` is called when the queue is no longer empty. Call `unfollow` to end it. */
  follow(filter: TraceFilter, onEvent: () => void = () => undefined): TraceQueue {
    const queue = new TraceQueue(filter, onEvent, this.#budget, this.#now());
    this.#queues.add(queue);
    this.#updateWants();
    return queue;
  }

  unfollow(queue: TraceQueue): void {
    if (!this.#queues.delete(queue)) return;
    this.#droppedBefore += queue.dropped;
    this.#updateWants();
  }

  /**
   * The last event, if it was recorded in this turn. No follower has received it yet, so the caller may still increase
   * its `count`.
   */
  get newest(): Countable | undefined {
    return this.#newest;
  }

  endTurn(): void {
    this.#newest = undefined;
  }

  /** Records an event for all followers that want it; returns its sequence number. */
  record(draft: TraceDraft): number {
    const event = eventOf(draft, ++this.#sequence, draft.atMs ?? this.#now());
    this.#newest = event;
    const proposals = draft.batches === undefined ? undefined : proposalsIn(draft.batches);
    const { burst, waitingMax = Infinity } = this.#budget;
    let waiting = 0;
    for (const queue of this.#queues) waiting += queue.length;
    for (const queue of this.#queues) queue.offer(event, proposals, waiting < waitingMax ? Infinity : burst);
    return event.sequence;
  }

  #updateWants(): void {
    const filters = Array.from(this.#queues, ({ filter }) => filter);
    this.#isOn = filters.length > 0;
    this.#wants = {
      idle: filters.some(({ idle }) => idle),
      values: filters.some(({ values }) => values),
      ids: filters.some(({ proposal }) => proposal !== undefined),
    };
  }
}

export function eventOf(draft: TraceDraft, sequence: number, atMs: number): Countable {
  return {
    kind: draft.kind,
    sequence,
    atMs,
    cause: draft.cause ?? 0,
    log: draft.log ?? '',
    message: draft.message,
    peer: draft.peer,
    ballot: draft.ballot,
    higher: draft.higher,
    first: draft.first,
    count: draft.count ?? 0,
    number: draft.number ?? 0,
    revisions: draft.revisions,
    word: draft.word ?? '',
    why: draft.why ?? '',
    outcome: draft.outcome,
    phase: draft.phase,
    protocol: draft.protocol,
    proposal: draft.proposal,
    value: draft.value,
    votes: draft.votes ?? NO_VOTES,
  };
}

export class TraceQueue {
  readonly filter: TraceFilter;
  readonly #onEvent: () => void;
  readonly #match: ProposalMatch | undefined;
  readonly #events = new Fifo<AnyTraceEvent>();
  readonly #budget: TraceBudget;
  #left: number;
  #filledAt: number;
  #dropped = 0;
  /** Whether this follower has been shown a promise or vote that the next sync makes durable. */
  #awaitsSync = false;

  constructor(filter: TraceFilter, onEvent: () => void, budget: TraceBudget = UNBOUNDED, now = 0) {
    this.filter = filter;
    this.#budget = budget;
    this.#left = budget.burst;
    this.#filledAt = now;
    this.#onEvent = onEvent;
    this.#match = filter.proposal === undefined ? undefined : new ProposalMatch(filter.proposal, filter.log);
  }

  get length(): number {
    return this.#events.length;
  }

  /** Events that were dropped or above the budget, since the follower began. */
  get dropped(): number {
    return this.#dropped;
  }

  get hasBudget(): boolean {
    return this.#left >= 1;
  }

  /** Adds the budget that accrued; returns true if at least one event may be recorded. */
  refill(now: number): boolean {
    const { burst, aSecond } = this.#budget;
    this.#left = Math.min(burst, this.#left + ((now - this.#filledAt) * aSecond) / 1_000);
    this.#filledAt = now;
    return this.hasBudget;
  }

  /** Counts an event that was never created, because no follower had budget left. */
  drop(): void {
    this.#dropped++;
  }

  offer(event: AnyTraceEvent, proposals: TracedProposals | undefined, lengthMax = Infinity): void {
    if (!this.#wants(event, proposals)) return;
    const isFull = this.#events.length >= Math.min(lengthMax, this.filter.queueEvents);
    if (isFull || !(this.hasBudget || this.refill(event.atMs))) {
      this.#dropped++;
      return;
    }
    this.#left--;
    const { values, storeValues = false } = this.filter;
    const isShown = values && (storeValues || !event.log.startsWith(STORE_LOG_PREFIX));
    this.#events.push(isShown ? event : withoutValues(event));
    if (this.#events.length === 1) this.#onEvent();
  }

  /** Takes the oldest events, up to a limit. */
  take(count: number): AnyTraceEvent[] {
    const out: AnyTraceEvent[] = [];
    while (out.length < count) {
      const event = this.#events.shift();
      if (event === undefined) break;
      out.push(event);
    }
    return out;
  }

  #wants(event: AnyTraceEvent, proposals: TracedProposals | undefined): boolean {
    const { log, idle, stores = false } = this.filter;
    if (event.kind === 'synced') {
      // A sync covers all logs, so show it only if this follower was shown a promise or vote that waited for it.
      const wanted = this.#awaitsSync;
      this.#awaitsSync = false;
      return wanted || idle;
    }
    const isInternal = event.log.startsWith(RESERVED_LOG_PREFIX) && !(stores && event.log.startsWith(STORE_LOG_PREFIX));
    if (!idle && (isInternal || IDLE.has(event.message ?? ''))) return false;
    if (log !== undefined && event.log !== '' && event.log !== log) return false;
    if (this.#match !== undefined && !this.#match.wants(event, proposals)) return false;
    if (event.kind === 'promised' || event.kind === 'voted') this.#awaitsSync = true;
    return true;
  }
}

/**
 * Returns the event without its values. An event that has none is not copied, because its `count` may still grow
 * (`Tracer.newest`).
 */
function withoutValues(event: AnyTraceEvent): AnyTraceEvent {
  if (event.value === undefined && event.votes.length === 0) return event;
  return { ...event, value: undefined, votes: event.votes.map((vote) => ({ ...vote, value: undefined })) };
}
