/**
 * Logs that one acceptor names, while a phase-1 quorum of the others says that it has no slot of them. Nothing is chosen there. Either a
 * proposer has died after one vote, or the log is made up, and to finish it would create it at all acceptors. Nobody can tell which, so
 * only a few are finished (R14). If the others are forgotten, any further vote makes them known again.
 */
import type { LearnerLog } from './learner-log.ts';
import type { QuorumSystem } from './quorum/quorum.ts';

/** So many requests go to a quorum that has not answered, before a proposer is asked: an acceptor may hang. */
const UNANSWERED_STEPS = 4;

interface Hearing {
  readonly quorum: QuorumSystem;
  /** The acceptors that are heard, as bits. */
  readonly heard: number;
}

export class DeniedLogs {
  readonly max: number;
  /** How many more are kept. Never given back: a liar could have any number finished, one after the other. */
  #left: number;
  readonly #excess = new Set<LearnerLog>();
  readonly #hearing: () => Hearing;

  constructor(max: number, hearing: () => Hearing) {
    this.#hearing = hearing;
    this.max = max;
    this.#left = max;
  }

  /** Call before each request for the log. False if no proposer is to be asked to finish it now. */
  mayFinish(log: LearnerLog): boolean {
    const hearing = this.#hearing();
    // At the first request, the other votes may be on their way.
    if (!isLone(log) || log.step === 0) return true;
    if (!isDenied(log, hearing))
      return log.step >= UNANSWERED_STEPS || !hearing.quorum.isPhase1(hearing.heard & ~(1 << log.named.acceptor));
    if (this.#left === 0) {
      this.#excess.add(log);
      return false;
    }
    this.#left--;
    log.isSpared = true;
    return true;
  }

  /** Whether the log may be forgotten. */
  isExcess(log: LearnerLog | undefined): boolean {
    return log !== undefined && this.#excess.has(log) && isDenied(log, this.#hearing());
  }

  /** All such logs, with the position of the acceptor that names each. */
  excess(): { log: string; floor: number; acceptor: number }[] {
    const hearing = this.#hearing();
    for (const log of this.#excess) if (!isDenied(log, hearing)) this.#excess.delete(log);
    return Array.from(this.#excess, ({ name, floor, named }) => ({ log: name, floor, acceptor: named.acceptor }));
  }

  onForgotten(log: LearnerLog): void {
    this.#excess.delete(log);
  }
}

function isLone({ next, named, isSpared, isStopped }: LearnerLog): boolean {
  return next === 0 && named.greatest >= 0 && named.confirmed < 0 && !isSpared && !isStopped;
}

function isDenied(log: LearnerLog, { quorum, heard }: Hearing): boolean {
  return isLone(log) && quorum.isPhase1(log.named.deniers & heard);
}
