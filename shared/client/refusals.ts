/** What became of the values of a stream that were refused, for a writer who does not wait for each of them. */
import type { Outcome } from '../base/errors.ts';
import { ClientError } from './errors.ts';

export class Refusals {
  #count = 0;
  #first = 0;
  #error: ClientError | undefined;

  add(sequence: number, error: ClientError): void {
    if (this.#error === undefined) this.#first = sequence;
    this.#error = error.outcome === 'unknown' ? (this.#error ?? error).withOutcome('unknown') : (this.#error ?? error);
    this.#count++;
  }

  /** Throws the first refusal, with an outcome that covers all of them. */
  throw(): void {
    if (this.#error === undefined) return;
    const which =
      this.#count === 1 ? `value ${this.#first} was` : `${this.#count} values from number ${this.#first} on were`;
    const { code, message, outcome, address, leader, unreachable, silent } = this.#error;
    const place = { address, leader, unreachable, silent, cause: this.#error };
    throw new ClientError(code, `${which} refused: ${message}`, outcome, place);
  }
}

/** The error of a `write` that stopped after some of its values. Those may be chosen, so the caller must not write them again. */
export function partlyWritten(error: ClientError, written: number, count: number): ClientError {
  const { code, message, address, leader, unreachable, silent } = error;
  const text = `${message}; ${written} of the ${count} values were written before that, and may be chosen`;
  return new ClientError(code, text, 'unknown', { address, leader, unreachable, silent, cause: error });
}

/** The time of a stream's caller is up. `trouble`: why, as far as it is known; may be empty. */
export function lateError(what: string, trouble: string, outcome: Outcome): ClientError {
  return new ClientError('DEADLINE_EXCEEDED', trouble === '' ? what : `${what}; last: ${trouble}`, outcome);
}
