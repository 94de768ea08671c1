/** Goal: who has most gives way, and callers without a certificate before all. Method: holders without a network. */
import { expect, test } from '@jest/globals';
import { Budget } from '../../../shared/grpc-server/budget.ts';
import { whoGivesWay } from '../../../shared/grpc-server/giving-way.ts';
import { relieveHeap } from '../../../shared/grpc-server/relief.ts';
import { heapAlarm, heapLimit } from '../../../shared/platform/heap.ts';

type Holding = readonly [name: string | undefined, address: string, amount: number];

/** The positions of those that give way, where the limit is 100. */
function losers(...holdings: readonly Holding[]): number[] {
  const holders = holdings.map(([name, address, amount], at) => ({ name, address, amount, at }));
  return whoGivesWay(holders, ({ amount }) => amount, 100).map(({ at }) => at);
}

test('what one certificate holds counts together, from whatever address', () => {
  expect(losers(['ann', 'a', 40], ['bob', 'b', 30], ['bob', 'c', 31])).toEqual([1, 2]);
  expect(losers(['ann', 'a', 40], ['bob', 'b', 30], ['eve', 'b', 31])).toEqual([0]);
});

test('callers without a certificate give way first, the address with most before the others, but keep a tenth', () => {
  expect(losers(['ann', 'a', 90], [undefined, 'a', 5], [undefined, 'b', 3], [undefined, 'b', 3])).toEqual([2, 3]);
  expect(losers(['ann', 'a', 91], [undefined, 'a', 5], [undefined, 'b', 5])).toEqual([0]);
});

test('of equal callers the first gives way, and none that holds nothing', () => {
  expect(losers(['ann', 'a', 5], [undefined, 'b', 5])).toEqual([0]);
  expect(losers([undefined, 'a', 0])).toEqual([]);
});

test.each([
  ['callers without a certificate', undefined, 'first'],
  ['another certificate', 'eve', 'first'],
  ['its own certificate (control)', 'ann', 'slow'],
])('a slow body by HTTP/1 meets many faster ones of %s', (_, name, loser) => {
  const bodies = new Budget(100);
  const ended: string[] = [];
  const body = (label: string, of: string | undefined) => ({ name: of, address: 'a', end: () => ended.push(label) });
  bodies.hold(body('slow', 'ann'), 40);
  for (const label of ['first', 'second', 'third']) bodies.hold(body(label, name), 25);
  expect(ended).toEqual([loser]);
});

test.each([
  ['costs the caller with the most calls its busiest connections, and spares members', [10, 30, 20, 25], [30, 25]],
  ['costs nobody a connection while all callers have few calls', [7, 8], []],
])('a full heap %s', (_, greedy, expected) => {
  const closed: number[] = [];
  const of = (name: string, size: number): never =>
    ({ name, address: '', calls: { size }, isTrusted: name === 'member', refuse: () => closed.push(size) }) as never;
  relieveHeap([of('member', 500), of('other', 12), ...greedy.map((size) => of('greedy', size))], 'full');
  expect(closed).toEqual(expected);
});

test('the limit of the heap is the last one that Node was given', () => {
  expect(heapLimit(['--disable-proto=delete --max-old-space-size=640', '--max_old_space_size=320'])).toBe(
    320 * 2 ** 20,
  );
});

test('a heap that stays full raises one alarm, and another only if it grows or was relieved in between', () => {
  expect([70, 76, 77, 76, 80, 50, 75].filter(heapAlarm(100))).toEqual([76, 80, 75]);
});
