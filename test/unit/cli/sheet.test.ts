/** Goal: what people read fits their terminal, loses nothing, and has colours only where they are wanted. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { logsSummary, stoppedUnseen } from '../../../services/cli/commands/log-rows.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { storeLog } from '#shared/kv/log.ts';
import { placesOf } from '#shared/ops/store/served.ts';
import type { Member } from '#shared/ops/gather.ts';
import { logRows } from '#shared/ops/log-rows.ts';
import type { LogRow } from '#shared/ops/log-rows.ts';
import { processIo } from '../../../services/cli/io.ts';
import { Sheet } from '../../../services/cli/sheet.ts';

function printed(io: { columns?: number; color?: boolean }, print: (sheet: Sheet) => void): string[] {
  const sheet = new Sheet(io);
  print(sheet);
  return sheet.lines;
}

test('a sentence is broken between words', () => {
  const lines = printed({ columns: 12 }, (sheet) => sheet.paragraph('one  two three four a-very-long-word five'));
  expect(lines).toEqual(['one  two', '  three four', '  a-very-long-word', '  five']);
});

test('a cell that would make a table too wide gets a line of its own, and notes stand below their row', () => {
  const rows = [{ cells: ['a', 'b'], notes: ['a note'] }, { cells: ['a-long-name', 'some-address'] }];
  const table = (columns: number, long: string): string[] =>
    printed({ columns }, (sheet) => sheet.table(['log', 'at'], rows, { long })).slice(1);
  expect(table(25, 'log')).toEqual(['a            b', '  a note', 'a-long-name  some-address']);
  expect(table(24, 'log')).toEqual(['a    b', '  a note', 'a-long-name', '     some-address']);
  expect(table(24, 'at')).toEqual(['a            b', '  a note', 'a-long-name', '  some-address']);
});

test('only states have colours, and they move nothing', () => {
  const table = (color: boolean): string[] =>
    printed({ color }, (sheet) => sheet.table(['state', 'log'], [{ cells: [{ text: 'down', tone: 'bad' }, 'down'] }]));
  expect(table(true)).toEqual(['state  log', '\u001b[31mdown\u001b[39m   down']);
  expect(table(false)).toEqual(['state  log', 'down   down']);
});

test('the state that begins a paragraph has its colour', () => {
  const lines = printed({ color: true }, (sheet) => sheet.paragraph('OK: all is well', { text: 'OK', tone: 'good' }));
  expect(lines).toEqual(['\u001b[32mOK\u001b[39m: all is well']);
});

const { isTTY } = process.stdout;
afterEach(() => {
  process.stdout.isTTY = isTTY;
  jest.restoreAllMocks();
});

test.each([
  [true, {}, true],
  [false, {}, false],
  [true, { NO_COLOR: '1' }, false],
  [true, { TERM: 'dumb' }, false],
])('with terminal %s and the environment %j, colour is %s', (isTerminal, env, color) => {
  process.stdout.isTTY = isTerminal;
  jest.replaceProperty(process, 'env', env);
  expect(processIo(new AbortController().signal).color).toBe(color);
});

test('the first line of logs names a log that is stopped', () => {
  const row = (log: string, ...notes: string[]) =>
    ({ log, state: 'led', notes, isStopped: notes.join().includes('STOPPED') }) as unknown as LogRow;
  expect(logsSummary([row('a'), row('b', 'kept: 3 slots')])).toBe('2 logs: 2 with a leader, none stopped');
  expect(logsSummary([row('a')], false, false)).toBe('1 log: 1 with a leader; no learner tells which are stopped');
  expect(logsSummary([row('a')], true)).toBe('1 log shown: 1 with a leader, none of these stopped');
  expect(logsSummary([row('a'), row('b', 'STOPPED at learner 1: x')])).toMatch(/^STOPPED: 1 of 2 logs \(b\)/);
});

test('a stopped log that is not among the rows is named too', () => {
  const learner = (...logs: string[]) =>
    ({ response: { role: 'learner', status: { stopped: logs.map((log) => ({ log })) } } }) as unknown as Member;
  const rows = [{ log: 'a' }] as LogRow[];
  expect(stoppedUnseen(rows, [learner('a'), learner()])).toBeUndefined();
  expect(stoppedUnseen(rows, [learner('a', 'z'), learner('z')])).toMatch(/^STOPPED: z, not shown here; see --all/);
});

test('a learner that answers and has nothing of a log has applied 0; one that is silent is left out', () => {
  const learner = (id: number, logs: object[]) => ({ id, response: { role: 'learner', logs } });
  const log = { log: 'orders', applied: 21, seen: 21, stopped: '', waitsFor: '' };
  const members = [learner(1, [log]), learner(2, []), { id: 3, response: 'no answer' }];
  expect(logRows(members as never)[0]?.applied).toEqual({ 1: 21, 2: 0 });
});

test('a log has no known floor unless an acceptor answers that takes part', () => {
  const log = { log: 'orders', applied: 21, seen: 21, stopped: '', waitsFor: '' };
  const floorWith = (response: unknown): unknown =>
    logRows([
      { id: 1, response: { role: 'learner', logs: [log] } },
      { id: 1, response },
    ] as never)[0]?.floor;
  const acceptor = (speaks: boolean): unknown => ({ role: 'acceptor', status: { speaks }, logs: [] });
  expect(['no answer', acceptor(false), acceptor(true)].map(floorWith)).toEqual([null, null, 0]);
});

test('learners alone tell neither the watermark nor the leader of a log', () => {
  const log = { log: 'orders', applied: 21, seen: 21, stopped: '', waitsFor: '' };
  const learner = { id: 1, response: { role: 'learner', logs: [log] } };
  const alone = logRows([learner] as never);
  expect([alone[0]?.watermark, logsSummary(alone)]).toEqual([null, expect.stringContaining('leaders unknown')]);
  const both = logRows([
    learner,
    { id: 1, response: { role: 'acceptor', status: { speaks: true }, logs: [] } },
  ] as never);
  expect([both[0]?.watermark, logsSummary(both)]).toEqual([0, expect.stringContaining('0 with a leader')]);
});

test('a store lists the address of a learner once, although that one has answered twice', () => {
  const stores = [
    { number: 1, name: 'default', url: 'http://a:2379', failure: '', isFull: false, groups: ['default'] },
  ];
  const learners = ['a:1', 'b:1'].map((address) => ({ address, stores, stopped: [], lacking: [] }));
  expect(placesOf({ number: 1 } as never, learners as never).urls).toEqual(['http://a:2379']);
});

test('a store has no address at a learner that has stopped its log', () => {
  const stores = [
    { number: 1, name: 'default', url: 'http://a:2379', failure: '', isFull: false, groups: ['default'] },
  ];
  const at = (...logs: string[]) =>
    placesOf(DEFAULT_STORE, [{ address: 'a:7301', stores, stopped: logs.map((log) => ({ log })), lacking: [] }]);
  expect(at('other')).toEqual({ urls: ['http://a:2379'], notServed: [] });
  expect(at(storeLog(1))).toEqual({ urls: [], notServed: [expect.stringContaining('its log is stopped')] });
});

test('a store has no address at a learner that lacks dropped values of its log', () => {
  const stores = [
    { number: 1, name: 'default', url: 'http://a:2379', failure: '', isFull: false, groups: ['default'] },
  ];
  const at = (log: string) => placesOf(DEFAULT_STORE, [{ address: 'a:7301', stores, stopped: [], lacking: [log] }]);
  expect(at('other').urls).toEqual(['http://a:2379']);
  expect(at(storeLog(1))).toEqual({ urls: [], notServed: [expect.stringContaining('it lacks values')] });
});

test('a store has no address at a learner of another cluster', () => {
  const stores = [
    { number: 1, name: 'default', url: 'http://a:2379', failure: '', isFull: false, groups: ['default'] },
  ];
  expect(placesOf(DEFAULT_STORE, [{ address: 'a:7301', stores, stopped: [], lacking: [], isOther: true }])).toEqual({
    urls: [],
    notServed: [expect.stringContaining('another cluster')],
  });
});
