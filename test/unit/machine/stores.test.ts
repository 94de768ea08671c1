/** Goal: no client takes a new store for a deleted one. Method: the list of stores over rows in memory. */
import { beforeEach, expect, test } from '@jest/globals';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { stores } from '#shared/machine/stores.ts';
import { MemoryRows } from '../../support/store.ts';

let rows: MemoryRows;
beforeEach(() => {
  rows = new MemoryRows();
});

const replay = (command: object): unknown => decodeJson(stores.apply(encodeJson(command), rows) as Uint8Array);
/** `settled`: what the learner adds after its check. */
const execute = (command: object, settled = {}): unknown =>
  replay({ ...(decodeJson(stores.check(encodeJson(command), stores.version!)) as object), ...settled });

function createAndDelete(name: string, revision: number): void {
  execute({ create: name });
  execute({ delete: name }, { revision });
}

test('a store under a new name gets a port that no store had, and begins at revision 1', () => {
  createAndDelete('a', 500);
  expect(execute({ create: 'b' })).toMatchObject({ store: { port: 20, from: 1 } });
});

test('one under a name that was used begins above the revisions of that name', () => {
  createAndDelete('a', 500);
  createAndDelete('b', 900);
  expect(execute({ create: 'a' })).toMatchObject({ store: { port: 30, from: 501 } });
});

test('the port of a deleted store is given to whoever names it, above all revisions that were served there', () => {
  createAndDelete('a', 500);
  expect(execute({ create: 'b', port: 10 })).toMatchObject({ store: { port: 10, from: 501 } });
  // The port that b would have had.
  expect(execute({ create: 'c' })).toMatchObject({ store: { port: 30, from: 1 } });
  expect(execute({ create: 'd', port: 40 })).toMatchObject({ store: { port: 40, from: 1 } });
});

test.each([
  [10, 'store "a" has'],
  [15, 'a multiple of 10, up to 20'],
  [30, 'a multiple of 10, up to 20'],
])('the port +%i cannot be named', (port, why) => {
  execute({ create: 'a' });
  expect(execute({ create: 'b', port })).toEqual({ refused: expect.stringContaining(why) });
});

test('once all ports were used, one must be named', () => {
  expect(execute({ create: 'a' }, { used: 2_000 })).toEqual({ refused: expect.stringContaining('--port-offset') });
  expect(execute({ create: 'a', port: 10 }, { used: 2_000 })).toMatchObject({ store: { number: 2_001, port: 10 } });
});

test('commands of 0.2.0 keep their results and rows; as they kept no names, any name may have been used', () => {
  replay({ create: 'a', seen: null });
  replay({ delete: 'a', revision: 500, seen: null });
  const store = { name: 'b', number: 3, port: 10, from: 501, changed: 3 };
  expect(replay({ create: 'b', seen: null })).toEqual({ store });
  expect([...rows.range(new Uint8Array(0))].map(({ value }) => Buffer.from(value).toString())).toEqual([
    JSON.stringify(store),
    '{"last":3,"revision":500,"changes":3,"deleted":2}',
  ]);
  expect(execute({ create: 'a' })).toMatchObject({ store: { port: 30, from: 501 } });
});

test('facts about the cluster outlast changes of the stores, and are no store themselves', () => {
  execute({ backup: 'expected' });
  replay({ restoredAs: 'new' });
  createAndDelete('a', 500);
  const list = (): unknown => decodeJson(stores.read(encodeJson({}), rows));
  expect(list()).toEqual({ stores: [], last: 2, changes: 2, backup: 'expected', restoredAs: 'new' });
  execute({ backup: 'none' });
  expect(list()).toMatchObject({ backup: 'none', restoredAs: 'new' });
});

test.each([
  [{ restoredAs: 'new' }, 'the field "restoredAs" is not known'],
  [{ backup: true }, '"backup" is "expected" or "none"'],
  [{ create: 'a', backup: 'none' }, 'the field "backup" is not known'],
])('a client cannot send %j', (command, why) => {
  expect(() => execute(command)).toThrow(why);
});
