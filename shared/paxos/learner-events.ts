/** What the learner is told, and what it wants done. */
import type { Batch } from '../base/batch.ts';
import type { Ballot } from './ballot.ts';
import type { Fetch, ToLearner } from './messages.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import type { NoteEffect } from './notes.ts';

export type LearnerEvent =
  /** From the acceptor at this position in the configuration. */
  | { readonly kind: 'acceptor'; readonly from: number; readonly message: ToLearner }
  | { readonly kind: 'acceptor-down'; readonly acceptor: number }
  /** R17: the acceptors are others from now on. `source`: the position of the one that sends values. */
  | { readonly kind: 'configured'; readonly quorum: QuorumSystem; readonly source: number }
  /** Another learner says that these slots are chosen. */
  | {
      readonly kind: 'chosen';
      readonly log: string;
      readonly first: number;
      readonly batch: Batch;
      readonly ballot: Ballot;
    }
  /** Another learner has all slots below. */
  | { readonly kind: 'known'; readonly log: string; readonly next: number }
  /** The store has applied all slots below `next`, and its queue is short enough for more. */
  | { readonly kind: 'applied'; readonly log: string; readonly next: number }
  /** The log was replaced by a copy that ends at `next`. If it was stopped, it goes on. */
  | { readonly kind: 'replaced'; readonly log: string; readonly next: number }
  /** Somebody waits for this slot: missing slots below it should be fetched now. */
  | { readonly kind: 'wanted'; readonly log: string; readonly slot: number }
  /** The log is stopped here: nothing more is learned or requested. */
  | { readonly kind: 'stopped'; readonly log: string }
  /** The log was ended, and is forgotten. */
  | { readonly kind: 'ended'; readonly log: string }
  /** `full`: logs whose values could not be taken now, so that it is no use to ask for them. */
  | { readonly kind: 'tick'; readonly full?: readonly string[] };

export type LearnerEffect =
  /** Apply these slots. They follow those of the previous `chosen` for this log. */
  | {
      readonly kind: 'chosen';
      readonly log: string;
      readonly first: number;
      readonly batch: Batch;
      readonly ballot: Ballot;
    }
  | { readonly kind: 'fetch'; readonly to: number; readonly message: Fetch }
  /**
   * The acceptors have trimmed the missing slots, or do not have them: copy them from another learner, from this slot on. Acceptors hold
   * nothing below `floor`.
   */
  | { readonly kind: 'catch-up'; readonly log: string; readonly from: number; readonly floor: number }
  /** Ask a proposer to complete [from, to). */
  | { readonly kind: 'finish'; readonly log: string; readonly from: number; readonly to: number }
  /** The messages about this log break a rule: it stops here, at this slot (R9). */
  | { readonly kind: 'stopped'; readonly log: string; readonly slot: number; readonly why: string }
  | NoteEffect;

/** The log of an event. */
export function logOf(event: LearnerEvent): string | undefined {
  if (event.kind === 'acceptor') return event.message.log;
  return 'log' in event ? event.log : undefined;
}
