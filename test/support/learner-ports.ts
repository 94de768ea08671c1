/** Fake dependencies for unit tests of a learner's components, which use no sockets. */
import type { LearnerNodePorts } from '../../services/learner/node.ts';
import type { Resources } from '../../services/learner/serve/calls.ts';
import { memoryOf } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { ManualClock } from './manual-clock.ts';
import { silentLog } from './silent-log.ts';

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

/** Returns a fake `logs` for a learner node, in which every log passes its commands to `execute`. */
export function logsThat(execute: (command: Uint8Array) => Promise<unknown>): object {
  return { of: () => ({ execute }) };
}

/** Creates a scheduler that runs its ticks through `soon`. Its clock advances by `msPerLook` each time it is read. */
export function schedulerOn(soon: (callback: () => void) => void, msPerLook = 10): Scheduler {
  let now = 0;
  return new Scheduler({ now: () => (now += msPerLook), nextTick: soon });
}

/** Creates a learner's resources, with a scheduler that has time for one piece of work in each tick. */
export function resourcesOn(clock: Clock = new ManualClock()): Resources & { wallMs: () => number } {
  const memory = memoryOf(256 * 1024 * 1024, silentLog, clock);
  return {
    clock,
    log: silentLog,
    memory,
    scheduler: schedulerOn(setImmediate),
    timing: DEFAULT_TIMING,
    wallMs: Date.now,
  };
}
