/**
 * The recent past of a role: a few steps for each batch, kept whether or not anybody looks. So keeping one is cheap, and it becomes an
 * event only when it is read. An idle cluster adds none. No decision depends on them.
 */
import { RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { isStoreLog } from '../machine/stores.ts';
import type { Note } from '../paxos/notes.ts';
import type { AnyTraceEvent } from '../wire/codec/trace.ts';

export const RECENT_LIMITS = {
  /** The newest steps. */
  steps: 8_192,
  /** Two kinds outlast those, up to so many of each: the steps of slow slots, and those that are about a leader or a refused ballot. */
  lasting: 1_024,
  /** Milliseconds. */
  slowMs: 50,
} as const;

/** How far back the other steps of slow slots are looked for. */
const NEIGHBOURS = 32;
/** Answers for neighbouring slots within so many milliseconds are one step. */
const TOGETHER_MS = 1;

/** A step of which no machine takes a note. */
export interface RoleStep extends Partial<Omit<AnyTraceEvent, 'kind' | 'count'>> {
  readonly kind: 'answered' | 'applied' | 'proposed';
  readonly log: string;
  count: number;
  /** Of a store: its revision after these slots, and by how much they have raised it. */
  readonly revision?: number;
  readonly revisions?: number | undefined;
  readonly isRoleStep: true;
}

export interface RecentStep {
  /** Counted from 1. */
  readonly number: number;
  readonly what: Note | RoleStep;
  /** When it ended, on the role's monotonic clock, and how long it took. */
  readonly atMs: number;
  readonly ms: number;
}

/** Users' logs and those of stores; not Synod's other logs, such as its probes. */
export function isUsersLog(log: string): boolean {
  return !log.startsWith(RESERVED_LOG_PREFIX) || isStoreLog(log);
}

export class Recent {
  /** What waits for its answer now: for each log, how many proposals, and the oldest of them. */
  waiting: () => Iterable<{ readonly log: string; readonly count: number; readonly since: number }> = () => [];
  readonly #now: () => number;
  /** A ring: each step is at its number, modulo the capacity. */
  readonly #ring: RecentStep[] = [];
  readonly #slow = new Set<RecentStep>();
  readonly #rare = new Set<RecentStep>();
  #last = 0;
  /** Steps up to this one have been read, and must not change. */
  #read = 0;

  /** `now`: monotonic milliseconds of the role. */
  constructor(now: () => number) {
    this.#now = now;
  }

  /** `since`: when it began, for a note that does not say how long it took. */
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
        // A store says itself what it has applied, with the revisions.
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

  /** `since`: when it began. Default: it took no time. */
  addStep(step: RoleStep, since?: number): void {
    this.#add(step, since === undefined ? 0 : this.#now() - since, false);
  }

  /** The same for a proposer's answer. The proposals of a batch are answered one by one, the oldest first, and make one step. */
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

  /** The steps above a number, in order. Kept are all from `first` on, and below it those of `lasting`. */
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
