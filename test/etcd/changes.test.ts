/** `synodctl kv changes`, `kv top`, and the times and users of the history: command lines in this process, against a store in memory. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import type { Change } from '#shared/kv/command.ts';
import { LocalStore } from '../support/local-store.ts';
import { requestOf, utf8 } from '../support/store.ts';
import { synodctl } from '../support/synodctl.ts';

const START_MS = Date.UTC(2027, 0, 5, 9);
const atMinute = (minute: number) => new Date(START_MS + minute * 60_000).toISOString();
const SINCE_START = `--since ${atMinute(0)}`;

let store: LocalStore;
let minute: number;
beforeEach(async () => {
  minute = 0;
  store = await LocalStore.start({ quotaBytes: 2 ** 30 });
  store.log.unixMs = () => START_MS + minute * 60_000;
});
afterEach(() => store.stop());

const kv = (line: string) => synodctl(store.address, ['kv', ...line.split(' ')]);
const json = async (line: string) => (await kv(`${line} --json`)).out.map((each) => JSON.parse(each));
const listed = async () => (await synodctl(store.address, ['kv', 'get', '', '--prefix'])).out;

/** Each request comes a minute after the one before. */
function submit(user: string, $case: Change['$case'], value: object) {
  minute++;
  return store.node.submit(requestOf($case, value, { user }));
}
const put = (user: string, key: string, value = 'v') => submit(user, 'put', { key: utf8(key), value: utf8(value) });
const remove = (user: string, key: string, end = '') =>
  submit(user, 'deleteRange', { key: utf8(key), rangeEnd: utf8(end) });
const putAll = (user: string, keys: string[]) =>
  submit(user, 'txn', {
    success: keys.map((key) => ({ request: { $case: 'requestPut', value: { key: utf8(key), value: utf8('v') } } })),
  });

test('the history of a key has the time and the user of each change', async () => {
  await put('ann', 'a');
  await remove('', 'a');
  expect(await json('history a')).toMatchObject([
    { type: 'put', time: atMinute(1), user: 'ann' },
    { type: 'del', time: atMinute(2), user: null },
  ]);
  await put('bob\tthe\nbuilder', 'a');
  expect((await kv('history a')).out[2]).toMatch(/^4\tput\tv\t\(2027-01-0\d [\d:]+ by "bob\\tthe\\nbuilder"\)$/);
});

test('changes lists each revision once with all its keys, across pages, and a large deletion can be reverted', async () => {
  for (let round = 0; round < 30; round++)
    await putAll(
      'ann',
      Array.from({ length: 70 }, (_, at) => `a/${round}/${at}`),
    );
  await remove('bob', 'a/', 'a0');
  await put('ann', 'a/0/0', 'later');
  const all = await json(`changes ${SINCE_START}`);
  expect(all.map(({ revision }) => revision)).toEqual(Array.from({ length: 32 }, (_, at) => 33 - at));
  expect(all.slice(2).map(({ puts }) => puts)).toEqual(Array(30).fill(70));
  const deletion = { revision: 32, time: atMinute(31), user: 'bob', puts: 0, deletions: 2_100, key: 'a/0/0' };
  expect(await json(`changes ${SINCE_START} --min-keys 100`)).toEqual([deletion]);
  expect((await kv(`changes --since ${atMinute(30.5)}`)).out).toEqual([
    expect.stringMatching(/^33\t.*\tann\t1 put\ta\/0\/0$/),
    expect.stringMatching(/^32\t.*\tbob\t2100 deleted\ta\/0\/0 …$/),
  ]);
  expect(await kv('undo --revision 32 --yes')).toMatchObject({ code: 0 });
  const after = await listed();
  expect([after.length, after[0]]).toEqual([2_100, 'a/0/0\tlater']);
});

test('changes says so if the history begins later than it was asked for', async () => {
  for (const key of ['a', 'b', 'c']) await put('', key);
  expect(await kv(`changes ${SINCE_START}`)).toMatchObject({ code: 0, err: [] });
  await kv('compact 3');
  const { out, err } = await kv(`changes ${SINCE_START}`);
  expect([out.length, err]).toEqual([2, [expect.stringContaining('does not reach back')]]);
});

test('top adds keys, bytes and recent writes up by prefix, and writes by user', async () => {
  await put('ann', '/registry/pods/a', 'x'.repeat(100));
  await putAll('ann', ['/registry/pods/b', '/registry/leases/a', '/registry/events/a', '/registry/top', 'other']);
  await remove('bob', '/registry/events/a');
  await put('bob', 'other');
  expect((await json(`top ${SINCE_START}`))[0].prefixes.map(({ key, keys }) => [key, keys])).toEqual([
    ['/registry/', 4],
    ['', 1],
  ]);
  expect(await json(`top --prefix /registry/ --since ${atMinute(1.5)}`)).toEqual([
    {
      since: atMinute(1.5),
      prefixes: [
        { key: '/registry/pods/', keys: 2, bytes: 133, writes: 1 },
        { key: '/registry/leases/', keys: 1, bytes: 19, writes: 1 },
        { key: '/registry/', keys: 1, bytes: 14, writes: 1 },
        { key: '/registry/events/', keys: 0, bytes: 0, writes: 2 },
      ],
      users: [
        { user: 'ann', writes: 4 },
        { user: 'bob', writes: 1 },
      ],
    },
  ]);
  expect((await kv(`top ${SINCE_START} --prefix /registry/ --limit 1`)).out.slice(1, 3)).toEqual([
    expect.stringMatching(/^\/registry\/pods\/ +2 +133 B +2$/),
    'and 3 smaller prefixes (--limit)',
  ]);
});

test('undo --revision reverts what that revision did, and keeps every key that was written later', async () => {
  await putAll('', ['changed', 'deleted', 'deleted-again', 'rewritten']);
  const puts = ['changed', 'created', 'rewritten'].map((key) => ({
    request: { $case: 'requestPut', value: { key: utf8(key), value: utf8('bad') } },
  }));
  const deletion = { request: { $case: 'requestDeleteRange', value: { key: utf8('d'), rangeEnd: utf8('e') } } };
  await submit('', 'txn', { success: [...puts, deletion] });
  for (const key of ['rewritten', 'deleted-again', 'new']) await put('', key, 'later');
  await remove('', 'deleted-again');
  expect((await kv('undo --revision 3 --prefix c --dry-run')).out).toHaveLength(3);
  const { code, out } = await kv('undo --revision 3 --yes');
  expect([code, out.slice(0, -1)]).toEqual([
    0,
    [
      ...['change\tchanged', 'delete\tcreated', 'create\tdeleted', 'keep\tdeleted-again', 'keep\trewritten'],
      ...['2 keys kept, because of later writes', '1 to create, 1 to change, 1 to delete'],
    ],
  ]);
  expect(await listed()).toEqual(['changed\tv', 'deleted\tv', 'new\tlater', 'rewritten\tlater']);
  expect((await kv('undo --revision 3 --yes')).out.at(-1)).toBe('nothing to undo');
});

test('undo --to takes a time from the history, and refuses one that is compacted', async () => {
  for (const value of ['1', '2', '3', '4']) await put('', 'a', value);
  expect(await kv(`undo --all --yes --to ${atMinute(2.5)}`)).toMatchObject({ code: 0 });
  expect(await listed()).toEqual(['a\t2']);
  await kv('compact 4');
  const refused = { code: 1, out: [], err: [expect.stringContaining('does not reach back')] };
  expect(await kv(`undo --all --yes --to ${atMinute(2.5)}`)).toEqual(refused);
  expect(await kv(`undo --all --yes --to ${atMinute(3)}`)).toMatchObject({ code: 0 });
  expect(await listed()).toEqual(['a\t3']);
});
