/** Ports of a learner's node for tests in which it proposes nothing. */
import type { LearnerNodePorts } from '../../services/learner/node.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';

export function withoutProposers(): Pick<LearnerNodePorts, 'timing' | 'proposers' | 'newKey'> {
  return {
    timing: DEFAULT_TIMING,
    newKey: () => new Uint8Array(32),
    proposers: {
      reachable: () => [],
      whyUnreachable: () => 'there is no proposer',
      open: () => {
        throw new Error('there is no proposer');
      },
    },
  };
}

/** The `logs` of a node whose commands end as `execute` says. */
export function logsThat(execute: (command: Uint8Array) => Promise<unknown>): object {
  return { of: () => ({ execute }) };
}
