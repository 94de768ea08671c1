/**
 * An attempt gets one slot, or a few, chosen without a leader. It is either a Basic Paxos `Round` or a `FastDecree`.
 */
import type { Batch } from '#shared/base/batch.ts';
import { sameBallot, type Ballot } from '../ballot.ts';
import type { Accepted, FromAcceptor, Promised, Rejected } from '../messages.ts';
import type { Path } from '../peers.ts';

/** The outcome of an attempt. */
export type AttemptResult =
  | {
      readonly kind: 'chosen';
      readonly from: number;
      readonly batch: Batch;
      readonly ballot: Ballot;
      /** The number of ballots that the attempt used. */
      readonly tries: number;
      readonly path: Path;
    }
  /** The slots are below a trim floor: they were chosen long ago, and learners have them. */
  | { readonly kind: 'trimmed'; readonly floor: number }
  /** Acceptors refused the attempt because the log has a leader. */
  | { readonly kind: 'led'; readonly leader: number; readonly watermark: number }
  | { readonly kind: 'refused'; readonly reason: 'logs' | 'space' };

export interface Attempt {
  readonly log: string;
  readonly since: number;
  /** The ballot that the attempt currently uses; undefined while it backs off. */
  readonly ballot: Ballot | undefined;
  /** Set once, when the attempt has ended. */
  readonly result: AttemptResult | undefined;
  /** Whether a value was sent to the acceptors. If so, it may be chosen even though there is no result yet. */
  readonly sent: boolean;
  onPromised(acceptor: number, page: Promised): void;
  onAccepted(acceptor: number, message: Accepted): void;
  onRejected(acceptor: number, message: Rejected): void;
  onTick(): void;
}

/**
 * Passes an acceptor's reply to the attempt if the reply is for the attempt's current ballot, and returns whether it
 * was. A proposer never uses a ballot twice in a log (R2), so the ballot identifies the attempt that sent the request.
 */
export function deliver(attempt: Attempt, acceptor: number, message: FromAcceptor): boolean {
  if (attempt.ballot === undefined || !sameBallot(attempt.ballot, message.ballot)) return false;
  if (message.kind === 'promised') attempt.onPromised(acceptor, message);
  else if (message.kind === 'accepted') attempt.onAccepted(acceptor, message);
  else if (message.kind === 'rejected') attempt.onRejected(acceptor, message);
  return true;
}
