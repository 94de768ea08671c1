/**
 * The learner: counts votes until a quorum of distinct acceptors has voted for a slot at one ballot (R9), and passes on the chosen values
 * in slot order, without gaps (R11). Missing votes are fetched from acceptors or other learners. Acceptors then also say at which ballot the
 * proposer has counted a quorum, and one vote at that ballot will do. If that cannot decide a slot, the learner asks a proposer to complete it.
 */
import { assert, assertNever, InvariantError } from '../base/assert.ts';
import { Batch } from '../base/batch.ts';
import { LIMITS } from '../base/limits.ts';
import { formatBallot, isFast, sameBallot, type Ballot } from './ballot.ts';
import { FetchWindow } from './fetches.ts';
import { requestDelayMs, requestsFor, shortenRequestDelay } from './gap.ts';
import { identityOfOne } from './identity.ts';
import { logOf, type LearnerEffect, type LearnerEvent } from './learner-events.ts';
import { newLog, waitsFor, type LearnerLog, type LearnerLogStatus } from './learner-log.ts';
import { LEARNER_DEFAULTS, type LearnerOptions } from './learner-options.ts';
import type { ChosenAt, Fetched, ToLearner, Votes } from './messages.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import type { Machine, Moment } from '../base/step.ts';
import { assertOneChosen, bytesOf, differ, everybody, isChosen, type Tally } from './tally.ts';

/** What a range of tallies counts for without its value. It takes less, but of the heap, which is scarcer than the memory of values. */
const TALLY_BYTES = 1024;
/** R14: a tick looks at so many logs that are behind. */
const LOGS_PER_TICK_MAX = 2_000;

export class Learner implements Machine<LearnerEvent, LearnerEffect> {
  #quorum: QuorumSystem;
  readonly #options: LearnerOptions;
  readonly #logs = new Map<string, LearnerLog>();
  /** Logs with missing slots below their head. */
  readonly #behind = new Set<LearnerLog>();
  /** Every log that goes on and is not applied to its end, and those that were touched since `unsettled` last looked. Most logs are idle. */
  readonly #touched = new Set<LearnerLog>();
  /** Those of `#behind` that a reader waits for. They ask first. */
  readonly #wanted = new Set<LearnerLog>();
  #fetches: FetchWindow;
  /** The memory of the tallies of all logs. */
  #tallyBytes = 0;
  #out: LearnerEffect[] = [];
  #now = 0;
  /** The acceptor that is asked for values. Rotates if that does not help. */
  #source: number;

  constructor(quorum: QuorumSystem, source: number, options: Partial<LearnerOptions> = {}) {
    this.#quorum = quorum;
    this.#source = source % quorum.size;
    this.#options = { ...LEARNER_DEFAULTS, ...options };
    this.#fetches = new FetchWindow(this.#options.answerMs);
  }

  /** Continues a log whose slots below `next` are applied. Only before the first step. */
  restore(log: string, next: number): void {
    const state = this.#log(log);
    state.next = next;
    state.applied = next;
  }

  step(event: LearnerEvent, moment: Moment): LearnerEffect[] {
    this.#out = [];
    this.#now = moment.now;
    const name = logOf(event);
    // Also for a log that has stopped since it asked.
    if (event.kind === 'acceptor' && event.message.kind === 'fetched')
      this.#fetches.onAnswer(event.message.log, event.from);
    const isForStopped = event.kind === 'replaced' || event.kind === 'ended';
    if (name !== undefined && !isForStopped && this.#logs.get(name)?.isStopped === true) {
      if (event.kind === 'acceptor') this.#noteForStopped(event.message);
      return this.#out;
    }
    try {
      this.#handle(event);
    } catch (error) {
      // Some member broke a rule in this log. Other logs are not affected.
      if (!(error instanceof InvariantError) || name === undefined) throw error;
      this.#out.push({ kind: 'stopped', log: name, slot: this.#log(name).next, why: error.message });
      this.#stop(name);
    }
    const log = name === undefined ? undefined : this.#logs.get(name);
    if (log !== undefined) this.#measure(log);
    return this.#out;
  }

  /** R14: forgetting votes is safe. Acceptors keep them, and they are fetched again. */
  #measure(log: LearnerLog): void {
    const memory = log.bytes + TALLY_BYTES * log.tallies.size;
    const hasGrown = memory > log.memory;
    this.#tallyBytes += memory - log.memory;
    log.memory = memory;
    // One log alone keeps its votes, so that a value of any size can be learned.
    if (hasGrown && this.#tallyBytes - memory > 2 * this.#options.heldBytes) this.#forgetVotes(log);
  }

  #forget(name: string): void {
    const log = this.#logs.get(name);
    if (log === undefined) return;
    this.#logs.delete(name);
    this.#forgetVotes(log);
    this.#behind.delete(log);
    this.#touched.delete(log);
    this.#fetches.onEnded(name);
  }

  #stop(name: string): void {
    const log = this.#log(name);
    log.isStopped = true;
    this.#forgetVotes(log);
    this.#behind.delete(log);
  }

  /** A stopped log counts no votes and asks for nothing. But acceptors do not say again how far it reaches when it goes on. */
  #noteForStopped(message: ToLearner): void {
    this.#behind.delete(this.#updateExtent(message));
  }

  #forgetVotes(log: LearnerLog): void {
    this.#tallyBytes -= log.memory;
    log.bytes = log.memory = 0;
    log.tallies.clear();
  }

  #handle(event: LearnerEvent): void {
    switch (event.kind) {
      case 'acceptor':
        return this.#onAcceptor(event.from, event.message);
      case 'acceptor-down':
        this.#fetches.onDown(event.acceptor);
        if (event.acceptor === this.#source) this.#source = (this.#source + 1) % this.#quorum.size;
        return;
      case 'configured':
        return this.#onConfigured(event.quorum, event.source);
      case 'chosen':
        return this.#onChosen(event.log, event.first, event.batch, event.ballot);
      case 'known':
        return this.#raiseHead(this.#log(event.log), event.next - 1);
      case 'applied':
        return this.#onApplied(event.log, event.next);
      case 'replaced':
        return this.#onReplaced(event.log, event.next);
      case 'wanted': {
        const log = this.#log(event.log);
        this.#raiseHead(log, event.slot);
        if (log.next > event.slot || this.#now - log.progressAt < this.#options.gapMs) return;
        // A reader waits: the interval between requests becomes short again. The source that was asked last still gets its time to reply.
        shortenRequestDelay(log);
        return void this.#wanted.add(log);
      }
      case 'stopped':
        return this.#stop(event.log);
      case 'ended':
        return this.#forget(event.log);
      case 'tick':
        return this.#onTick(new Set(event.full));
      default:
        return assertNever(event);
    }
  }

  /** R17: votes count in their own configuration only. The new acceptors say how far the logs reach. */
  #onConfigured(quorum: QuorumSystem, source: number): void {
    for (const log of this.#logs.values()) {
      if (!log.isStopped && !this.#touched.has(log)) continue;
      log.tallies.clear();
      log.bytes = 0;
      log.memory = 0;
      log.head = log.next - 1;
    }
    [this.#quorum, this.#source, this.#fetches] = [quorum, source, new FetchWindow(this.#options.answerMs)];
    this.#tallyBytes = 0;
    this.#behind.clear();
  }

  #log(name: string): LearnerLog {
    let log = this.#logs.get(name);
    if (log === undefined) {
      log = newLog(name, this.#now);
      this.#logs.set(name, log);
    }
    this.#touched.add(log);
    return log;
  }

  // ── counting ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onAcceptor(from: number, message: ToLearner): void {
    this.#fetches.onReceived(from, message.kind === 'votes' ? message.batch : undefined, this.#now);
    // A log that has only promises has nothing to learn.
    if (lastSlotOf(message) < 0 && !this.#logs.has(message.log)) return;
    const log = this.#updateExtent(message);
    switch (message.kind) {
      case 'votes':
        return this.#onVotes(log, from, message);
      case 'head':
        return;
      case 'fetched':
        return this.#onFetched(log, message);
      default:
        return assertNever(message);
    }
  }

  #onVotes(log: LearnerLog, acceptor: number, votes: Votes): void {
    const end = votes.first + votes.count;
    const from = Math.max(votes.first, log.next);
    const limit = log.applied + this.#options.windowSlots;
    // Votes beyond the limits stay at the acceptors, and are fetched when their turn comes (R14).
    const isFull = log.bytes > this.#options.windowBytes || this.#tallyBytes > this.#options.heldBytes;
    if (from >= end || end > limit || (isFull && from > log.next)) return;
    if (!isFast(votes.ballot)) this.#count(log, acceptor, votes, undefined, from, end);
    else if (votes.count === 1) {
      const identity = votes.batch === undefined ? votes.identity : identityOfOne(votes.batch);
      // A vote that does not identify its value does not count.
      if (identity === undefined) return;
      this.#count(log, acceptor, votes, identity, from, end);
    }
    if (from === log.next) this.#deliver(log);
  }

  #count(
    log: LearnerLog,
    acceptor: number,
    votes: Votes,
    identity: string | undefined,
    from: number,
    to: number,
  ): void {
    const bit = 1 << acceptor;
    const cut = votes.batch?.cutter(from - votes.first);
    log.tallies.update(from, to, (old, a, b) => {
      const batch = cut?.(b - a);
      const tallies = old ?? [];
      const mine = tallies.find((t) => sameBallot(t.ballot, votes.ballot) && t.identity === identity);
      if (mine?.batch === undefined && batch !== undefined) log.bytes += batch.bytes.length;
      // A set of acceptors, so that a repeated vote counts once (R9).
      const next: Tally = {
        ballot: votes.ballot,
        identity,
        voters: (mine?.voters ?? 0) | bit,
        batch: mine?.batch ?? batch?.detached(),
        isVouchedFor: mine?.isVouchedFor,
      };
      if (mine?.batch !== undefined && batch !== undefined)
        assert(
          mine.batch.equals(batch),
          'R9',
          () => `${log.name}: two values at ${formatBallot(votes.ballot)} in slots ${a} to ${b - 1}`,
        );
      const merged = tallies.filter((t) => t !== mine);
      merged.push(next);
      assertOneChosen(merged, this.#quorum, log.name, a, b);
      return merged;
    });
  }

  /** R9: only votes at that very ballot are for the chosen values. An acceptor outside the quorum may have an older one. */
  #onChosenAt(log: LearnerLog, { ballot, from, to }: ChosenAt): void {
    const matches = (tally: Tally): boolean => sameBallot(tally.ballot, ballot) && tally.identity === undefined;
    for (const range of log.tallies.within(from, to))
      log.tallies.update(range.from, range.to, (tallies = [], a, b) => {
        const vouched = tallies.map((tally) => (matches(tally) ? { ...tally, isVouchedFor: true } : tally));
        assertOneChosen(vouched, this.#quorum, log.name, a, b);
        return vouched;
      });
    this.#deliver(log);
  }

  #onChosen(name: string, first: number, batch: Batch, ballot: Ballot): void {
    const log = this.#log(name);
    const end = first + batch.count;
    this.#raiseHead(log, end - 1);
    const from = Math.max(first, log.next);
    if (from >= end || from > log.applied + this.#options.windowSlots) return;
    const part = batch.slice(from - first, Math.min(end, from + LIMITS.slotsAheadMax) - first);
    // Tallies at fast ballots cover one slot each.
    const pieces = isFast(ballot) ? part.values().map((value) => Batch.of([value])) : [part];
    for (const [i, piece] of pieces.entries()) this.#takeChosen(log, from + i, piece, ballot);
    this.#deliver(log);
  }

  /** Values that another learner has as chosen take the place of the votes in their slots. */
  #takeChosen(log: LearnerLog, from: number, batch: Batch, ballot: Ballot): void {
    const cut = batch.cutter(0);
    log.tallies.update(from, from + batch.count, (old = [], a, b) => {
      const part = cut(b - a).detached();
      const identity = isFast(ballot) ? identityOfOne(part) : undefined;
      // A chosen value stays chosen, so it needs no more votes.
      const taken: Tally = { ballot, identity, voters: everybody(this.#quorum), batch: part };
      const rival = old.find((t) => isChosen(t, this.#quorum));
      assert(
        rival === undefined || !differ(rival, taken),
        'R9',
        () => `${log.name}: another learner has another value in slots ${a} to ${b - 1}`,
      );
      log.bytes += part.bytes.length - bytesOf(old);
      return [taken];
    });
  }

  /** Passes on the chosen values that continue the log. */
  #deliver(log: LearnerLog): void {
    const from = log.next;
    for (let range = log.tallies.rangeAt(from); range !== undefined; range = log.tallies.rangeAt(log.next)) {
      const chosen = range.value.find((t) => t.batch !== undefined && isChosen(t, this.#quorum));
      if (chosen?.batch === undefined) break;
      this.#out.push({ kind: 'chosen', log: log.name, first: range.from, batch: chosen.batch, ballot: chosen.ballot });
      this.#out.push({
        kind: 'note',
        note: { kind: 'learned', log: log.name, first: range.from, count: chosen.batch.count, ballot: chosen.ballot },
      });
      log.bytes -= bytesOf(range.value);
      log.next = range.to;
    }
    if (log.next === from) return;
    log.tallies.dropBelow(log.next);
    log.progressAt = this.#now;
    log.step = 0;
    if (log.next > log.head) this.#behind.delete(log);
  }

  /** Notes how far an acceptor says that a log reaches, and where it begins. */
  #updateExtent(message: ToLearner): LearnerLog {
    const log = this.#log(message.log);
    if (message.kind !== 'votes') log.floor = Math.max(log.floor, message.floor);
    this.#raiseHead(log, lastSlotOf(message));
    return log;
  }

  /** The slots up to this one are asked for if they do not come. */
  #raiseHead(log: LearnerLog, head: number): void {
    log.head = Math.max(log.head, head);
    if (log.head < log.next || this.#behind.has(log)) return;
    this.#behind.add(log);
    log.progressAt = this.#now;
    log.step = 0;
  }

  #onApplied(name: string, next: number): void {
    const log = this.#log(name);
    const { applied: first } = log;
    if (next > first)
      this.#out.push({ kind: 'note', note: { kind: 'applied', log: name, first, count: next - first } });
    log.applied = Math.max(log.applied, next);
    if (next > log.next) {
      // Copied from another learner.
      log.next = next;
      log.tallies.dropBelow(next);
      log.bytes = 0;
      for (const range of log.tallies) log.bytes += bytesOf(range.value);
      log.progressAt = this.#now;
      this.#deliver(log);
    }
    if (log.next > log.head) this.#behind.delete(log);
    // Slots that were beyond the window can be fetched now.
    else if (log.tallies.size === 0 && log.applied === log.next)
      log.progressAt = Math.min(log.progressAt, this.#now - this.#options.gapMs);
  }

  /** A copy took the place of the log. It may end below what was learned before, which is learned again then. */
  #onReplaced(name: string, next: number): void {
    const log = this.#log(name);
    log.isStopped = false;
    log.next = Math.min(log.next, next);
    log.applied = Math.min(log.applied, next);
    this.#onApplied(name, next);
    this.#raiseHead(log, log.head);
  }

  // ── gaps ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  #onFetched(log: LearnerLog, fetched: Fetched): void {
    for (const chosen of fetched.chosen ?? []) this.#onChosenAt(log, chosen);
    // The next slot is still being voted on. A request now would be in vain, and the one after it would have to wait longer.
    if (fetched.watermark <= log.next && log.tallies.rangeAt(log.next) !== undefined) return;
    // The whole reply was useful and more slots are missing: request the next part immediately, but only once.
    const isDone = log.next >= fetched.until && log.next > log.askedFrom && fetched.from === log.askedFrom;
    if (isDone && log.next <= log.head && log.next - log.applied < this.#options.windowSlots / 2) this.#ask(log);
  }

  #onTick(full: ReadonlySet<string>): void {
    this.#fetches.onTick(this.#now);
    let left = this.#options.catchUpLogs;
    for (const log of this.#wanted) {
      if (left === 0 || !this.#fetches.hasCapacity(true, this.#now)) return;
      if (this.#behind.has(log)) {
        if (!this.#askIfDue(log, full)) continue;
        left--;
      }
      this.#wanted.delete(log);
    }
    let toLookAt = Math.min(this.#behind.size, LOGS_PER_TICK_MAX);
    for (const log of this.#behind) {
      if (toLookAt-- === 0 || left === 0 || !this.#fetches.hasCapacity(false, this.#now)) return;
      // Round robin, so that logs that no member can help do not keep others from asking.
      this.#behind.delete(log);
      if (log.next > log.head) continue;
      this.#behind.add(log);
      if (this.#askIfDue(log, full)) left--;
    }
  }

  #askIfDue(log: LearnerLog, full: ReadonlySet<string>): boolean {
    // Chosen slots that are not applied yet come first: more requests would only fill the queue.
    if (log.applied < log.next && log.next - log.applied >= this.#options.windowSlots / 2) return false;
    if (log.next > log.head || full.has(log.name) || this.#fetches.isAwaited(log.name, this.#now)) return false;
    if (this.#now - log.progressAt < requestDelayMs(log, this.#options)) return false;
    this.#ask(log);
    return true;
  }

  #ask(log: LearnerLog): void {
    const to = Math.min(log.head + 1, log.next + this.#options.fetchSlots);
    const { effects, source, askedForValues } = requestsFor(log, to, this.#quorum, this.#source);
    this.#out.push(...effects);
    this.#source = source;
    log.progressAt = this.#now;
    log.step++;
    if (askedForValues === 0) return;
    log.askedFrom = log.next;
    this.#fetches.onAsked(log.name, askedForValues, this.#now);
  }

  // ── for people ───────────────────────────────────────────────────────────────────────────────────────────────────────

  /** The progress of each log, and how far it is known to reach. Without stopped logs. */
  *status(names = this.names()): IterableIterator<LearnerLogStatus> {
    for (const name of names) {
      const log = this.#logs.get(name);
      if (log?.isStopped === false)
        yield { log: name, next: log.next, applied: log.applied, head: log.head, floor: log.floor };
    }
  }

  /** The same for the logs that have slots which are not applied. Idle and stopped logs cost no time. */
  unsettled(): IterableIterator<LearnerLogStatus> {
    for (const log of this.#touched)
      if (log.isStopped || log.applied >= Math.max(log.head + 1, log.next, log.floor)) this.#touched.delete(log);
    return this.status(Array.from(this.#touched, ({ name }) => name));
  }

  /** The logs of which acceptors have dropped slots that are not applied. Much faster than a search in `unsettled`. */
  belowFloor(): IterableIterator<LearnerLogStatus> {
    const names: string[] = [];
    for (const { name, applied, floor } of this.#touched) if (applied < floor) names.push(name);
    return this.status(names);
  }

  /** Every log that has begun, stopped ones too. */
  names(): Iterable<string> {
    return this.#logs.keys();
  }

  /** One above the last slot that is known to have a vote or to be chosen. */
  seen(log: string): number {
    return (this.#logs.get(log)?.head ?? -1) + 1;
  }

  /** The greatest floor that an acceptor has named. */
  floor(log: string): number {
    return this.#logs.get(log)?.floor ?? 0;
  }

  /** What a log waits for: `slot 17 has votes of 1 acceptor at 3.1…, quorum is any 2 of 3`. Empty if it waits for nothing. */
  waitsFor(name: string): string {
    return waitsFor(this.#logs.get(name), this.#quorum);
  }

  get behind(): number {
    return this.#behind.size;
  }
}

/** The last slot that a message says to have a vote or to be chosen; −1 for none. */
function lastSlotOf(message: ToLearner): number {
  return message.kind === 'votes'
    ? message.first + message.count - 1
    : Math.max(message.highest, message.watermark - 1);
}
