/** Goal: settling a large deletion leaves a slower learner time to keep up. Method: a store on a log in memory, with a clock that the test moves. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from '@jest/globals';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { StoreLog } from '../../support/store-log.ts';
import { utf8 } from '../../support/store.ts';

const COMMAND_MS = 200;

test('after each command that settles a mark, a learner rests for as long as that took', async () => {
  const clock = new ManualClock();
  let delayMs = 0;
  const log = new StoreLog(clock, () => delayMs);
  const { node } = await log.join(1);
  node.start();
  const submit = ($case: string, value: object): Promise<unknown> =>
    node.submit(Request.fromPartial({ request: { $case, value } } as never));
  await Promise.all(Array.from({ length: 4_000 }, (_, at) => submit('put', { key: utf8(`k${at}`) })));
  await submit('deleteRange', { key: utf8('k'), rangeEnd: utf8('l') });
  // Until a command is chosen, and again until it is applied.
  delayMs = COMMAND_MS / 2;
  const chosenAt: number[] = [];
  while (node.head.marks.length > 0) {
    const before = log.entries.length;
    clock.advance(10);
    await nextTurn();
    if (log.entries.length > before) chosenAt.push(clock.now());
  }
  node.stop();
  const gaps = chosenAt.slice(1).map((at, i) => Math.floor((at - chosenAt[i]!) / COMMAND_MS));
  expect(gaps).toEqual([2, 2, 2]);
});
