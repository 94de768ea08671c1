/**
 * What a proposer does with the acceptors of a log to have one slot, or a few, chosen: a Basic round, or a fast decree.
 */
import type { Batch } from '../../base/batch.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, FromAcceptor, Promised, Rejected } from '../messages.ts';
import type { Path } from '../peers.ts';

/** How it ended. */
export type AttemptResult =
  | {
      readonly kind: 'chosen';
      readonly from: number;
      readonly batch: Batch;
      readonly ballot: Ballot;
      /** How many ballots it took. */
      readonly tries: number;
      readonly path: Path;
    }
  /** The slots are below a trim floor: they were chosen long ago, and learners have them. */
  | { readonly kind: 'trimmed'; readonly floor: number }
  /** A leader has the log. */
  | { readonly kind: 'led'; readonly leader: number; readonly watermark: number }
  | { readonly kind: 'refused'; readonly reason: 'logs' | 'space' };

export interface Attempt {
  readonly log: string;
  readonly since: number;
  /** The ballot that it proposes at; undefined while it waits. */
  readonly ballot: Ballot | undefined;
  /** Set once, when it is over. */
  readonly result: AttemptResult | undefined;
  /** A value was sent: the outcome is open until there is a result. */
  readonly sent: boolean;
  onPromised(acceptor: number, page: Promised): void;
  onAccepted(acceptor: number, message: Accepted): void;
  onRejected(acceptor: number, message: Rejected): void;
  onTick(): void;
}

/**
 * Gives an acceptor's answer to the attempt if it is the one that asked. A ballot tells: no start of a proposer uses
 * one twice in a log (R2), so an answer to an earlier ballot of the attempt, or to another attempt, is not for it.
 * Returns whether it was.
 */
export function deliver(attempt: Attempt, acceptor: number, message: FromAcceptor): boolean {
  if (attempt.ballot === undefined || !sameBallot(attempt.ballot, message.ballot)) return false;
  if (message.kind === 'promised') attempt.onPromised(acceptor, message);
  else if (message.kind === 'accepted') attempt.onAccepted(acceptor, message);
  else if (message.kind === 'rejected') attempt.onRejected(acceptor, message);
  return true;
}
