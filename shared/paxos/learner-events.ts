/** The events that the learner's state machine receives, and the effects that it emits. */
import type { Batch } from '#shared/base/batch.ts';
import type { Ballot } from './ballot.ts';
import type { Fetch, ToLearner } from './messages.ts';
import type { QuorumSystem } from './quorum/quorum.ts';
import type { NoteEffect } from './notes.ts';

export type LearnerEvent =
  /** A message from the acceptor at position `from` in the configuration. */
  | { readonly kind: 'acceptor'; readonly from: number; readonly message: ToLearner }
  | { readonly kind: 'acceptor-down'; readonly acceptor: number }
  /** R17: a new configuration of acceptors takes effect. `source` is the position of the acceptor that sends values. */
  | { readonly kind: 'configured'; readonly quorum: QuorumSystem; readonly source: number }
  /** Another learner reports that these slots are chosen. */
  | {
      readonly kind: 'chosen';
      readonly log: string;
      readonly first: number;
      readonly batch: Batch;
      readonly ballot: Ballot;
    }
  /** Another learner has all slots below `next`. */
  | { readonly kind: 'known'; readonly log: string; readonly next: number }
  /** The store has applied all slots below `next`, and its queue is short enough for more. */
  | { readonly kind: 'applied'; readonly log: string; readonly next: number }
  /** The log was replaced by a copy that ends at `next`. A stopped log resumes. */
  | { readonly kind: 'replaced'; readonly log: string; readonly next: number }
  /** A reader waits for this slot, so missing slots up to it should be fetched now. */
  | { readonly kind: 'wanted'; readonly log: string; readonly slot: number }
  /** The log is stopped at this learner: no more slots are learned or requested. */
  | { readonly kind: 'stopped'; readonly log: string }
  /** The log was ended, and is forgotten. */
  | { readonly kind: 'ended'; readonly log: string }
  /** `full` lists the logs that have no room for more values at the moment, so nothing is requested for them. */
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
  /** The messages about this log violate a rule, so this learner stops the log at `slot` (R9). */
  | { readonly kind: 'stopped'; readonly log: string; readonly slot: number; readonly why: string }
  | NoteEffect;

/** Returns the name of the log that an event is about, if any. */
export function logOf(event: LearnerEvent): string | undefined {
  if (event.kind === 'acceptor') return event.message.log;
  return 'log' in event ? event.log : undefined;
}
