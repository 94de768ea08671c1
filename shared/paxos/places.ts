/**
 * The places that acceptors have for the fetches of one learner (R14). An acceptor ignores requests beyond them. If thousands of logs that are
 * behind kept them all taken, a log that somebody waits for would get none.
 */
import type { QuorumSystem } from './quorum/quorum.ts';

/** How many fetches of one learner may be in progress at an acceptor. More are ignored, and the learner asks again. */
export const FETCHES_MAX = 64;
/** The rest is for logs that somebody waits for, and for requests that only bring a floor. */
const USUAL_FETCHES_MAX = 48;
/** An acceptor may drop a request or its answer. One that has taken so long counts as lost. Milliseconds. */
export const ANSWER_MS = 4_000;

export class Places {
  /** By the position of an acceptor: the logs that it has not answered for, and when it was asked, the oldest first. */
  readonly #taken: Map<string, number>[];
  readonly #quorum: QuorumSystem;
  /** The acceptors that have given no answer since a request to them was lost, as bits. */
  #silent = 0;

  constructor(quorum: QuorumSystem) {
    this.#quorum = quorum;
    this.#taken = Array.from({ length: quorum.size }, () => new Map<string, number>());
  }

  /** Whether a quorum has a place. Also true while no quorum answers: the requests then lead to other learners, and must go on. */
  isFree(heard: number): boolean {
    const answering = heard & ~this.#silent;
    let free = answering;
    for (const [acceptor, { size }] of this.#taken.entries()) if (size >= USUAL_FETCHES_MAX) free &= ~(1 << acceptor);
    return this.#quorum.isPhase2(free) || !this.#quorum.isPhase2(answering);
  }

  /** The acceptors that are `heard` were asked for a log. One whose places are all taken will not answer, so nothing waits for that. */
  take(log: string, heard: number, now: number): void {
    for (const [acceptor, logs] of this.#taken.entries())
      if ((heard & (1 << acceptor)) !== 0 && logs.size < FETCHES_MAX && !logs.has(log)) logs.set(log, now);
  }

  onAnswer(log: string, acceptor: number): void {
    this.#taken[acceptor]?.delete(log);
    this.#silent &= ~(1 << acceptor);
  }

  onDown(acceptor: number): void {
    this.#taken[acceptor]?.clear();
    this.#silent &= ~(1 << acceptor);
  }

  /** Answers for a log that was ended do not reach the machine. */
  onEnded(log: string): void {
    for (const logs of this.#taken) logs.delete(log);
  }

  onTick(now: number): void {
    for (const [acceptor, logs] of this.#taken.entries())
      for (const [log, at] of logs) {
        if (now - at < ANSWER_MS) break;
        logs.delete(log);
        this.#silent |= 1 << acceptor;
      }
  }
}
