/** The state of each log at a learner, and whether one more has a place (R14). */
import { RangeMap } from '../base/range-map.ts';
import type { LearnerOptions } from './learner-options.ts';
import { LoneLogs } from './lone-logs.ts';
import type { Fetched, Head, ToLearner } from './messages.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import { isChosen, Named, standingOf, type Tally } from './tally.ts';

export interface LearnerLog {
  readonly name: string;
  /** All slots below have been passed on as chosen. */
  next: number;
  /** All slots below are applied. */
  applied: number;
  /** The tallies of every slot, by ballot. The batch of a tally covers exactly these slots. */
  readonly tallies: RangeMap<readonly Tally[]>;
  bytes: number;
  /** The greatest slot with a known vote, −1 for none. */
  head: number;
  /** The same without what other learners only claim to have. */
  ownHead: number;
  named: Named;
  floor: number;
  /** The time of the last progress or request. */
  progressAt: number;
  step: number;
  /** The first slot of the last request, so that replies from several acceptors cause only one request for the next part. */
  askedFrom: number;
  isStopped: boolean;
}

export interface LearnerLogStatus {
  readonly log: string;
  readonly next: number;
  readonly applied: number;
  readonly head: number;
  readonly floor: number;
}

type OnHead = (acceptor: number, head: Head, hasFloor: true) => void;

export class LearnerLogs extends Map<string, LearnerLog> {
  readonly #options: LearnerOptions;
  readonly #onHead: OnHead;
  #lone: LoneLogs;

  /** `onHead` gets the heads that have waited for a place, and must `open` their log. */
  constructor(options: LearnerOptions, onHead: OnHead) {
    super();
    this.#options = options;
    this.#onHead = onHead;
    this.#lone = new LoneLogs(options);
  }

  /** The log, which begins now if it is new. */
  open(name: string, now: number): LearnerLog {
    const known = this.get(name);
    if (known !== undefined) return known;
    const log = newLog(name, now);
    this.set(name, log);
    this.#passHeads(name);
    return log;
  }

  /** Forgets a log that was ended, and returns it. */
  end(name: string): LearnerLog | undefined {
    const log = this.get(name);
    this.delete(name);
    this.#lone.takeHeads(name);
    this.#passHeads(this.#lone.release(name));
    return log;
  }

  /** For a log that a reader wants. */
  hasPlace(name: string): boolean {
    return this.size < this.#options.logsMax || this.has(name);
  }

  /** Whether an acceptor's message is handled now. */
  admits(acceptor: number, message: ToLearner, hasFloor: boolean): boolean {
    return this.has(message.log) || this.#lone.admits(acceptor, message, hasFloor);
  }

  /** An acceptor says that the log reaches this slot. */
  onNamed({ name, named }: LearnerLog, acceptor: number, slot: number, quorum: QuorumSystem): void {
    const wasLone = named.confirmed < 0;
    named.by(acceptor, slot, quorum);
    if (wasLone && named.confirmed >= 0) this.#passHeads(this.#lone.release(name));
  }

  /** Slots of the log are applied, so it is real. If it was copied, a second acceptor might never name it. */
  onApplied(log: LearnerLog, next: number): void {
    const isFirst = log.applied === 0 && next > 0;
    log.applied = Math.max(log.applied, next);
    if (isFirst) this.#passHeads(this.#lone.release(log.name));
  }

  /** The greatest floor that an acceptor names, also in a head that waits. */
  floor(name: string): number {
    return this.get(name)?.floor ?? this.#lone.floor(name);
  }

  /** The logs whose heads wait for a place. */
  waiting(): string[] {
    return this.#lone.waiting();
  }

  /** The first waiting logs that have a floor. */
  waitingBelowFloor(): LearnerLogStatus[] {
    return Array.from(this.#lone.trimmed(), ([log, { highest, floor }]) => ({
      log,
      next: 0,
      applied: 0,
      head: highest,
      floor,
    }));
  }

  /** R17: the positions are those of other acceptors from now on. */
  onConfigured(): void {
    this.#lone = new LoneLogs(this.#options);
  }

  #passHeads(name: string | undefined): void {
    if (name !== undefined)
      for (const [acceptor, head] of this.#lone.takeHeads(name)) this.#onHead(acceptor, head, true);
  }
}

function newLog(name: string, now: number): LearnerLog {
  return {
    name,
    next: 0,
    applied: 0,
    tallies: new RangeMap<readonly Tally[]>((tallies, from, to) =>
      tallies.map((t) => ({ ...t, batch: t.batch?.slice(from, to) })),
    ),
    bytes: 0,
    head: -1,
    ownHead: -1,
    named: new Named(),
    floor: 0,
    progressAt: now,
    step: 0,
    askedFrom: -1,
    isStopped: false,
  };
}

/** The interval between requests grows while a log makes no progress. Milliseconds. */
export function patienceOf({ step }: LearnerLog, { gapMs, retryMs }: LearnerOptions): number {
  return step === 0 ? gapMs : retryMs * 2 ** Math.min(6, Math.floor((step - 1) / 4));
}

/** The next slot is chosen, but its value has not arrived: the acceptors that voted for it have the value. */
export function chosenWithoutValue(log: LearnerLog, quorum: QuorumSystem): Tally | undefined {
  return log.tallies.rangeAt(log.next)?.value.find((t) => t.batch === undefined && isChosen(t, quorum));
}

/** For people; empty if it waits for nothing. */
export function waitsFor(log: LearnerLog | undefined, quorum: QuorumSystem): string {
  if (log === undefined) return '';
  if (log.isStopped || log.next > log.head) return '';
  const slot = `slot ${String(log.next)}`;
  if (log.next < log.floor) return `${slot} is below the floor ${String(log.floor)}: another learner must give it`;
  const tallies = log.tallies.rangeAt(log.next)?.value ?? [];
  return `${slot} ${standingOf(tallies, quorum)}`;
}

/** Takes over the floor that an acceptor names, if it `hasFloor`. Returns the last slot that it names. */
export function readHead(log: LearnerLog, acceptor: number, head: Head | Fetched, hasFloor: boolean): number {
  const last = Math.max(head.highest, head.watermark - 1);
  // No sound acceptor drops slots that it does not name. Nobody would be asked for those, and the learner would lack them for ever.
  if (hasFloor) log.floor = log.named.floor(acceptor, Math.min(head.floor, last + 1));
  return last;
}
