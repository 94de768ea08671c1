/** `synodctl kv undo` from a store's history: command lines in this process, against a store on a log in memory. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { KVService, PutRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Peer } from '../support/etcd-peer.ts';
import { LocalStore } from '../support/local-store.ts';
import { utf8 } from '../support/store.ts';
import { synodctl } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';

let store: LocalStore;
let peer: Peer;
beforeEach(async () => {
  store = await LocalStore.start({ quotaBytes: 2 ** 30 });
  peer = new Peer(store.address);
});
afterEach(async () => {
  peer.close();
  await store.stop();
});

const kv = (line: string, io: Partial<Io> = {}): Promise<Result> =>
  synodctl(store.address, ['kv', ...line.split(' ')], io);
const listed = async (prefix: string): Promise<string[]> => (await kv(`get ${prefix} --prefix`)).out;
const parsed = ({ out }: Result): unknown[] => out.map((line) => JSON.parse(line) as unknown);

/** Resolves to the revision afterwards. */
async function run(...lines: string[]): Promise<number> {
  for (const line of lines) expect(await kv(line)).toMatchObject({ code: 0 });
  return store.node.head.revision;
}

/** A person who says yes, while others run these commands. */
function yesAfter(...lines: string[]): Partial<Io> {
  const typing = async function* (): AsyncGenerator<string> {
    await run(...lines);
    yield 'yes\n';
  };
  return { input: typing() };
}

async function fill(keys: readonly string[], value: (key: string) => string): Promise<number> {
  for (let at = 0; at < keys.length; at += 100) {
    const success = keys.slice(at, at + 100).map((key) => ({
      request: { $case: 'requestPut', value: { key: utf8(key), value: utf8(value(key)) } } as const,
    }));
    expect(await peer.call(KVService.txn, TxnRequest.fromPartial({ success }))).toMatchObject({ succeeded: true });
  }
  return store.node.head.revision;
}

const numbered = (count: number): string[] => Array.from({ length: count }, (_, n) => `a/${n}`);

test('shows what differs under the prefix, and writes only that, only after a yes', async () => {
  const past = await run('put a/gone 1', 'put a/other 1', 'put a/same 1', 'put b 1');
  const present = await run('del a/gone', 'put a/other 2', 'put a/new 2', 'put a/same 1', 'put b 2');
  const shown = ['create\ta/gone', 'delete\ta/new', 'change\ta/other', '1 to create, 1 to change, 1 to delete'];
  const undo = `undo --prefix a/ --to ${past}`;
  expect(await kv(`${undo} --dry-run --yes`)).toEqual({ code: 0, out: shown, err: [] });
  expect(await kv(undo)).toEqual({ code: 1, out: shown, err: ['Go on? Type yes:', expect.stringContaining('--yes')] });
  expect(store.node.head.revision).toBe(present);

  const done = `3 keys undone; --to ${present} takes that back`;
  expect(await kv(undo, yesAfter())).toMatchObject({ code: 0, out: [...shown, done] });
  expect(await listed('')).toEqual(['a/gone\t1', 'a/other\t1', 'a/same\t1', 'b\t2']);
  expect(await kv(undo)).toEqual({ code: 0, out: ['nothing to undo'], err: [] });
  expect(store.node.head.revision).toBe(present + 1);

  await run(`undo --all --to ${present} --yes`);
  expect(await listed('')).toEqual(['a/new\t2', 'a/other\t2', 'a/same\t1', 'b\t2']);
});

test('leaves each key that changed after it was shown, and needs no history by then', async () => {
  const past = await run('put a/1 old', 'put a/2 old', 'put a/3 old', 'put a/4 old');
  const present = await run('del a/1', 'put a/2 bad', 'put a/3 bad', 'put a/4 bad', 'put a/5 bad');
  const meanwhile = yesAfter('put a/1 new', 'put a/2 new', 'del a/3', 'put a/5 new', 'put a/6 new', 'compact --keep 1');
  const result = await kv(`undo --prefix a/ --to ${past} --json`, meanwhile);
  expect(result.code).toBe(1);
  expect(parsed(result).slice(4)).toEqual([
    { type: 'delete', key: 'a/5', lease: null, leaseEnded: false },
    { stage: 'planned', create: 1, change: 3, delete: 1, skip: 0, keep: 0, revision: present },
    ...['a/1', 'a/2', 'a/3', 'a/5'].map((key) => ({ type: 'left', key, reason: 'changed' })),
    { stage: 'done', written: 1, left: 4, revision: present },
  ]);
  expect(await listed('a/')).toEqual(['a/1\tnew', 'a/2\tnew', 'a/4\told', 'a/5\tnew', 'a/6\tnew']);
});

test('gives keys their leases again, and brings back those of an ended lease only on request', async () => {
  await run('lease grant 600 a1', 'lease grant 600 a2', 'lease grant 600 a3');
  await run('put a/ended x --lease a1', 'put a/renewed x --lease a1');
  const past = await run('put a/late x --lease a2', 'put a/lives x --lease a3');
  await run('lease revoke a1', 'del a/late', 'put a/lives x', 'put a/renewed x --lease a3');
  const undo = `undo --prefix a/ --to ${past}`;
  expect((await kv(undo, yesAfter('lease revoke a2'))).out).toEqual([
    expect.stringMatching(/^skip\ta\/ended\t\(lease 0*a1 has ended\)$/),
    expect.stringMatching(/^create\ta\/late\t\(lease 0*a2\)$/),
    expect.stringMatching(/^change\ta\/lives\t\(lease 0*a3\)$/),
    expect.stringMatching(/^1 key skipped.*--without-lease/),
    '1 to create, 1 to change, 0 to delete',
    'left\ta/late\t(its lease ended after it was shown)',
    expect.stringMatching(/^1 key undone, 1 left/),
  ]);
  await run(`${undo} --without-lease --yes`, 'lease revoke a3');
  expect(await listed('a/')).toEqual(['a/ended\tx', 'a/late\tx']);
});

test('goes on where Ctrl-C has stopped it, over many pages and transactions', async () => {
  const past = await fill([...numbered(1_500), `a/${'long'.repeat(1_000)}`], (key) => key.slice(0, 9));
  const before = await listed('a/');
  await run('del a/1 --prefix', 'del a/l --prefix');
  await fill(numbered(2_000).slice(400, 1_800), () => 'bad');
  const abort = new AbortController();
  const submit = store.node.submit.bind(store.node);
  const submits = jest.spyOn(store.node, 'submit').mockImplementation((...given) => {
    if (submits.mock.calls.length === 3) abort.abort();
    return submit(...given);
  });
  const undo = `undo --prefix a/ --to ${past} --yes`;
  expect(await kv(undo, { signal: abort.signal })).toMatchObject({
    code: 3,
    err: [expect.stringMatching(/interrupted; at least [23]00 of 1512 keys are undone: run the same command again/)],
  });
  expect((await kv(undo)).out.at(-1)).toMatch(/^1[23]12 keys undone/);
  expect(await listed('a/')).toEqual(before);
});

test('writes large values one by one, and names one that fits into no transaction', async () => {
  const largest = 1.5 * 2 ** 20 - 16;
  for (const [n, bytes] of [2 ** 20, largest, 2 ** 20].entries()) {
    const put = PutRequest.create({ key: utf8(`a/${n}`), value: Buffer.alloc(bytes, n) });
    expect(await peer.call(KVService.put, put)).toHaveProperty('header');
  }
  const past = store.node.head.revision;
  await run('del a/ --prefix');
  const { code, out } = await kv(`undo --prefix a/ --to ${past} --yes`);
  expect([code, out.at(-2)]).toEqual([1, expect.stringMatching(/^left\ta\/1\t\(it is too large/)]);
  expect((await kv('get a/ --prefix --keys-only')).out).toEqual(['a/0', 'a/2']);
});

test.each([
  ['--to 3', 2, '--all'],
  ['--prefix= --to 3', 2, '--all'],
  ['--prefix a --all --to 3', 2, 'not both'],
  ['--prefix a', 2, '--to'],
  ['--prefix a --to 0', 2, '--to'],
  ['--prefix a --to soon', 2, '--to'],
  ['--prefix a --to 2026-01-02T03:04:05Z', 1, '--from'],
  ['--revision 4 --to 3', 2, 'neither --to nor --from'],
  ['--revision 2', 1, 'compacted'],
  ['--revision 3', 1, 'compacted'],
  ['--revision 99', 1, 'future revision'],
  ['--prefix a --to 2', 1, '--from'],
  ['--prefix a --to 99', 1, 'future revision'],
])('refuses %s', async (flags, code, cause) => {
  const present = await run('put a 1', 'put a 2', 'put a 3', 'compact 3');
  expect(await kv(`undo ${flags} --yes`)).toEqual({ code, out: [], err: [expect.stringContaining(cause)] });
  expect(store.node.head.revision).toBe(present);
});
