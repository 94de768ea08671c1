/**
 * Finds the end of a log by a quorum read (R13), like Raft's ReadIndex. It asks a phase-1 quorum of acceptors for their
 * "tip", the greatest slot with a vote. Every proposal that was acknowledged earlier is at or below the greatest tip.
 *
 * A read may use only a question that was sent after the read arrived. One question per log is in flight, and reads
 * that arrive meanwhile share the next one. A question is repeated until a quorum has replied, and replies to any
 * repetition count.
 *
 * A question first goes only to the quorum that answered the last one. If those are slow, the other acceptors are asked
 * too.
 */
import { LOCAL_READ_ADVICE, SynodError } from '#shared/base/errors.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { ENDED_TIP } from '#shared/paxos/messages.ts';
import type { Tip, TipQuestion } from '#shared/paxos/messages.ts';
import type { Clock } from '#shared/base/clock.ts';

/**
 * Milliseconds between repetitions of a question. An acceptor drops a reply that does not fit into its queue, and a
 * reader's timeout may be days.
 */
const REPEAT_MS = 1_000;
/** How long the last quorum has for its replies before all acceptors are asked. Milliseconds. */
const QUORUM_MS = 5;
/** A bit set that contains every acceptor. */
const ALL = ~0;

interface Reader {
  readonly resolve: (tip: number) => void;
}

interface Question {
  readonly id: number;
  /** A bit set, by position, of the acceptors that have replied. */
  answered: number;
  tip: number;
  readonly readers: Set<Reader>;
}

interface LogQuestions {
  readonly log: string;
  asked: Question | undefined;
  gathering: Set<Reader>;
  stopRepeating?: () => void;
}

export interface ReadIndexOptions {
  readonly quorum: QuorumSystem;
  readonly clock: Clock;
  /** Sends a question to the acceptor at this position, or drops it if that acceptor cannot be reached. */
  readonly send: (acceptor: number, question: TipQuestion) => void;
  /** Number of connected acceptors, for errors. */
  readonly connected: () => number;
}

export class ReadIndex {
  #options: ReadIndexOptions;
  readonly #logs = new Map<string, LogQuestions>();
  #lastId = 0;
  /** A bit set of the acceptors that answered the last question; 0 before the first. */
  #lastQuorum = 0;

  constructor(options: ReadIndexOptions) {
    this.#options = options;
  }

  /** The number of questions in flight. */
  get asked(): number {
    return this.#logs.size;
  }

  /**
   * Resolves with the greatest slot that may be chosen by now: −1 for none, or `ENDED_TIP` if the log was ended.
   * Rejects with UNAVAILABLE if no quorum replies within `ms`.
   */
  ask(log: string, ms: number): Promise<number> {
    return new Promise((resolve, reject) => {
      let state = this.#logs.get(log);
      if (state === undefined) {
        state = { log, asked: undefined, gathering: new Set() };
        this.#logs.set(log, state);
      }
      const of = state;
      const cancel = this.#options.clock.after(ms, () => {
        reject(this.#noQuorum(of, ms));
        this.#leave(of, reader);
      });
      const reader: Reader = {
        resolve: (tip) => {
          cancel();
          resolve(tip);
        },
      };
      // R13: wait for the next question. The one in flight was sent before this read arrived, and could miss a write
      // that completed in between.
      of.gathering.add(reader);
      if (of.asked === undefined) this.#next(of);
    });
  }

  onTip(acceptor: number, { log, id, tip }: Tip): void {
    const state = this.#logs.get(log);
    const question = state?.asked;
    // Ignore a reply to an earlier question.
    if (state === undefined || question?.id !== id) return;
    if (tip >= ENDED_TIP) return this.#answer(state, ENDED_TIP);
    question.answered |= 1 << acceptor;
    question.tip = Math.max(question.tip, tip);
    if (!this.#options.quorum.isPhase1(question.answered)) return;
    this.#lastQuorum = question.answered;
    this.#answer(state, question.tip);
  }

  #answer(state: LogQuestions, tip: number): void {
    for (const reader of state.asked?.readers ?? []) reader.resolve(tip);
    this.#next(state);
  }

  /** R17: restarts every question, because all its replies must come from one configuration. */
  reconfigure(quorum: QuorumSystem): void {
    this.#options = { ...this.#options, quorum };
    this.#lastQuorum = 0;
    for (const state of [...this.#logs.values()]) {
      for (const reader of state.asked?.readers ?? []) state.gathering.add(reader);
      this.#next(state);
    }
  }

  /** Call this when an acceptor has connected. It resends the questions that this acceptor has not answered. */
  onUp(acceptor: number): void {
    for (const state of this.#logs.values()) this.#send(1 << acceptor, state);
  }

  /** Sends the log's current question to those in the bit set `acceptors` that have not replied. */
  #send(acceptors: number, { log, asked }: LogQuestions): void {
    if (asked === undefined) return;
    const question = { kind: 'tip?', log, id: asked.id } as const;
    const { quorum, send } = this.#options;
    for (let acceptor = 0; acceptor < quorum.size; acceptor++)
      if ((acceptors & ~asked.answered & (1 << acceptor)) !== 0) send(acceptor, question);
  }

  /**
   * Asks `acceptors` now. Without a quorum of replies, a first attempt is followed by one to the remaining acceptors,
   * and later ones go to all.
   */
  #sendUntilAnswered(state: LogQuestions, acceptors: number, isFirst: boolean): void {
    state.stopRepeating = this.#options.clock.after(isFirst ? QUORUM_MS : REPEAT_MS, () => {
      this.#sendUntilAnswered(state, isFirst ? ~acceptors : ALL, false);
    });
    this.#send(acceptors, state);
  }

  #next(state: LogQuestions): void {
    state.stopRepeating?.();
    if (state.gathering.size === 0) {
      this.#logs.delete(state.log);
      return;
    }
    const id = ++this.#lastId;
    state.asked = { id, answered: 0, tip: -1, readers: state.gathering };
    state.gathering = new Set();
    if (this.#lastQuorum === 0) this.#sendUntilAnswered(state, ALL, false);
    else this.#sendUntilAnswered(state, this.#lastQuorum, true);
  }

  /** Removes a reader that has timed out. If the question in flight has no readers left, the next one starts. */
  #leave(state: LogQuestions, reader: Reader): void {
    state.gathering.delete(reader);
    state.asked?.readers.delete(reader);
    if (state.asked?.readers.size === 0) this.#next(state);
  }

  #noQuorum({ log, asked }: LogQuestions, ms: number): SynodError {
    const { quorum, connected } = this.#options;
    const answered = bitCount(asked?.answered ?? 0);
    return new SynodError(
      'UNAVAILABLE',
      `the end of log "${log}" could not be read within ${Math.round(ms)} ms: ${answered} of ${quorum.size} acceptors answered ` +
        `and ${connected()} ${connected() === 1 ? 'is' : 'are'} connected; a phase-1 quorum is needed (${quorum.name}). See synodctl status${LOCAL_READ_ADVICE}`,
    ).because('no-quorum');
  }
}
