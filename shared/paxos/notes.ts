/** Notes about events, for metrics, log lines and traces. They never change what a machine does. */
import type { Ballot } from './ballot.ts';
import type { Purpose, RejectReason } from './messages.ts';

export type Phase = 'prepare' | 'accept';
export type Protocol = 'basic' | 'multi' | 'fast' | 'probe' | 'finish';
export type QuorumOutcome = 'reached' | 'rejected' | 'timeout' | 'collision' | 'recovered';
/**
 * How a FAST proposal was chosen. `fast`: by a fast quorum. `coordinated`: recovered at the successor of the fast ballot by the proposer
 * that opened it. `recovered`: by a classic round with both phases. `fallback`: it did not collide, but took the classic path.
 */
export type FastOutcome = 'fast' | 'coordinated' | 'recovered' | 'fallback';

/**
 * Why the FAST proposals of a log went to a leader: too many slots `collided`, or one that no proposer recovers; the log is `led` or
 * closed; no fast quorum is connected or replies (`unreachable`); or the fate of a slot was `unknown` for too long.
 */
export type FastLeft = 'collided' | 'led' | 'unreachable' | 'unknown';

export type Note =
  // acceptor
  | { readonly kind: 'promised'; readonly log: string; readonly ballot: Ballot; readonly purpose: Purpose }
  | {
      readonly kind: 'voted';
      readonly log: string;
      readonly ballot: Ballot;
      readonly first: number;
      readonly count: number;
      readonly bytes: number;
    }
  | {
      readonly kind: 'rejected';
      readonly phase: Phase | 'any';
      readonly log: string;
      readonly reason: RejectReason;
      readonly ballot: Ballot;
      readonly promised: Ballot;
    }
  | { readonly kind: 'opened'; readonly log: string; readonly ballot: Ballot; readonly from: number }
  | { readonly kind: 'trimmed'; readonly log: string; readonly floor: number }
  // proposer
  /** The log is no longer open at this proposer's fast ballot, or never was. */
  | { readonly kind: 'closed'; readonly log: string; readonly ballot: Ballot; readonly why: string }
  | { readonly kind: 'promise-rtt'; readonly acceptor: number; readonly ms: number }
  | { readonly kind: 'accept-rtt'; readonly acceptor: number; readonly ms: number }
  | {
      readonly kind: 'quorum';
      readonly phase: Phase;
      readonly protocol: Protocol;
      readonly outcome: QuorumOutcome;
      readonly log: string;
      readonly ballot: Ballot;
      /** The slots that were chosen, if phase 2 reached its quorum. */
      readonly first?: number;
      readonly count?: number;
      readonly ms: number;
    }
  | {
      readonly kind: 'batch';
      readonly log: string;
      readonly first: number;
      readonly values: number;
      readonly bytes: number;
    }
  | {
      readonly kind: 'leader';
      readonly log: string;
      readonly change: 'taken' | 'resigned' | 'lost';
      readonly ballot: Ballot;
      readonly why: string;
    }
  | {
      readonly kind: 'campaign';
      readonly log: string;
      readonly ballot: Ballot;
      readonly override: boolean;
      readonly why: string;
    }
  | { readonly kind: 'no-op'; readonly log: string; readonly first: number; readonly count: number }
  | { readonly kind: 'reproposed'; readonly log: string; readonly first: number; readonly count: number }
  /**
   * A leader ran phase 1 again for slots below its watermark, but the replies did not determine their values, so it
   * sends nothing for them.
   */
  | { readonly kind: 'unfound'; readonly log: string; readonly from: number; readonly to: number }
  /** An acceptor's promise has at least `bytes`, which exceeds the limit, so it does not count towards a quorum. */
  | { readonly kind: 'large-promise'; readonly log: string; readonly bytes: number; readonly bytesMax: number }
  /**
   * The session table of a busy log, of size `bytes`, was dropped for lack of memory. Emitted at most once a minute.
   */
  | { readonly kind: 'table-dropped'; readonly log: string; readonly bytes: number }
  /** A probe has ended. A probe is a no-op that the proposer proposes to check that a quorum replies. */
  | { readonly kind: 'probe'; readonly outcome: 'chosen' | 'timeout'; readonly ms: number }
  | { readonly kind: 'fast'; readonly log: string; readonly outcome: FastOutcome; readonly ms: number }
  | { readonly kind: 'left'; readonly log: string; readonly why: FastLeft }
  /** The votes at a fast ballot went to several values, and none can reach a fast quorum. */
  | { readonly kind: 'collision'; readonly log: string; readonly slot: number; readonly ballot: Ballot }
  /** The proposer that opened a fast ballot uses the votes there as promises of its successor, `ballot`, in this slot only. */
  | { readonly kind: 'recovering'; readonly log: string; readonly slot: number; readonly ballot: Ballot }
  | { readonly kind: 'forwarded'; readonly log: string; readonly to: number; readonly count: number }
  /** The replies of acceptors about a log, or a value in it, break the rules: the log stops at this proposer, and others continue. */
  | { readonly kind: 'stopped'; readonly log: string; readonly why: string }
  | { readonly kind: 'peer'; readonly proposer: number; readonly change: 'up' | 'silent' | 'refused' }
  | { readonly kind: 'pause'; readonly ms: number }
  // learner
  | {
      readonly kind: 'learned';
      readonly log: string;
      readonly first: number;
      readonly count: number;
      readonly ballot: Ballot;
    }
  | { readonly kind: 'applied'; readonly log: string; readonly first: number; readonly count: number }
  | {
      readonly kind: 'gap';
      readonly log: string;
      readonly from: number;
      readonly to: number;
      readonly asked: 'acceptors' | 'learners' | 'finish';
    };

/** A note about an event, for metrics, log lines and traces. Notes change nothing. */
export interface NoteEffect {
  readonly kind: 'note';
  readonly note: Note;
}
