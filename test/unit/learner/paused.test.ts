/** Goal: a command that never ends does not hold up the long commands of other logs for ever. */
import { expect, test } from '@jest/globals';
import { PausedCommands } from '../../../services/learner/paused.ts';

const MIB = 1024 * 1024;

test.each([
  ['stop waiting for one whose size goes up and down', (i: number) => (i % 2) * MIB, false],
  ['stop waiting for one that adds a byte now and then', (i: number) => i, false],
  ['wait for one that keeps growing', (i: number) => i * 1_000, true],
])('long commands %s', (_, growth, waits) => {
  const paused = new PausedCommands(64 * MIB, 320 * MIB);
  paused.pause('sound', 1, 70 * MIB, 0);
  for (let i = 0; i < 3_000; i++) paused.pause('largest', 1, 80 * MIB + growth(i), 0);
  expect(paused.mustWait('sound')).toBe(waits);
});

test('commands that have stopped growing cannot add up without limit, and small ones still go on (R14)', () => {
  const paused = new PausedCommands(64 * MIB, 320 * MIB);
  paused.pause('large', 1, 70 * MIB, 0);
  for (const log of ['a', 'b']) for (let i = 0; i < 3_000; i++) paused.pause(log, 1, 80 * MIB, 0);
  expect(['large', 'b', 'small'].map((log) => paused.mustWait(log))).toEqual([true, false, false]);
});
