/**
 * Goal: commands that change limits or delete data do only what was asked, and a person is asked first.
 * Method: command lines in this process, against a real cluster.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { listens } from '#shared/rpc/listens.ts';
import { built, eventually, Harness, ROOT } from '../support/cluster.ts';
import { synodctl } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';

jest.setTimeout(240_000);

let harness: Harness;
beforeAll(async () => {
  await built();
  harness = await Harness.start();
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
});

const MIB = 2 ** 20;

/** Runs as a script does, unless `io` says otherwise. */
function ctl(line: string, io: Partial<Io> = {}): Promise<Result> {
  const env = { SYNOD_PORT_BASE: String(harness.cluster.portBase), SYNOD_SECRET: harness.cluster.secret };
  return synodctl('', line.split(' '), { env, listens, piped: true, ...io });
}

async function json(line: string): Promise<Record<string, unknown>[]> {
  const { code, out, err } = await ctl(`${line} --json`);
  expect({ line, code, err }).toEqual({ line, code: 0, err: [] });
  return out.map((each) => JSON.parse(each) as Record<string, unknown>);
}

const answering = (answer: string): Partial<Io> => ({ piped: false, input: Readable.from([`${answer}\n`]) });
const findStore = async (name: string): Promise<unknown> =>
  (await json('store list')).find((each) => each['name'] === name);

/** Returns the flag that leads to the store. It always takes the same port: further ones may belong to another test. */
async function createStore(words: string): Promise<string> {
  const [store] = await json(`store create ${words} --port-offset 10`);
  return `--endpoint ${(store?.['urls'] as string[])[0]}`;
}

test('store set changes only the limits that it names, and none lifts one', async () => {
  await createStore('a --keep-revisions 1000 --keep-time 1h');
  expect(await json('store set a --quota 4MiB')).toMatchObject([
    { quota: 4 * MIB, keepMs: 3_600_000, keepRevisions: 1_000 },
  ]);
  await json('store set a --keep-time none --keep-revisions 5');
  expect(await ctl('store set a')).toMatchObject({ code: 2 });
  expect(await findStore('a')).toMatchObject({ quota: 4 * MIB, keepMs: null, keepRevisions: 5 });
  await json('store delete a');
});

test('log keep changes only the limits that it names, and none lifts one', async () => {
  await json('log keep kept --slots 1000');
  expect(await json('log keep kept --bytes 1MiB')).toMatchObject([{ slots: 1_000, bytes: MIB }]);
  await json('log keep kept --slots none');
  expect(await ctl('log keep kept')).toMatchObject({ code: 2 });
  expect(await json('log kept')).toMatchObject([{ log: 'kept', slots: null, bytes: MIB }]);
});

test('at a terminal, store delete shows the size, and deletes only after a yes', async () => {
  const endpoint = await createStore('b');
  await json(`kv put k ${'v'.repeat(99)} ${endpoint}`);
  expect(await ctl('store delete b', answering('no'))).toMatchObject({
    code: 1,
    err: [expect.stringContaining('Store b holds 100 B'), expect.any(String), expect.stringContaining('CANCELLED')],
  });
  expect(await findStore('b')).toBeDefined();
  expect(await ctl('store delete b', answering('yes'))).toMatchObject({ code: 0 });
  expect(await findStore('b')).toBeUndefined();
  await createStore('b');
  expect(await ctl('store delete b --yes', answering('no'))).toMatchObject({ code: 0, err: [] });
});

test('a yes does not delete another store that got the name while the question was open', async () => {
  await createStore('c');
  async function* slowly(): AsyncGenerator<string> {
    await json('store delete c');
    await createStore('c');
    yield 'yes\n';
  }
  expect(await ctl('store delete c', { piped: false, input: slowly() })).toMatchObject({ code: 1 });
  await json('store delete c');
});

test.each([
  ['trim', 'log trim trim --below 2'],
  ['end', 'log end end'],
])('at a terminal, log %s shows the size, and deletes only after a yes', async (log, line) => {
  await json(`propose --log ${log} one two three`);
  const before = await json(`log --log ${log} --all`);
  const { code, err } = await ctl(line, answering('no'));
  expect([code, err[0]]).toEqual([1, expect.stringContaining(`holds ${before.length} slots`)]);
  expect((await json('log kept')).map((each) => each['log'])).not.toContain(log);
  expect(await json(`log --log ${log} --all`)).toEqual(before);
  expect(await ctl(line, answering('yes'))).toMatchObject({ code: 0 });
});

test('a store that is restored from a backup has the limits of its source, unless it exists', async () => {
  const endpoint = await createStore('source --quota 8MiB --keep-revisions 1000');
  await json(`kv put k v ${endpoint}`);
  const backup = join(harness.folder, 'backup');
  const { portBase, secret } = harness.cluster;
  const flags = ['--to', backup, '--port-base', String(portBase), '--secret', secret, '--interval', '50ms'];
  const follower = spawn(process.execPath, [join(ROOT, 'bin/synod.mjs'), 'backup', ...flags], { stdio: 'ignore' });
  const ended = once(follower, 'exit');
  try {
    await eventually('the backup can be restored', async () => (await ctl(`backup verify ${backup}`)).code === 0);
  } finally {
    follower.kill('SIGKILL');
    await ended;
  }
  await json('store delete source');
  const restore = `backup restore ${backup} --store source --into-store`;
  await createStore('own --quota 2MiB');
  await json(`${restore} own`);
  expect(await findStore('own')).toMatchObject({ quota: 2 * MIB, keepRevisions: null });
  await json(`${restore} new`);
  expect(await findStore('new')).toMatchObject({ quota: 8 * MIB, keepMs: null, keepRevisions: 1_000 });
});
