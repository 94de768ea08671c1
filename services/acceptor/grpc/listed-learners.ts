/** The learners in `--learners`: whose disks count as holders. */
import { SynodError } from '../../../shared/base/errors.ts';
import type { RecordedLearner } from '../../../shared/paxos/messages.ts';
import type { Directory } from '../../../shared/host/discovery/directory.ts';

export class ListedLearners {
  readonly #directory: Directory | undefined;

  /** Without a directory, every learner counts. */
  constructor(directory: Directory | undefined) {
    this.#directory = directory;
  }

  get directory(): Directory | undefined {
    return this.#directory;
  }

  start(): void {
    this.#directory?.watch({ onMember: () => undefined, answers: () => false });
  }

  close(): void {
    this.#directory?.stop();
  }

  /**
   * Throws UNAVAILABLE for a new learner until DNS names it. It may have been started by mistake, and once it is recorded, it is a holder
   * and restarts wait for it, whatever DNS says.
   */
  requireNamed(learner: number, recorded: readonly RecordedLearner[]): void {
    if (this.#directory?.isFixed !== false || this.#directory.members.has(learner)) return;
    if (recorded.some((each) => each.learner === learner)) return;
    const why = this.#directory.trouble ?? 'if this lasts, check --id and --learners';
    throw new SynodError('UNAVAILABLE', `DNS has not named learner ${learner} to this acceptor yet: ${why}`);
  }

  /**
   * Why the disk of this learner must not let the acceptor drop votes; undefined if it may. One that is missing from a fixed list was started
   * by mistake or is about to go, and other learners would not copy from it.
   */
  doubt(learner: number): string | undefined {
    const isUnlisted = this.#directory?.isFixed === true && !this.#directory.members.has(learner);
    return isUnlisted ? 'it is not among --learners: add it there and restart this acceptor' : undefined;
  }
}
