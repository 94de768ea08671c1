/**
 * A learner's hello of a few bytes is answered with the head of every log. So each learner may ask for a limited number of heads in a
 * second (R14). A sound learner whose hello is refused tries again.
 */
import { SynodError } from '../../shared/base/errors.ts';

const HEADS_A_SECOND = 100_000;
/** How many learners can have a share in use. Without `--learners`, a faulty one can say hello under any number of ids. */
const SHARES_MAX = 8;

export class Joins {
  /** By learner: the time until which its hellos have used up its share. */
  readonly #usedUntil = new Map<number | undefined, number>();

  /** Throws UNAVAILABLE. `learner`: undefined if it is not confirmed; all such learners have one share, together with those for which no share is left. */
  admit(learner: number | undefined, logs: number, now: number): void {
    for (const [each, until] of this.#usedUntil) if (until <= now) this.#usedUntil.delete(each);
    const share = this.#usedUntil.has(learner) || this.#usedUntil.size < SHARES_MAX ? learner : undefined;
    const usedUntil = this.#usedUntil.get(share) ?? now;
    if (usedUntil - now >= 1_000)
      throw new SynodError(
        'UNAVAILABLE',
        `${who(learner, share)} connected too often for ${String(logs)} logs; try again in a second`,
      );
    this.#usedUntil.set(share, usedUntil + (1_000 * logs) / HEADS_A_SECOND);
  }
}

function who(learner: number | undefined, share: number | undefined): string {
  if (learner === undefined) return 'learners that are not confirmed have';
  return share === undefined ? 'learners have' : `learner ${String(learner)} has`;
}
