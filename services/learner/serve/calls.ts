/**
 * Helpers for a learner's request handlers. The gRPC server has already admitted each request, and accounts for the
 * memory of its response (R14).
 */
import { answerWhenItFits } from '#shared/base/answers.ts';
import type { Memory } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Scheduler } from '#shared/base/scheduler.ts';
import type { Timing } from '#shared/base/timing.ts';
import type { Call, Stream } from '#shared/wire/calls.ts';

/** The process-wide resources that handlers use. */
export interface Resources {
  readonly clock: Clock;
  readonly log: Log;
  readonly memory: Memory;
  readonly scheduler: Scheduler;
  readonly timing: Timing;
}

/**
 * Returns how long a call may wait for a quorum or a slot. This caps the client's deadline, which may be days although
 * the client is long gone.
 */
export function waitMsOf(call: Call, { timing }: Pick<Resources, 'timing'>): number {
  return Math.min(call.timeoutMs, timing.idleMs);
}

/**
 * Builds a call's response on the scheduler, once there is memory for it. Otherwise all reads that waited for the same
 * quorum reply would run in one tick.
 */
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
