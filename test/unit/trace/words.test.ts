/** Goal: a line of a trace claims no more than its event says. */
import { expect, test } from '@jest/globals';
import type { Traced } from '#shared/client/trace.ts';
import { answerDraft } from '#shared/trace/messages.ts';
import { BALLOT_ZERO } from '#shared/paxos/ballot.ts';
import { describe } from '#shared/ops/trace/words.ts';

test('an answer with an error names its outcome, and is not called a refusal', () => {
  const error = { code: 'DEADLINE_EXCEEDED', message: 'not chosen in time', outcome: 'unknown' } as const;
  const draft = answerDraft({ kind: 'refused', ...error, leader: undefined });
  expect(describe({ kind: 'answered', ...draft } as Traced)).toBe(
    'answers: DEADLINE_EXCEEDED, outcome unknown: not chosen in time',
  );
});

test('the first value of a batch does not stand for all of its slots', () => {
  const accept = { kind: 'sent', message: 'accept', ballot: BALLOT_ZERO, first: 3, value: Buffer.from('pear') };
  const text = (count: number): string => describe({ ...accept, count } as unknown as Traced);
  expect(text(1)).toBe('accept zero slot 3 "pear"');
  expect(text(3)).toBe('accept zero slots 3–5 "pear" and 2 more');
});
