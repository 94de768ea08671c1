/**
 * A small request may have a large answer, and the server counts an answer only once it is made. So whoever makes
 * answers waits while their share is full (R14). A slow reader then slows others down, and loses nothing.
 */
import { messageOf } from './errors.ts';
import type { Budget } from './budget.ts';
import type { Scheduler } from './scheduler.ts';

/** What work that had to wait may add to the answers, roughly. */
export const ANSWER_BYTES = 1024 * 1024;

export interface Answering {
  readonly answers: Budget;
  readonly scheduler: Scheduler;
}

/** Does short work that makes answers, at once or later. Clients that wait are served round robin. */
export function whenAnswersFit({ answers, scheduler }: Answering, client: string, work: () => void): void {
  scheduler.do('client', client, () => {
    if (!answers.isFull) return work();
    answers.take(client, Math.min(ANSWER_BYTES, answers.max / 8), (permit) => {
      // Not within the work that has freed capacity.
      scheduler.afterTick(() => {
        scheduler.do('client', client, () => {
          // By then the answer has reached the server, also through promises.
          scheduler.afterTick(() => permit.release());
          work();
        });
      });
    });
  });
}

/** The same for one answer. */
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
