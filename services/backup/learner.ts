/** What the follower asks of a learner. Failures are SynodErrors. */
import { createHash } from 'node:crypto';
import { SynodError } from '../../shared/base/errors.ts';
import type { Frame } from '../../shared/backup/file.ts';
import type { StoresList } from '../../shared/machine/stores.ts';
import type { Placement } from '../../shared/membership/groups.ts';
import { Parts, readChosen } from '../../shared/replica/parts.ts';
import type { Copy } from '../../shared/replica/parts.ts';
import type { CatchUpHeader, LearnerLog } from '../../shared/wire/gen/synod/v1/learner.ts';
import type { CatchUpRequest } from '../../shared/wire/gen/synod/v1/learner_service.ts';

export type Question = Omit<CatchUpRequest, 'header'>;

export interface Listing {
  readonly logs: readonly Pick<LearnerLog, 'log' | 'first' | 'applied'>[];
  /** Why another learner may have more of some log. */
  readonly doubt: string | undefined;
  /** The group of the learner. It lists only the stores that `placements` gives to this group. */
  readonly group: string;
  readonly placements: readonly Placement[];
}

/** Where logs come from: one learner, or one of each group. */
export interface Source {
  readonly address: string;
  /** The id of its cluster. Rejects with PERMISSION_DENIED unless the caller may take copies. */
  cluster(): Promise<string>;
  /** Rejects if the learner is of another cluster, hears no quorum, or is catching up. */
  list(cluster: string): Promise<Listing>;
  /** Whether a quorum of acceptors says that the log was ended. */
  isEnded(cluster: string, log: string): Promise<boolean>;
  copy(cluster: string, question: Question): Copy;
  /** Ends the calls that are under way, too. */
  close(): void;
}

export interface Learner extends Source {
  /** The list of stores, as far as this learner has applied it. */
  stores(cluster: string): Promise<StoresList>;
}

/**
 * The frames of a copy, whose sum is checked. Batches end at the slot `to`, if one is given. There are none if the log
 * was ended since it was listed.
 */
export async function* framesOf(
  learner: Source,
  cluster: string,
  question: Question,
  to = Infinity,
): AsyncGenerator<Frame, void> {
  const copy = learner.copy(cluster, question);
  try {
    const parts = new Parts(copy, createHash('sha256'));
    let header: CatchUpHeader;
    try {
      header = await parts.header(question.log, question.from);
    } catch (error) {
      if (await learner.isEnded(cluster, question.log).catch(() => false)) return;
      throw error;
    }
    if (header.to < question.from)
      throw new SynodError('UNAVAILABLE', `the learner at ${copy.from} is behind the backup in log "${header.log}"`);
    if (header.layout > 0) {
      yield { $case: 'header', value: header };
      for (let rows = await parts.rows(); rows !== undefined; rows = await parts.rows())
        yield { $case: 'rows', value: { rows: [...rows] } };
      return;
    }
    const end = Math.min(header.to, to);
    yield { $case: 'header', value: { ...header, to: end } };
    for (let part = await parts.batch(); part !== undefined; part = await parts.batch()) {
      if (part.first >= end) continue;
      const { count, bytes } = readChosen(part).batch.slice(0, Math.min(part.count, end - part.first));
      yield { $case: 'batch', value: { ...part, count, values: bytes } };
    }
  } finally {
    copy.close();
  }
}
