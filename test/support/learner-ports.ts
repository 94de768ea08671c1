/** Ports of a learner's node for tests in which it proposes nothing. */
import type { LearnerNodePorts } from '../../services/learner/node.ts';
import { Scheduler } from '../../shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';

export function withoutProposers(): Pick<LearnerNodePorts, 'timing' | 'scheduler' | 'proposers' | 'newKey'> {
  return {
    timing: DEFAULT_TIMING,
    scheduler: schedulerOn(setImmediate),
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

/** A scheduler whose ticks come by `soon`, and in whose eyes every piece of work takes so long. */
export function schedulerOn(soon: (callback: () => void) => void, msPerLook = 10): Scheduler {
  let now = 0;
  return new Scheduler({ now: () => (now += msPerLook), nextTick: soon });
}
