/**
 * The reasons for which a proposer refuses a proposal or a move. `ProposerOptions.explain` turns a cause into a
 * message.
 */
import type { Refused } from '../peers.ts';

/** What a proposal was waiting for when its deadline passed. */
export type Wait =
  | 'decree-quorum'
  | 'decree-value'
  | 'session-table'
  | 'votes'
  | 'pipeline'
  | 'promises'
  | 'leader-answer'
  | 'leader-unreachable'
  | 'election';

export type Cause =
  /**
   * The deadline passed. `sawFullDisk` is true if an acceptor rejected any request for lack of space while the proposal
   * waited.
   */
  | { readonly kind: 'late'; readonly ms: number; readonly wait: Wait; readonly sawFullDisk: boolean }
  | { readonly kind: 'log-stopped'; readonly why: string }
  | {
      readonly kind:
        | 'draining'
        | 'log-ended'
        | 'too-many-logs'
        | 'no-space'
        | 'not-a-decree'
        | 'decree-unreadable'
        | 'no-successor'
        | 'lost-before-move';
    }
  | {
      readonly kind:
        | 'decree-in-led-log'
        | 'led-elsewhere'
        | 'move-to-unreachable'
        | 'move-at-follower'
        | 'move-in-progress'
        | 'move-late';
      readonly proposer: number;
    };

export const CODE_OF: Readonly<Record<Cause['kind'], Refused['code']>> = {
  late: 'DEADLINE_EXCEEDED',
  draining: 'UNAVAILABLE',
  'log-stopped': 'FAILED_PRECONDITION',
  'log-ended': 'NOT_FOUND',
  'too-many-logs': 'RESOURCE_EXHAUSTED',
  'no-space': 'RESOURCE_EXHAUSTED',
  'led-elsewhere': 'UNAVAILABLE',
  'not-a-decree': 'FAILED_PRECONDITION',
  'decree-in-led-log': 'FAILED_PRECONDITION',
  'decree-unreadable': 'UNAVAILABLE',
  'move-to-unreachable': 'FAILED_PRECONDITION',
  'move-at-follower': 'FAILED_PRECONDITION',
  'move-in-progress': 'FAILED_PRECONDITION',
  'move-late': 'UNAVAILABLE',
  'no-successor': 'FAILED_PRECONDITION',
  'lost-before-move': 'ABORTED',
};

export const REASON_OF: Readonly<Partial<Record<Cause['kind'], Refused['reason']>>> = {
  late: 'not-chosen',
  draining: 'shutting-down',
  'log-stopped': 'log-stopped',
  'log-ended': 'log-ended',
  'too-many-logs': 'too-many-logs',
  'no-space': 'no-space',
  'led-elsewhere': 'led-elsewhere',
  'not-a-decree': 'not-a-decree',
  'decree-in-led-log': 'not-a-decree',
  'move-at-follower': 'led-elsewhere',
};
