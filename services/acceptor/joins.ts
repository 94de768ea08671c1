/**
 * A learner's hello of a few bytes is answered with the head of every log. So each learner may ask for a limited number of heads in a
 * second (R14). A sound learner whose hello is refused tries again.
 */
import { SynodError } from '../../shared/base/errors.ts';

const HEADS_A_SECOND = 100_000;

export class Joins {
  /** By learner: the time until which its hellos have used up its share. */
  readonly #usedUntil = new Map<number | undefined, number>();

  /** Throws UNAVAILABLE. `learner`: undefined if it is not confirmed; all such learners have one share. */
  admit(learner: number | undefined, logs: number, now: number): void {
    const usedUntil = Math.max(now, this.#usedUntil.get(learner) ?? now);
    if (usedUntil - now >= 1_000)
      throw new SynodError(
        'UNAVAILABLE',
        `${learner === undefined ? 'learners that are not confirmed have' : `learner ${String(learner)} has`} connected too often for ${String(logs)} logs; try again in a second`,
      );
    this.#usedUntil.set(learner, usedUntil + (1_000 * logs) / HEADS_A_SECOND);
  }
}
