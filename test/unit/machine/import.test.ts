/** Goal: a large session table does not hold up the proposer that reads it. Method: count the pauses. */
import { expect, test } from '@jest/globals';
import { Sessions, type SessionLimits } from '#shared/machine/sessions.ts';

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
  const bytes = run(table.export()).value;
  const { pauses, value } = run(Sessions.importInSteps(bytes));
  expect(Buffer.compare(run(value.export()).value, bytes)).toBe(0);
  return pauses;
}

test('a large session table is read with pauses, a small one without, and both are as they were', () => {
  expect(pausesFor(60)).toBeGreaterThanOrEqual(3);
  expect(pausesFor(2)).toBe(0);
});

test('a table with more sessions or a wider window than a log can have is refused', () => {
  const table = new Sessions();
  const client = '1'.repeat(32);
  for (const each of [client, '2'.repeat(32)]) table.apply(table.next, { kind: 'open-session', client: each });
  for (const sequence of [1, 2, 3])
    table.apply(table.next, {
      kind: 'command',
      client,
      session: 0,
      sequence,
      acknowledged: 0,
      payload: Uint8Array.of(1),
    });
  const bytes = run(table.export()).value;
  const rows = [client, '2'.repeat(32)].flatMap((each) => table.exportSession(each) ?? []);
  for (const read of [
    (limits: SessionLimits) => Sessions.import(bytes, limits),
    (limits: SessionLimits) => run(Sessions.fromRowsInSteps(table.next, -1, rows, limits)).value,
  ]) {
    expect(read({ sessionsMax: 2, window: 3 }).next).toBe(5);
    expect(() => read({ sessionsMax: 1, window: 3 })).toThrow(/2 sessions|one more than the 1/);
    expect(() => read({ sessionsMax: 2, window: 2 })).toThrow('a window of 3 numbers; the limit is 2');
  }
});
