/** Which learners may follow this acceptor, and whose disks count as holders. */
import { SynodError } from '../../shared/base/errors.ts';
import { holdersFor } from '../../shared/paxos/quorum/losses.ts';
import type { FollowHello } from '../../shared/wire/codec/learner.ts';
import type { Core } from './core.ts';

/** `--learners`: a fixed list, or what DNS says now. */
export interface LearnerList {
  readonly isFixed: boolean;
  readonly members: ReadonlyMap<number, string>;
  readonly trouble?: string | undefined;
}

/** A process that follows under the same id, and is heard. */
interface Running {
  readonly disk: string;
  readonly incarnation: string | undefined;
  readonly peer: string;
}

export class ListedLearners {
  readonly #list: LearnerList | undefined;
  readonly #holdersMin: number;

  /** Without a list, every learner counts. `holdersMin` is the setting `trim.holders`. */
  constructor(list?: LearnerList, holdersMin?: number) {
    this.#list = list;
    // DNS may name only one of three learners while the others start, so only a fixed list proves that there is just one.
    this.#holdersMin = holdersMin ?? (list?.isFixed === true ? 1 : 2);
  }

  /** The number of learners on record: those of a fixed list, or else those that DNS names or that have ever connected. */
  count(recorded: Iterable<number>): number {
    const listed = this.#list?.members.keys() ?? [];
    return new Set(this.#list?.isFixed === true ? listed : [...listed, ...recorded]).size;
  }

  /** R10: how many learners must hold a slot before it is trimmed. If there are too few to survive `losses`, all of them must. */
  holdersNeeded(losses: number, recorded: Iterable<number>): number {
    return Math.max(this.#holdersMin, Math.min(holdersFor(losses), this.count(recorded)));
  }

  /** Throws unless the learner may follow. What it remembers of this acceptor counts even while that does not vote yet (R5). */
  admit({ header, acceptor, learnerDisk, remembered, roster }: FollowHello, core: Core, running?: Running): void {
    const { id: learner, incarnation } = header;
    const refuse = (why: string): SynodError => new SynodError('FAILED_PRECONDITION', why);
    // Its record is about another acceptor, and says nothing against this one.
    if (acceptor !== core.id)
      throw refuse(
        `this is acceptor ${core.id}, and learner ${learner} has its address for acceptor ${acceptor}. DNS may be late. If this lasts, correct --acceptors there`,
      );
    if (running !== undefined && running.disk !== learnerDisk)
      throw refuse(
        `learner ${learner} is connected with disk ${running.disk}, and this is disk ${learnerDisk}: two processes have the same --id, or the one before has just gone`,
      );
    core.membership.admitLearner({ learner, remembered, roster });
    // It may have been started by mistake. Once it is recorded, it is a holder and restarts wait for it, whatever DNS says.
    if (
      this.#list?.isFixed === false &&
      !this.#list.members.has(learner) &&
      !core.machine.state.learnerDisks.has(learner)
    ) {
      const why = this.#list.trouble ?? 'if this lasts, check --id and --learners';
      throw new SynodError('UNAVAILABLE', `DNS has not named learner ${learner} to this acceptor yet: ${why}`);
    }
    // A copy of a data directory has the same disk id, and what one process holds must not count for the other.
    if (running !== undefined && running.incarnation !== incarnation)
      throw refuse(
        `learner ${learner} runs already, with the same disk, from ${running.peer}: two processes have the same --id, and one runs on a copy of the other's data directory`,
      );
  }

  /**
   * Why the disk of this learner must not let the acceptor drop votes; undefined if it may. One that is missing from a fixed
   * list was started by mistake or is about to go, and other learners would not copy from it.
   */
  doubt(learner: number): string | undefined {
    const isUnlisted = this.#list?.isFixed === true && !this.#list.members.has(learner);
    return isUnlisted ? 'it is not among --learners: add it there and restart this acceptor' : undefined;
  }
}
