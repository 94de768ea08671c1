/** Goal: no command changes more counters than a learner can hold in memory. */
import { expect, test } from '@jest/globals';
import { counters } from '#shared/machine/counters.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { MemoryRows, utf8 } from '../../support/store.ts';

const CLEAR = encodeJson({ clear: 'c' });

test.each([
  ['very many counters are cleared in parts', counters().check(CLEAR, 2), { done: true, value: 20_000, more: true }, 1],
  ['a command of version 1 that is in the log still clears all', CLEAR, { done: true, value: 20_001 }, 0],
])('%s', (_, command, result, left) => {
  const [machine, rows] = [counters(15_000), new MemoryRows()];
  for (let i = 0; i <= 20_000; i++) rows.set(utf8(`c${i}`), encodeJson([1]));
  expect(decodeJson(atOnce(machine.apply(command, rows) as Generator<void, Uint8Array>))).toEqual(result);
  expect(rows.count()).toBe(left);
});
