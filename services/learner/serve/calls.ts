/** What the handlers of a learner have in common. The server has admitted their requests, and counts their answers (R14). */
import { answerWhenItFits } from '../../../shared/base/answers.ts';
import type { Memory } from '../../../shared/base/budget.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { Scheduler } from '../../../shared/base/scheduler.ts';
import type { Timing } from '../../../shared/base/timing.ts';
import type { Call, Stream } from '../../../shared/wire/calls.ts';

/** What handlers use of their process. */
export interface Resources {
  readonly clock: Clock;
  readonly log: Log;
  readonly memory: Memory;
  readonly scheduler: Scheduler;
  readonly timing: Timing;
}

/** How long a call waits for a quorum or a slot. Its caller may allow days, and leave long before. */
export function waitMsOf(call: Call, { timing }: Pick<Resources, 'timing'>): number {
  return Math.min(call.timeoutMs, timing.idleMs);
}

/** Makes the answer of a call. Those who waited for the same answer of a quorum would otherwise all go on in one tick. */
export function scheduled<T>({ memory, scheduler }: Resources, call: Call, make: () => T): Promise<T> {
  return answerWhenItFits({ answers: memory.answers, scheduler }, call.source, make);
}

/** To be called when `send` has returned false. Resolves once the stream has room again, or has ended. */
export function drained(stream: Stream<never>): Promise<void> {
  return new Promise((resolve) => {
    const goOn = (): void => {
      stream.offCancelled(goOn);
      resolve();
    };
    stream.onDrain = goOn;
    stream.onCancelled(goOn);
  });
}
