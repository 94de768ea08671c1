/**
 * Joins the members' events and the proposers' records into stories. Most events name their slots. The others are joined by what one
 * member did in order: a proposer answers the proposals of a log as they came, a forward has a number, and an fsync releases the answers
 * that directly follow it. While events are dropped, order proves nothing, and such steps are left out.
 */
import { RESERVED_LOG_PREFIX } from '../../../../shared/base/limits.ts';
import { BoundedMap } from '../../../../shared/base/bounded-map.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';
import { formatProposalId } from '../../../../shared/client/proposal-id.ts';
import { memberShort } from '../../../../shared/client/trace.ts';
import type { Traced, TraceMember } from '../../../../shared/client/trace.ts';
import { isStoreLog } from '../../../../shared/machine/stores.ts';
import { compareBallots, formatBallot } from '../../../../shared/paxos/ballot.ts';
import { stepOf } from '../../../../shared/ops/trace/words.ts';
import type { StepKind } from '../../../../shared/ops/trace/words.ts';
import type { Health, Text } from '../../api/protocol.ts';
import { Stories } from './stories.ts';
import { Steps, ballotOf, find, refusalOf, sameMember } from './story.ts';
import type { Recorded, Story } from './story.ts';
import { noticeOf } from './words.ts';

/** Limits for what waits for a later event, for notices, and for the records of one story. */
const WAITING_MAX = 256;
const NOTICES_MAX = 500;
const RECORDS_MAX = 16;
/** The time around a gap in which stories may lack steps. */
const GAP_MS = DEFAULT_TIMING.tickMs;
/** The wait until a proposal without a slot gets a story of its own. */
const STUCK_MS = DEFAULT_TIMING.tickMs;
/** An Accept that follows phase 1 within so many milliseconds has waited for it. */
const ROUND_MS = 50;
/** The same notice within so long is counted, not repeated. */
const REPEAT_MS = 2 * DEFAULT_TIMING.callMs;

const PHASE_1: ReadonlySet<StepKind> = new Set(['ask', 'willing', 'prepare', 'promise', 'leads'] as const);
/** Steps that begin a story. A learner that catches up, or an acceptor that tells it old votes, begins none. */
const BEGINS: ReadonlySet<StepKind> = new Set(['accept', 'chosen', 'answered', 'no-op', 'again', 'collision'] as const);
const PROVES_CHOSEN: ReadonlySet<StepKind> = new Set(['chosen', 'learned', 'applied', 'answered'] as const);

export interface Told {
  readonly number: number;
  /** The number of the newest story when it happened. */
  readonly after: number;
  readonly log: string;
  readonly health: Health;
  readonly told: Text;
  readonly atMs: number;
  times: number;
}

/** Proposals that a proposer has taken and not answered. */
interface Arrival {
  readonly event: Traced;
  left: number;
  story?: Story;
}

/** What the next events of one member are joined to. */
interface Thread {
  /** By log, the oldest first. */
  readonly arrivals: Map<string, Arrival[]>;
  readonly forwards: Map<string, Traced>;
  /** An fsync, and the sequence number of the last event of those that directly follow it. */
  sync?: { readonly event: Traced; last: number } | undefined;
}

export class Joiner {
  readonly stories: Stories;
  /** The oldest first. */
  readonly notices: Told[] = [];
  /** By their short names. `isFollowed`: its events arrive now. */
  readonly members = new BoundedMap<string, TraceMember & { readonly isFollowed: boolean }>(WAITING_MAX);
  readonly #threads = new BoundedMap<string, Thread>(WAITING_MAX);
  /** Phase 1, by log and ballot. */
  readonly #rounds = new BoundedMap<string, Steps>(WAITING_MAX);
  /** Those at whose ballot a value has been chosen: later proposals have not waited for them. */
  readonly #over = new WeakSet<Steps>();
  /** By number. The leader that was left behind may still send them. */
  readonly #overtaken = new BoundedMap<number, Story>(WAITING_MAX);
  #gapUntilMs = -Infinity;
  #told = 0;

  constructor(storiesMax: number) {
    this.stories = new Stories(storiesMax);
  }

  /** Takes events in the order of `TraceMerger`. */
  event(event: Traced): void {
    const { log, first, member } = event;
    const name = memberShort(member);
    if (!this.members.has(name)) this.follows(member, true);
    const thread: Thread = this.#threads.get(name) ?? {
      arrivals: new BoundedMap(WAITING_MAX),
      forwards: new BoundedMap(WAITING_MAX),
    };
    this.#threads.set(name, thread);
    const sync = syncBefore(event, thread);
    if (!isShown(log)) return;
    const notice = noticeOf(event);
    if (notice !== undefined) this.tell({ ...notice, log, atMs: event.wallMs });
    const kind = stepOf(event);
    if (kind === undefined || log === '') return;
    if (kind === 'propose') this.#arrived(event, thread);
    else if (kind === 'forward') thread.forwards.set(forwardKey(event), event);
    else if (PHASE_1.has(kind) || (kind === 'reject' && first === undefined)) this.#inRound(event, sync);
    else if (first !== undefined) this.#inSlots(event, kind, thread, sync);
    else if (event.kind === 'answered') this.#refused(event, thread);
  }

  /** Takes a proposer's record, after the events of its proposal. */
  record(record: Recorded): void {
    const { log, slot, at, ms, proposer, forwardedBy } = record;
    // A refusal of a forwarded proposal is told by the proposer that the client asked.
    if (!isShown(log) || (slot === null && forwardedBy !== null)) return;
    const about = { log, count: 1, atMs: at - ms, hasGap: at < this.#gapUntilMs };
    const isIt = (other: Recorded): boolean =>
      other.proposer === proposer && other.ms === ms && formatProposalId(other.id) === formatProposalId(record.id);
    const isItsRefusal = (story: Story): boolean => {
      if (story.log !== log || story.first !== undefined) return false;
      if (story.records.length > 0) return story.records.some(isIt);
      const refusal = refusalOf(story);
      // A record has no outcome.
      // Without the id of the proposal, only the same words tell that both are about one refusal.
      return refusal?.member.id === proposer && refusal.why.endsWith(`: ${record.message ?? ''}`);
    };
    const [story = this.stories.add({ ...about, first: undefined })] =
      slot === null ? this.stories.all().filter(isItsRefusal).slice(-1) : this.stories.cover({ ...about, first: slot });
    story.isChosen ||= slot !== null;
    if (story.records.some(isIt)) return;
    if (story.records.push(record) > RECORDS_MAX) story.records.shift();
  }

  /** Events are missing around this time. */
  gap(atMs: number): void {
    this.#gapUntilMs = atMs + GAP_MS;
    this.#threads.clear();
    for (const story of this.stories.all())
      if (Math.abs(story.atMs - atMs) < GAP_MS || !story.isChosen) story.hasGap = true;
  }

  /** A member's events arrive from now on, or no longer. Nobody will see the answers to what it had taken. */
  follows({ role, id }: TraceMember, isFollowed: boolean): void {
    const name = memberShort({ role, id });
    this.members.set(name, { role, id, isFollowed });
    for (const arrivals of this.#threads.get(name)?.arrivals.values() ?? [])
      for (const { story } of arrivals) if (story !== undefined) story.hasGap = true;
    this.#threads.delete(name);
  }

  /** Gives a story to the oldest proposal that waits at each proposer, unless a slot of its log shows the wait. */
  showStuck(nowMs: number): void {
    for (const { arrivals } of this.#threads.values())
      for (const [log, [oldest]] of arrivals) {
        if (oldest === undefined || nowMs - oldest.event.wallMs < STUCK_MS) continue;
        if (this.stories.highest(log)?.isChosen !== false)
          oldest.story ??= this.#withoutSlot(oldest.event, oldest.left);
      }
  }

  tell(notice: Pick<Told, 'log' | 'health' | 'told' | 'atMs'>): void {
    const same = this.notices
      .slice(-8)
      .find(({ told, atMs }) => told.en === notice.told.en && notice.atMs - atMs < REPEAT_MS);
    if (same !== undefined) same.times++;
    else this.notices.push({ ...notice, number: ++this.#told, after: this.stories.last, times: 1 });
    if (this.notices.length > NOTICES_MAX) this.notices.shift();
  }

  #arrived(event: Traced, { arrivals }: Thread): void {
    if (event.wallMs < this.#gapUntilMs) return;
    const ofLog = arrivals.get(event.log) ?? [];
    arrivals.set(event.log, ofLog);
    if (ofLog.push({ event, left: event.count }) > WAITING_MAX) this.gap(event.wallMs);
  }

  #inRound(event: Traced, sync: Traced | undefined): void {
    const key = roundKey(event);
    const round = this.#rounds.get(key) ?? new Steps();
    this.#rounds.set(key, round);
    if (sync !== undefined && event.message === 'promise') round.add(sync);
    round.add(event);
  }

  /** A story is some slots at one ballot: another ballot may put other values there. */
  #storiesOf(event: Traced, kind: StepKind): Story[] {
    const { log, first = 0, count, ballot, wallMs: atMs } = event;
    const about = { log, first, count, atMs, hasGap: atMs < this.#gapUntilMs };
    /** Below 0: the story's ballot is lower than the event's. NaN: not known. */
    const orderOf = (story: Story): number => {
      const its = ballotOf(story);
      return its === undefined || ballot === undefined ? NaN : compareBallots(its, ballot);
    };
    const overlaps = (story: Story): boolean =>
      story.log === log && Number(story.first) < first + count && first < Number(story.first) + story.count;
    const own: Story[] = [];
    for (const [number, story] of this.#overtaken)
      if (number <= this.stories.forgotten) this.#overtaken.delete(number);
      else if (overlaps(story) && orderOf(story) === 0) own.push(story);
    if (own.length > 0) return own;
    const found = this.stories.within(log, first, count);
    const isLate = kind === 'accept' && event.kind === 'sent' && found.some((story) => orderOf(story) > 0);
    const isProof = kind !== 'collision' && (BEGINS.has(kind) || kind === 'learned');
    const overtaken = isLate
      ? [this.stories.add({ ...about, isOvertaken: true })]
      : found.filter((story) => isProof && !story.isChosen && orderOf(story) < 0);
    for (const story of overtaken) {
      this.stories.overtake(story);
      this.#overtaken.set(story.number, story);
    }
    if (isLate) return overtaken;
    return BEGINS.has(kind) ? this.stories.cover(about) : this.stories.within(log, first, count);
  }

  #inSlots(event: Traced, kind: StepKind, thread: Thread, sync: Traced | undefined): void {
    for (const story of this.#storiesOf(event, kind)) {
      story.isChosen ||= PROVES_CHOSEN.has(kind);

      if (sync !== undefined && event.message === 'accepted') story.steps.add(sync, roundKey(event));
      if (kind === 'accept' && event.kind === 'sent') this.#afterRound(story, event);
      const forward = event.message === 'forwarded' ? thread.forwards.get(forwardKey(event)) : undefined;
      if (forward !== undefined) story.steps.add(forward);
      if (event.kind === 'answered') answer(story, event, thread);
      story.steps.add(event);
    }
    if (event.message === 'forwarded') thread.forwards.delete(forwardKey(event));
    const round = kind === 'chosen' ? this.#rounds.get(roundKey(event)) : undefined;
    if (round !== undefined) this.#over.add(round);
  }

  #afterRound(story: Story, accept: Traced): void {
    const round = this.#rounds.get(roundKey(accept));
    if (round === undefined || this.#over.has(round) || story.rounds.includes(round) || story.rounds.length >= 4)
      return;
    const own = [...round.values()].filter(({ member }) => sameMember(member, accept.member));
    const end = own.find(({ kind }) => kind === 'leader') ?? own.at(-1);
    if (end !== undefined && accept.atMs - end.atMs < ROUND_MS) story.rounds.push(round);
  }

  #refused(event: Traced, thread: Thread): void {
    const [arrival] = takeArrivals(thread, event, 1, Infinity);
    const story = (arrival?.left === 0 ? arrival.story : undefined) ?? this.#withoutSlot(arrival?.event ?? event, 1);
    story.steps.add(event);
  }

  /** With the last phase 1 that its proposer began for the log since then. */
  #withoutSlot(event: Traced, count: number): Story {
    const { log, wallMs: atMs, member } = event;
    const story = this.stories.add({ log, first: undefined, count, atMs, hasGap: atMs < this.#gapUntilMs });
    story.steps.add(event);
    const round = [...this.#rounds.values()].findLast((each) => {
      const [start] = each.values();
      return start?.log === log && sameMember(start.member, member) && start.atMs >= event.atMs;
    });
    if (round !== undefined) story.rounds.push(round);
    return story;
  }
}

/** Users' logs and those of stores; not Synod's other logs, such as its probes. */
export function isShown(log: string): boolean {
  return !log.startsWith(RESERVED_LOG_PREFIX) || isStoreLog(log);
}

/** The fsync that released this message. */
function syncBefore(event: Traced, thread: Thread): Traced | undefined {
  const { sync } = thread;
  if (event.kind === 'sent' && sync?.last === event.sequence - 1) {
    sync.last++;
    return sync.event;
  }
  thread.sync = event.kind === 'synced' ? { event, last: event.sequence } : undefined;
  return undefined;
}

/** Adds the arrival of the proposals that are answered. They came before their proposer sent them on. */
function answer(story: Story, event: Traced, thread: Thread): void {
  const { first = 0 } = story;
  const count = Math.min(first + story.count, Number(event.first) + event.count) - Math.max(first, Number(event.first));
  const own = [...story.steps.values()].filter(
    ({ kind, member }) => kind === 'sent' && sameMember(member, event.member),
  );
  // Only the first forward of a story is kept, so it says nothing about later answers.
  const isFirst =
    find(story, ({ kind, member }) => kind === 'answered' && sameMember(member, event.member)) === undefined;
  const sent = own.findLast(({ message }) => message === 'accept' || (message === 'forward' && isFirst && count === 1));
  for (const arrival of takeArrivals(thread, event, count, sent?.atMs ?? Infinity)) {
    story.steps.add(arrival.event);
    if (arrival.story !== undefined) arrival.story.movedTo = story;
  }
}

/** Takes `count` proposals that came by `byMs` of the proposer's clock: the one that the answer names, or the oldest. */
function takeArrivals({ arrivals }: Thread, { log, proposal }: Traced, count: number, byMs: number): Arrival[] {
  const id = proposal === undefined ? undefined : formatProposalId(proposal);
  const ofLog = arrivals.get(log) ?? [];
  const taken: Arrival[] = [];
  let wanted = count;
  for (const arrival of ofLog) {
    const { proposal: its, atMs } = arrival.event;
    if (wanted === 0) break;
    if (its !== undefined && id !== undefined ? formatProposalId(its) !== id : atMs > byMs) continue;
    const some = Math.min(wanted, arrival.left);
    arrival.left -= some;
    wanted -= some;
    taken.push(arrival);
  }
  const rest = ofLog.filter(({ left }) => left > 0);
  if (rest.length > 0) arrivals.set(log, rest);
  else arrivals.delete(log);
  return taken;
}

function roundKey({ log, ballot }: Traced): string {
  return `${ballot === undefined ? '' : formatBallot(ballot)} ${log}`;
}

/** The same for a forward and its answer. The number is that of the proposer that forwards. */
function forwardKey({ kind, message, peer, number }: Traced): string {
  const isOwn = (kind === 'sent') === (message === 'forward');
  return `${isOwn ? '' : String(peer?.id)} ${number}`;
}
