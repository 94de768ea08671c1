/** What peers claim about a log that this proposer leads, and the question that its leader asks the acceptors about that. */
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Context } from './context.ts';

/** A busy member drops messages without breaking the stream, so the question is repeated. A silent acceptor must not keep that up for ever. */
const REPEATS_MAX = 3;

export class Claims {
  /** By peer: its last claim about which the acceptors were asked. */
  readonly #last = new Map<number, Ballot>();
  #question: { askedAt: number; repeats: number; answered: number } | undefined;

  get awaitsAnswers(): boolean {
    return this.#question !== undefined;
  }

  /** True if the claim is new: the caller then asks all acceptors. */
  add(peer: number, ballot: Ballot, now: number): boolean {
    const last = this.#last.get(peer);
    // A claim below the peer's last one is new, too: its ballots can fall after a restart, and in a new configuration.
    if (last !== undefined && sameBallot(ballot, last)) return false;
    this.#last.set(peer, ballot);
    this.#question = { askedAt: now, repeats: 0, answered: 0 };
    return true;
  }

  onAnswer(acceptor: number): void {
    if (this.#question !== undefined) this.#question.answered |= 1 << acceptor;
  }

  /** The connected acceptors that are to be asked again now. */
  onTick({ now, options, quorum, down }: Context): number[] {
    const question = this.#question;
    if (question === undefined || now - question.askedAt < 2 * options.timeoutMs) return [];
    const all = Array.from({ length: quorum.size }, (_, acceptor) => acceptor);
    const silent = all.filter((acceptor) => ((question.answered | down) & (1 << acceptor)) === 0);
    question.askedAt = now;
    if (silent.length === 0 || ++question.repeats === REPEATS_MAX) this.#question = undefined;
    return silent;
  }
}
