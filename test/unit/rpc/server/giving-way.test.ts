/** Goal: who has most gives way, and callers without a certificate before all. Method: holders without a network. */
import { expect, test } from '@jest/globals';
import { Budget } from '../../../../shared/rpc/server/budget.ts';
import { FRAME } from '../../../../shared/rpc/server/frames.ts';
import { inOrderOfGivingWay, whoGivesWay } from '../../../../shared/rpc/server/giving-way.ts';
import type { Load } from '../../../../shared/rpc/server/giving-way.ts';
import { bytesOf, relieveHeap, relieveMemory, Room } from '../../../../shared/rpc/server/relief.ts';
import { heapAlarm, heapLimit } from '../../../../shared/process/heap.ts';
import { defendMemory, memoryLimit } from '../../../../shared/rpc/memory.ts';
import { FakeCaller, makeHub } from './fake-caller.ts';
import { call, frame, request, uint32 } from './raw-client.ts';
import { ECHO } from './routes.ts';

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

/** What one look does with a memory of 1,000. `loads`: the bytes of each connection, by caller. */
function defended(others: number, garbage: number, loads: Readonly<Record<string, readonly number[]>>): string[] {
  const done: string[] = [];
  const all = Object.entries(loads).flatMap(([name, sizes]) =>
    sizes.map((bytes) => ({ name, address: '', bytes, end: () => done.push(`${name} ${bytes}`) })),
  );
  const used = (): number => others + bytesOf(all) + (done.includes('collect') ? 0 : garbage);
  defendMemory({ limit: 1_000, used, collect: () => done.push('collect') }, () => all);
  return done;
}

test('a full memory costs the caller that holds most its largest loads, and no more than is needed', () => {
  const loads = { sound: [90], greedy: [50, 70, 60, 80, 40, 30] };
  expect(defended(90, 0, loads)).toEqual(['collect', 'greedy 80', 'greedy 70']);
  expect(defended(70, 0, loads)).toEqual([]);
});

test('callers that hold as much as one another all give way', () => {
  const loads = { ann: [51, 51, 51, 51], bob: [50, 50, 50, 50] };
  expect(defended(190, 0, loads)).toEqual(['collect', 'ann 51', 'bob 50', 'ann 51', 'bob 50']);
});

test('callers without a certificate free the memory first, until they hold only a tenth', () => {
  const ended: string[] = [];
  const of = (name: string | undefined, address: string, bytes: number): Load => ({
    name,
    address,
    bytes,
    end: () => ended.push(address),
  });
  const loads = [of('ann', 'a', 700), of(undefined, 'b', 120), of(undefined, 'c', 100), of(undefined, 'd', 80)];
  relieveMemory(loads, 500, 'full');
  expect(ended).toEqual(['b', 'c', 'a']);
});

test.each([100, 3_000, 100_000])('with a limit of %i, loads go in the order in which their callers give way', (max) => {
  // No two sums of these sizes are equal, so no tie decides.
  const loads: Load[] = [5, 0, 9, 3, 7, 1, 8, 2, 6, 4, 10].map((power, at) => ({
    name: at % 3 === 0 ? undefined : `client ${at % 4}`,
    address: String(at % 2),
    bytes: 2 ** power,
    end: () => undefined,
  }));
  const left = new Set(loads);
  for (const { load, held } of inOrderOfGivingWay(loads, max)) {
    const own = whoGivesWay(left, ({ bytes }) => bytes, max);
    expect([load.bytes, held]).toEqual([Math.max(...own.map(({ bytes }) => bytes)), bytesOf(own)]);
    left.delete(load);
  }
  expect(left.size).toBe(0);
});

test('freeing the memory does not look at all callers anew for each one that gives way', () => {
  let [looks, ended] = [0, 0];
  const loads = Array.from({ length: 1_000 }, (_, at) => ({
    name: undefined,
    get address() {
      looks++;
      return String(at);
    },
    bytes: 1,
    end: () => ended++,
  }));
  relieveMemory(loads, 600, 'full');
  expect(ended).toBe(600);
  expect(looks).toBeLessThan(10_000);
});

test('garbage is collected, and costs nobody anything', () => {
  expect(defended(100, 300, { ann: [300] })).toEqual(['collect']);
});

test('callers that hold little go on in a memory that something else has filled', () => {
  expect(defended(800, 0, { ann: [60, 65] })).toEqual([]);
  expect(defended(800, 0, { ann: [60, 70] })).toEqual(['collect', 'ann 70']);
});

test('the limit of the memory is that of the container, or else that of the machine', () => {
  expect([10, 0, 2 ** 64].map((constrained) => memoryLimit(constrained, 100))).toEqual([10, 100, 100]);
});

test('half requests, unread answers and unread messages are freed for the memory, but not those of members', () => {
  let isMember = false;
  const room = new Room();
  const hub = { ...makeHub(new Map([['/t/Echo', ECHO]])), room, admit: () => isMember };
  room.servers.add(hub.open);
  const [idle, half, mute, member] = [1, 2, 3, 4].map(() => FakeCaller.greeted(hub));
  const begun = frame(FRAME.data, 0, 1, Buffer.concat([Buffer.from([0]), uint32(9_000), Buffer.alloc(1_000)]));
  const noWindow = frame(FRAME.settings, 0, 0, Buffer.concat([Buffer.from([0, 4]), uint32(0)]));
  half?.send(call(1, '/t/Echo'), begun);
  mute?.send(noWindow, call(1, '/t/Echo'), request(1, Buffer.alloc(2_000)));
  isMember = true;
  member?.send(call(1, '/t/Echo'), begun);
  const holder = { name: undefined, address: '' };
  for (const backlog of [room.backlog, room.trustedBacklog])
    backlog.add({ holder, shed: (_, refusal) => hub.refusals.push(refusal) }, 3_000, 0);
  const sizes = (): number[] => [...room.loads()].map(({ bytes }) => bytes);
  expect(sizes()).toEqual([0, 1_005, 2_005, 4_024]);
  relieveMemory([...room.loads()], Infinity, 'full');
  expect([idle, half, mute, member].map((each) => each?.socket.destroyed)).toEqual([false, true, true, false]);
  expect([sizes(), hub.refusals]).toEqual([
    [0, 0, 0],
    ['memory', 'memory', 'memory'],
  ]);
});
