/** The interface through which the backup reads from learners. All failures are SynodErrors. */
import { createHash } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import type { Frame } from '#shared/backup/file.ts';
import type { StoresList } from '#shared/machine/stores.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { Parts, readChosen } from '#shared/replica/parts.ts';
import type { Copy } from '#shared/replica/parts.ts';
import type { CatchUpHeader, LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import type { CatchUpRequest } from '#shared/wire/gen/synod/v1/learner_service.ts';

export type Question = Omit<CatchUpRequest, 'header'>;

export interface Listing {
  readonly logs: readonly Pick<LearnerLog, 'log' | 'first' | 'applied'>[];
  /** Set if a log is stopped, damaged or stalled at this learner, so that another learner may be further ahead. */
  readonly doubt: string | undefined;
  /** The group of the learner. It lists only the stores that `placements` gives to this group. */
  readonly group: string;
  readonly placements: readonly Placement[];
}

/** Where logs come from: one learner, or one of each group. */
export interface Source {
  readonly address: string;
  /** Returns the cluster's id. Rejects with PERMISSION_DENIED unless the caller may copy logs. */
  cluster(): Promise<string>;
  /** Lists the logs. Rejects if the learner belongs to another cluster, is cut off from a quorum, or is catching up. */
  list(cluster: string): Promise<Listing>;
  /** Whether a quorum of acceptors says that the log was ended. */
  isEnded(cluster: string, log: string): Promise<boolean>;
  copy(cluster: string, question: Question): Copy;
  /** Closes the connections, and cancels the calls in progress. */
  close(): void;
}

export interface Learner extends Source {
  /** The list of stores, as far as this learner has applied it. */
  stores(cluster: string): Promise<StoresList>;
}

/**
 * Copies one log from a learner, verifies the copy's checksum, and yields it as frames for a backup file. Batches are
 * cut off at slot `to`. Yields nothing if the log was ended after it was listed.
 */
export async function* copyFrames(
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
