/**
 * A role's recent history: a few steps for each batch, recorded even when nobody follows the trace. Recording must
 * therefore be cheap, so a step is converted to a trace event only when it is read. An idle cluster adds no steps, and
 * no decision depends on them.
 */
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { AnyTraceEvent } from '#shared/wire/codec/trace.ts';

export const RECENT_LIMITS = {
  /** The capacity of the ring buffer of the newest steps. */
  steps: 8_192,
  /**
   * Two kinds of steps are kept after they leave the ring, up to this many of each: those of slow slots, and those
   * about a leader or a rejected ballot.
   */
  lasting: 1_024,
  /** A step that takes at least this many milliseconds counts as slow. */
  slowMs: 50,
} as const;

/** The number of preceding steps that are searched for other steps of the same slots as a slow step. */
const NEIGHBOURS = 32;
/** Answers for adjacent slots within this many milliseconds are merged into one step. */
const TOGETHER_MS = 1;

/** A step that the role records directly, because the Paxos core emits no note for it. */
export interface RoleStep extends Partial<Omit<AnyTraceEvent, 'kind' | 'count'>> {
  readonly kind: 'answered' | 'applied' | 'proposed';
  readonly log: string;
  count: number;
  /** For a store: its revision after these slots, and the number of revisions that they added. */
  readonly revision?: number;
  readonly revisions?: number | undefined;
  readonly isRoleStep: true;
}

export interface RecentStep {
  /** The step's sequence number, counted from 1. */
  readonly number: number;
  readonly what: Note | RoleStep;
  /** When the step ended, on the role's monotonic clock, and how long it took. */
  readonly atMs: number;
  readonly ms: number;
}

/** Whether the log is a client's log or a store's, as opposed to another internal log such as a probe's. */
export function isUsersLog(log: string): boolean {
  return !log.startsWith(RESERVED_LOG_PREFIX) || isStoreLog(log);
}

export class Recent {
  /** Returns, for each log, the number of unanswered proposals and when the oldest arrived. The proposer sets this. */
  waiting: () => Iterable<{ readonly log: string; readonly count: number; readonly since: number }> = () => [];
  readonly #now: () => number;
  /** A ring buffer, indexed by the step number modulo the capacity. */
  readonly #ring: RecentStep[] = [];
  readonly #slow = new Set<RecentStep>();
  readonly #rare = new Set<RecentStep>();
  #last = 0;
  /** Steps up to this number have been read, so `answer` must not merge anything into them. */
  #read = 0;

  /** `now`: monotonic milliseconds of the role. */
  constructor(now: () => number) {
    this.#now = now;
  }

  /**
   * Records a note as a step, if its kind is kept. `since` is the start time, for notes that have no duration of their
   * own.
   */
  note(note: Note, since?: number): void {
    switch (note.kind) {
      case 'quorum':
        return this.#add(note, note.ms, note.first === undefined);
      case 'voted':
      case 'promised':
        return this.#add(note, since === undefined ? 0 : this.#now() - since, note.kind === 'promised');
      case 'learned':
      case 'no-op':
      case 'reproposed':
      case 'recovering':
        return this.#add(note, 0, false);
      case 'applied':
        // Skip stores, which record their own `applied` steps with the revisions.
        if (!isStoreLog(note.log)) this.#add(note, 0, false);
        return;
      case 'campaign':
      case 'leader':
      case 'rejected':
      case 'collision':
      case 'pause':
        return this.#add(note, 0, true);
      default:
    }
  }

  /** Records a step that began at time `since`. Without `since`, its duration is 0. */
  addStep(step: RoleStep, since?: number): void {
    this.#add(step, since === undefined ? 0 : this.#now() - since, false);
  }

  /**
   * Records a proposer's answer. The proposals of a batch are answered one by one, oldest first, and are merged into
   * one step.
   */
  answer(step: RoleStep, since: number): void {
    const last = this.#last > this.#read ? this.#at(this.#last) : undefined;
    if (last?.what.kind === 'answered' && follows(step, last.what) && this.#now() - last.atMs < TOGETHER_MS)
      last.what.count += step.count;
    else this.addStep(step, since);
  }

  #add(what: Note | RoleStep, ms: number, isRare: boolean): void {
    if ('log' in what && !isUsersLog(what.log)) return;
    const step = { number: ++this.#last, what, atMs: this.#now(), ms };
    this.#ring[(step.number - 1) % RECENT_LIMITS.steps] = step;
    if (isRare) keep(this.#rare, step);
    else if (ms >= RECENT_LIMITS.slowMs) this.#keepSlow(step);
  }

  #keepSlow(slow: RecentStep): void {
    for (let number = Math.max(1, slow.number - NEIGHBOURS); number < slow.number; number++)
      if (overlap(this.#at(number).what, slow.what)) keep(this.#slow, this.#at(number));
    keep(this.#slow, slow);
  }

  #at(number: number): RecentStep {
    return this.#ring[(number - 1) % RECENT_LIMITS.steps] as RecentStep;
  }

  /**
   * Returns the steps numbered above `after`, in order. All steps from number `first` on are still stored; of the
   * earlier ones, only those in `lasting` are.
   */
  read(after: number): { steps: RecentStep[]; first: number; lasting: number[] } {
    const first = this.#last - this.#ring.length + 1;
    const lasting = [...this.#slow, ...this.#rare].filter(({ number }) => number < first);
    const steps = [...new Set(lasting)].filter(({ number }) => number > after).sort((a, b) => a.number - b.number);
    for (let number = Math.max(first, after + 1); number <= this.#last; number++) steps.push(this.#at(number));
    this.#read = this.#last;
    return { steps, first, lasting: lasting.map(({ number }) => number) };
  }
}

function keep(lasting: Set<RecentStep>, step: RecentStep): void {
  lasting.add(step);
  if (lasting.size > RECENT_LIMITS.lasting) lasting.delete(lasting.values().next().value as RecentStep);
}

function follows(next: RoleStep, last: RoleStep): boolean {
  const isAlike = next.log === last.log && next.peer?.id === last.peer?.id;
  return isAlike && last.first !== undefined && last.first + last.count === next.first;
}

function overlap(a: Note | RoleStep, b: Note | RoleStep): boolean {
  if (!('first' in a && 'first' in b && 'count' in a && 'count' in b) || a.log !== b.log) return false;
  return Number(a.first) < Number(b.first) + b.count && Number(b.first) < Number(a.first) + a.count;
}
