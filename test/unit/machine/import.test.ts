/** Goal: a large session table does not hold up the proposer that reads it. Method: count the pauses. */
import { expect, test } from '@jest/globals';
import { Sessions } from '../../../shared/machine/sessions.ts';

function run<T>(steps: Generator<void, T>): { readonly pauses: number; readonly value: T } {
  for (let pauses = 0; ; pauses++) {
    const step = steps.next();
    if (step.done === true) return { pauses, value: step.value };
  }
}

function pausesFor(sessions: number): number {
  const table = new Sessions();
  for (let i = 0; i < sessions; i++) {
    const [client, session] = [i.toString(16).padStart(32, '0'), table.next];
    table.apply(session, { kind: 'open-session', client });
    for (let sequence = 1; sequence <= 1_000; sequence++)
      table.apply(table.next, {
        kind: 'command',
        client,
        session,
        sequence,
        acknowledged: 0,
        payload: Uint8Array.of(sequence),
      });
  }
  const bytes = run(table.export(true)).value;
  const { pauses, value } = run(Sessions.importInSteps(bytes));
  expect(Buffer.compare(run(value.export(true)).value, bytes)).toBe(0);
  return pauses;
}

test('a large session table is read with pauses, a small one without, and both are as they were', () => {
  expect(pausesFor(60)).toBeGreaterThanOrEqual(3);
  expect(pausesFor(2)).toBe(0);
});
