/**
 * The learner: counts votes until a quorum of distinct acceptors has voted for a slot at one ballot (R9), and emits the
 * chosen values in slot order, without gaps (R11).
 *
 * Missing votes are fetched from acceptors or other learners. An acceptor's reply also reports the ballots at which a
 * proposer has counted a quorum; a single vote at such a ballot is enough. If a slot still cannot be decided, the
 * learner asks a proposer to finish it.
 */
import { assert, assertNever, InvariantError } from '#shared/base/assert.ts';
import { Batch } from '#shared/base/batch.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { formatBallot, isFast, sameBallot, type Ballot } from './ballot.ts';
import { FetchWindow } from './fetches.ts';
import { requestDelayMs, requestsFor, shortenRequestDelay } from './gap.ts';
import { identityOfOne } from './identity.ts';
import { logOf, type LearnerEffect, type LearnerEvent } from './learner-events.ts';
import { newLog, waitsFor, type LearnerLog, type LearnerLogStatus } from './learner-log.ts';
import { LEARNER_DEFAULTS, type LearnerOptions } from './learner-options.ts';
import type { ChosenAt, Fetched, ToLearner, Votes } from './messages.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import type { Machine, Moment } from '#shared/base/step.ts';
import { assertOneChosen, bytesOf, differ, everybody, isChosen, type Tally } from './tally.ts';

/**
 * The memory charged for one range of tallies, excluding values. It is more than the real size, because tallies are on
 * the JavaScript heap, which is scarcer than the buffer memory of values.
 */
const TALLY_BYTES = 1024;
/** R14: maximum number of lagging logs that one tick examines. */
const LOGS_PER_TICK_MAX = 2_000;

export class Learner implements Machine<LearnerEvent, LearnerEffect> {
  #quorum: QuorumSystem;
  readonly #options: LearnerOptions;
  readonly #logs = new Map<string, LearnerLog>();
  /** Logs with missing slots below their head. */
  readonly #behind = new Set<LearnerLog>();
  /**
   * All running logs with unapplied slots, plus those that were used since the last call of `unsettled`. It avoids
   * scanning all logs, most of which are idle.
   */
  readonly #touched = new Set<LearnerLog>();
  /** The lagging logs that a reader waits for. Their requests are sent first. */
  readonly #wanted = new Set<LearnerLog>();
  #fetches: FetchWindow;
  /** The memory of the tallies of all logs. */
  #tallyBytes = 0;
  #out: LearnerEffect[] = [];
  #now = 0;
  /** The position of the acceptor that is asked for values. It rotates if requests bring no progress. */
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
    // Free the log's place in the fetch window, even if the log has stopped since it sent the request.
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

  /**
   * Updates the memory count, and drops the log's votes if the total is too high (R14). That is safe, because they can
   * be fetched from the acceptors again.
   */
  #measure(log: LearnerLog): void {
    const memory = log.bytes + TALLY_BYTES * log.tallies.size;
    const hasGrown = memory > log.memory;
    this.#tallyBytes += memory - log.memory;
    log.memory = memory;
    // Compare only the other logs' memory with the limit, so that a log can always learn a value of any size.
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

  /**
   * Tracks the extent of a stopped log, which counts no votes and requests nothing. Acceptors will not report the
   * extent again when the log resumes.
   */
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
        // A reader is waiting, so shorten the delay between requests. The source that was asked last still gets its
        // time to reply.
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

  /**
   * R17: switches to a new configuration. Votes count only in their own configuration, so all tallies are dropped. The
   * new acceptors report the extent of each log.
   */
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
    // R14: ignore votes beyond the memory limits. The acceptors keep them, and they are fetched later.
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
      // R9: `voters` is a bit mask of acceptors, so a repeated vote counts once.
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

  /**
   * Marks slots as chosen because a proposer has counted a quorum. R9: this applies only to votes at exactly that
   * ballot, since an acceptor outside the quorum may have an older vote for another value.
   */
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
    // A tally at a fast ballot covers a single slot, so split the batch.
    const pieces = isFast(ballot) ? part.values().map((value) => Batch.of([value])) : [part];
    for (const [i, piece] of pieces.entries()) this.#takeChosen(log, from + i, piece, ballot);
    this.#deliver(log);
  }

  /** Replaces the tallies of these slots with values that another learner reports as chosen. */
  #takeChosen(log: LearnerLog, from: number, batch: Batch, ballot: Ballot): void {
    const cut = batch.cutter(0);
    log.tallies.update(from, from + batch.count, (old = [], a, b) => {
      const part = cut(b - a).detached();
      const identity = isFast(ballot) ? identityOfOne(part) : undefined;
      // Record all acceptors as voters, so that the value counts as chosen without any further vote.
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

  /** Emits the chosen values from `log.next` on, up to the first slot that is undecided or lacks its value. */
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

  /** Updates a log's head and floor from an acceptor's message, and returns the log. */
  #updateExtent(message: ToLearner): LearnerLog {
    const log = this.#log(message.log);
    if (message.kind !== 'votes') log.floor = Math.max(log.floor, message.floor);
    this.#raiseHead(log, lastSlotOf(message));
    return log;
  }

  /** Records that the log reaches at least slot `head`. Slots up to it are requested if their votes do not arrive. */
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
      // The replica is ahead of the counted votes, because it copied these slots from another learner.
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

  /**
   * Handles a log that was replaced by a copy. If the copy ends below the slots already learned, those are learned
   * again.
   */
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
    // The next slot is still being voted on. Another request now would bring nothing, and would lengthen the delay
    // before the next one.
    if (fetched.watermark <= log.next && log.tallies.rangeAt(log.next) !== undefined) return;
    // If the reply filled its whole range and more slots are missing, request the next part at once. Comparing with
    // `askedFrom` keeps the replies of several acceptors from each causing a request.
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
      // Move the log to the end of the set, so that logs that never make progress do not starve the others.
      this.#behind.delete(log);
      if (log.next > log.head) continue;
      this.#behind.add(log);
      if (this.#askIfDue(log, full)) left--;
    }
  }

  #askIfDue(log: LearnerLog, full: ReadonlySet<string>): boolean {
    // Request nothing while many chosen slots wait to be applied: more values would only lengthen that queue.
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

  // ── status ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Yields the progress and the known extent of each log, except stopped logs. */
  *status(names = this.names()): IterableIterator<LearnerLogStatus> {
    for (const name of names) {
      const log = this.#logs.get(name);
      if (log?.isStopped === false)
        yield { log: name, next: log.next, applied: log.applied, head: log.head, floor: log.floor };
    }
  }

  /** Like `status`, but only for logs with unapplied slots. It does not scan idle or stopped logs. */
  unsettled(): IterableIterator<LearnerLogStatus> {
    for (const log of this.#touched)
      if (log.isStopped || log.applied >= Math.max(log.head + 1, log.next, log.floor)) this.#touched.delete(log);
    return this.status(Array.from(this.#touched, ({ name }) => name));
  }

  /**
   * Yields the logs in which acceptors have trimmed slots that this learner has not applied. Much faster than filtering
   * `unsettled`.
   */
  belowFloor(): IterableIterator<LearnerLogStatus> {
    const names: string[] = [];
    for (const { name, applied, floor } of this.#touched) if (applied < floor) names.push(name);
    return this.status(names);
  }

  /** Returns the names of all known logs, including stopped ones. */
  names(): Iterable<string> {
    return this.#logs.keys();
  }

  /** One above the last slot that is known to have a vote or to be chosen. */
  seen(log: string): number {
    return (this.#logs.get(log)?.head ?? -1) + 1;
  }

  /** Returns the highest floor that an acceptor has reported for the log. */
  floor(log: string): number {
    return this.#logs.get(log)?.floor ?? 0;
  }

  /**
   * Describes, for operators, what the log's next slot is waiting for, such as more votes. Empty if it is not waiting.
   */
  waitsFor(name: string): string {
    return waitsFor(this.#logs.get(name), this.#quorum);
  }

  get behind(): number {
    return this.#behind.size;
  }
}

/** Returns the highest slot that the message shows to have a vote or to be chosen, or −1 if there is none. */
function lastSlotOf(message: ToLearner): number {
  return message.kind === 'votes'
    ? message.first + message.count - 1
    : Math.max(message.highest, message.watermark - 1);
}
