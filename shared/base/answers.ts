/**
 * Backpressure for responses (R14). A small request can have a large response, and the server counts a response only
 * once it exists. So code that builds responses waits while their memory budget is full. A slow reader then slows
 * others down, but loses nothing.
 */
import { messageOf } from './errors.ts';
import type { Budget } from './budget.ts';
import type { Scheduler } from './scheduler.ts';

/** The bytes reserved for a piece of work that had to wait: a rough estimate of the responses that it will build. */
export const ANSWER_BYTES = 1024 * 1024;

export interface Answering {
  readonly answers: Budget;
  readonly scheduler: Scheduler;
}

/** Runs short work that builds responses, as soon as their budget has room. Waiting clients are served round robin. */
export function whenAnswersFit({ answers, scheduler }: Answering, client: string, work: () => void): void {
  scheduler.do('client', client, () => {
    if (!answers.isFull) return work();
    answers.take(client, Math.min(ANSWER_BYTES, answers.max / 8), (permit) => {
      // This callback runs inside the code that released a permit, so defer the work.
      scheduler.afterTick(() => {
        scheduler.do('client', client, () => {
          // Release the reservation after this tick. By then the server counts the response itself, even if it arrived
          // through promises.
          scheduler.afterTick(() => permit.release());
          work();
        });
      });
    });
  });
}

/** Like `whenAnswersFit`, for a single response that is returned as a promise. */
export function answerWhenItFits<T>(ports: Answering, client: string, make: () => T): Promise<T> {
  return new Promise((resolve, reject) => {
    whenAnswersFit(ports, client, () => {
      try {
        resolve(make());
      } catch (error) {
        reject(error instanceof Error ? error : new Error(messageOf(error)));
      }
    });
  });
}
