/**
 * Goal: a restore or an import brings a whole state at once, with its revisions and rights, and no revision goes back. Method: snapshots and
 * running stores, copied by command lines in this process.
 */
import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { ServerWritableStream } from '@grpc/grpc-js';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import type { Io } from '../../services/cli/io.ts';
import { SynodError } from '#shared/base/errors.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { ClientError } from '#shared/client/index.ts';
import { END_OF_ROWS, rowKey } from '#shared/kv/rows.ts';
import { ByteWriter } from '#shared/machine/bytes.ts';
import { paddingAfter, SNAPSHOT_START, writeRecord } from '#shared/kv/snapshot.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { Permission_Type as Type, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import {
  AuthService,
  KVService,
  MaintenanceService,
  RangeRequest,
  SnapshotResponse,
  WatchCreateRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { utf8 } from '../support/store.ts';
import { until } from '../support/until.ts';
import { SECRET } from '../support/secret.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';
import { synodctl } from '../support/synodctl.ts';
import type { Result } from '../support/synodctl.ts';

let folder: string;
let store: LocalStore;
let source: LocalStore;
let root: StoreClient;
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'synod-copy-'));
  store = await LocalStore.withSecret(SECRET);
  source = await LocalStore.start();
  const user = { name: 'root', password: 'secret' };
  root = new StoreClient({ addresses: [store.address], tls: undefined, user, timeoutMs: 120_000 });
});
afterEach(async () => {
  jest.restoreAllMocks();
  root.close();
  await store.stop();
  await source.stop();
  rmSync(folder, { recursive: true });
});

const role = (name: string, ...permissions: [Type, string][]): Recorded => ({
  $case: 'role',
  value: {
    name: utf8(name),
    keyPermission: permissions.map(([permType, key]) => ({ permType, key: utf8(key), rangeEnd: utf8('z') })),
  },
});
const user = (name: string, ...roles: string[]): Recorded => ({
  $case: 'user',
  value: User.fromPartial({ name: utf8(name), roles }),
});
const key = (name: string, value = ''): Recorded => ({
  $case: 'key',
  value: KeyValue.fromPartial({
    key: utf8(name),
    value: utf8(value),
    createRevision: 2n,
    modRevision: 2n,
    version: 1n,
  }),
});
const WITH_LOGIN: Recorded = { $case: 'origin', value: { revision: 2n, auth: true } };

function sealed(bytes: Uint8Array): Buffer {
  const padded = Buffer.concat([bytes, paddingAfter(bytes.length)]);
  return Buffer.concat([padded, createHash('sha256').update(padded).digest()]);
}

function fileOf(records: readonly Recorded[]): string {
  const to = new ByteWriter().raw(SNAPSHOT_START);
  for (const record of records) writeRecord(to, record);
  const file = join(folder, 'snapshot');
  writeFileSync(file, sealed(to.done()));
  return file;
}

function restore(records: readonly Recorded[], ...more: string[]): Promise<Result> {
  return synodctl(store.address, ['snapshot', 'restore', fileOf(records), '--replace', ...more]);
}

const typesOf = async (name: string): Promise<Type[]> =>
  (await root.call(AuthService.roleGet, { role: name })).perm.map(({ permType }) => permType);
const rolesOf = async (name: string): Promise<string[]> => (await root.call(AuthService.userGet, { name })).roles;

test('permissions of a role for the same keys add up, at every run', async () => {
  const twice = role('r', [Type.READWRITE, 'a'], [Type.READ, 'a'], [Type.READ, 'b'], [Type.WRITE, 'b']);
  for (let run = 0; run < 2; run++) {
    expect(await restore([twice, role('same', [Type.READ, 'a'], [Type.READ, 'a'])])).toMatchObject({ code: 0 });
    expect([await typesOf('r'), await typesOf('same')]).toEqual([[Type.READWRITE, Type.READWRITE], [Type.READ]]);
  }
});

test('a state with parts that no store can hold is refused, and each of them is named', async () => {
  await kv(store, 'put', 'old', '1');
  const long = 'l'.repeat(2_000);
  const records = [role(long), role('wide', [Type.READ, long]), user('ann', long, 'wide'), user(long)];
  const { code, err } = await restore([...records, key('k'), key('large', 'x'.repeat(1_600_000)), key(long)]);
  expect([code, ...err.map((line) => line.replaceAll(long, 'LONG'))]).toEqual([
    1,
    'cannot be copied: role LONG: it has more than 1891 bytes',
    'cannot be copied: role LONG of user ann: there is no such role',
    'cannot be copied: user LONG: it has more than 1891 bytes',
    'cannot be copied: key large: with its value, it is larger than 1.5 MiB',
    expect.stringMatching(/4 items .* nothing was changed/),
  ]);
  expect([await keysOf(store), store.node.head.revision]).toEqual([['old'], 2]);
});

test('long keys, and permissions for them, are copied', async () => {
  const long = 'l'.repeat(2_000);
  const records = [role('wide', [Type.READ, long], [Type.WRITE, 'm']), user('ann', 'wide'), key(long)];
  expect(await restore(records)).toMatchObject({ code: 0 });
  expect([await typesOf('wide'), await rolesOf('ann')]).toEqual([[Type.READ, Type.WRITE], ['wide']]);
  expect(await keysOf(store)).toEqual([long]);
});

test('the role root is copied', async () => {
  await restore([role('root')]);
  expect(await root.call(AuthService.roleList, {})).toMatchObject({ roles: ['root'] });
});

test('a role with the most and longest permissions is copied', async () => {
  const permissions = Array.from({ length: 1_000 }, (_, i): [Type, string] => [Type.READ, String(i).padEnd(1_891)]);
  expect(await restore([role('large', ...permissions)])).toMatchObject({ code: 0 });
  expect(await typesOf('large')).toHaveLength(1_000);
});

test('a role whose permissions are longer than one request together is copied', async () => {
  const permissions = ['a', 'b', 'c'].map((name): [Type, string] => [Type.READ, name.repeat(700_000)]);
  expect(await restore([role('longer', ...permissions)])).toMatchObject({ code: 0 });
  expect(await typesOf('longer')).toHaveLength(3);
});

test('whoever saves a snapshot of an unknown format hears that synodctl does not restore it', async () => {
  const etcd = new Server();
  const snapshot = (call: ServerWritableStream<unknown, SnapshotResponse>): void => {
    call.write(SnapshotResponse.fromPartial({ blob: sealed(new Uint8Array(100)) }));
    call.end();
  };
  etcd.addService({ snapshot: MaintenanceService.snapshot }, { snapshot });
  const port = await new Promise<number>((resolve) => {
    etcd.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  const saved = await synodctl(`127.0.0.1:${port}`, ['snapshot', 'save', join(folder, 'snapshot')]);
  etcd.forceShutdown();
  expect(saved).toMatchObject({ code: 0, err: [expect.stringContaining('cannot restore')] });
});

test('nothing is restored or imported into a server without installs, such as an etcd', async () => {
  const etcd = new Server();
  const port = await new Promise<number>((resolve) => {
    etcd.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_error, bound) => resolve(bound));
  });
  const results: Result[] = [];
  for (const args of [
    ['snapshot', 'restore', fileOf([key('a')])],
    ['import', '--from', source.address],
    ['import', '--from', source.address, '--follow', '--switch-file', join(folder, 'switch')],
  ])
    results.push(await synodctl(`127.0.0.1:${port}`, [...args, '--replace']));
  etcd.forceShutdown();
  const refusal = { code: 2, err: [expect.stringContaining('snapshot save FILE --format etcd')] };
  expect(results).toMatchObject([refusal, refusal, refusal]);
});

test('a source that may need TLS is reported with the option for the source', async () => {
  // As a server with TLS does when it gets plain bytes.
  const server = createServer((socket) => socket.on('error', () => undefined).once('data', () => socket.end()));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  const { err } = await synodctl(store.address, ['import', '--from', `127.0.0.1:${port}`]);
  server.close();
  expect(err).toEqual([expect.stringContaining('does it need TLS (--from-tls-ca)?')]);
});

test.each([
  ['3.5.21', [expect.stringContaining('keys of API v2, which are not copied')]],
  ['3.6.0', []],
])('an import from etcd %s says whether keys of API v2 may stay behind', async (version, said) => {
  const { call } = StoreClient.prototype;
  const spy = jest.spyOn(StoreClient.prototype, 'call').mockImplementation(async function (method, ...rest) {
    const answer = await call.call(this, method, ...rest);
    return method === MaintenanceService.status ? { ...answer, version } : answer;
  });
  const result = await synodctl(store.address, ['import', '--from', source.address]).finally(() => spy.mockRestore());
  expect(result).toMatchObject({ code: 0, err: said });
});

const kv = async (at: LocalStore, ...args: string[]): Promise<string[]> =>
  (await synodctl(at.address, ['kv', ...args])).out;
const allOf = (at: LocalStore, ...more: string[]): Promise<string[]> =>
  kv(at, 'get', '', '--prefix', '--json', ...more);

/** The two ways from `source` to `store`. `login`: at the source. */
const WAYS = {
  async restore(login: readonly string[] = [], ...more: string[]): Promise<Result> {
    const file = join(folder, 'saved');
    expect(await synodctl(source.address, ['snapshot', 'save', file, ...login])).toMatchObject({ code: 0 });
    return synodctl(store.address, ['snapshot', 'restore', file, ...more]);
  },
  import: (login: readonly string[] = [], ...more: string[]): Promise<Result> =>
    synodctl(store.address, ['import', '--from', source.address, ...login, ...more]),
};

test.each(['restore', 'import'] as const)('%s keeps the revisions of keys, and ends every old watch', async (way) => {
  const [lease = ''] = await kv(source, 'lease', 'grant', '1000');
  for (let i = 0; i < 12; i++) await kv(source, 'put', `k${i % 3}`, String(i), '--lease', lease);
  await kv(source, 'txn', '--then', 'put a 1', 'put b 2');
  const { revision: seen } = source.node.head;
  const peer = new Peer(store.address);
  const watch = (startRevision: number): Promise<unknown> =>
    peer.do({ kind: 'watch', request: WatchCreateRequest.fromPartial({ key: utf8('a'), startRevision }) });
  // One of the target, and one of the source that comes before the copy, and one after it.
  await watch(0);
  await watch(seen + 1);
  expect(await WAYS[way]()).toMatchObject({ code: 0, err: [] });
  await watch(seen + 1);
  const { revision } = store.node.head;
  expect(revision).toBeGreaterThan(seen);
  expect(await allOf(store)).toEqual(await allOf(source));
  await watch(revision + 1);
  await kv(store, 'put', 'a', 'new');
  await until(() => [...peer.watched.values()].every(({ length }) => length === 2));
  peer.close();
  const ended = { canceled: true, compactRevision: String(revision) };
  const put = { kv: { value: 'new', createRevision: String(seen), version: '2' } };
  expect([...peer.watched.values()].map(([, heard]) => heard)).toMatchObject([ended, ended, ended, put]);
});

/** Switches login on, with ann, who may read from `a` on. The passwords are NAME-`secret`. */
async function protect(at: LocalStore, secret: string): Promise<void> {
  const peer = new Peer(at.address);
  await peer.call(AuthService.roleAdd, { name: 'reader' });
  const perm = { permType: Type.READ, key: utf8('a'), rangeEnd: utf8('z') };
  await peer.call(AuthService.roleGrantPermission, { name: 'reader', perm });
  for (const [name, granted] of Object.entries({ root: 'root', ann: 'reader' })) {
    await peer.call(AuthService.userAdd, { name, password: `${name}-${secret}`, hashedPassword: '' });
    await peer.call(AuthService.userGrantRole, { user: name, role: granted });
  }
  await peer.call(AuthService.authEnable, {});
  peer.close();
}

/** Those of these logins that can read the key `a` of the store; the empty one is nobody. */
async function readers(...logins: string[]): Promise<string[]> {
  const able: string[] = [];
  for (const login of logins) {
    const { code } = await synodctl(store.address, ['kv', 'get', 'a', ...(login === '' ? [] : ['--user', login])]);
    if (code === 0) able.push(login);
  }
  return able;
}

test('a restore keeps login on, with the passwords and permissions', async () => {
  await kv(source, 'put', 'a', '1');
  await protect(source, 'old');
  expect(await WAYS.restore(['--user', 'root:root-old'])).toMatchObject({ code: 0, err: [] });
  expect(await readers('', 'root:root-old', 'ann:ann-old', 'ann:wrong')).toEqual(['root:root-old', 'ann:ann-old']);
  expect(await synodctl(store.address, ['kv', 'put', 'a', '2', '--user', 'ann:ann-old'])).toMatchObject({ code: 1 });
});

test('an import keeps login on, and the password with which root logged in', async () => {
  await kv(source, 'put', 'a', '1');
  await protect(source, 'old');
  const { code, out } = await WAYS.import(['--user', 'root:root-old']);
  expect([code, out.at(-1)]).toEqual([0, expect.stringContaining('passwords of ann:')]);
  expect(await readers('', 'root:root-old', 'ann:ann-old', 'ann:')).toEqual(['root:root-old']);
});

const typing = (...lines: string[]): Partial<Io> => ({ askSecret: () => Promise.resolve(lines.shift() ?? '') });

test.each([
  ['a terminal', [], typing('new', 'new')],
  ['standard input', ['--root-password-file', '-'], { input: Readable.from(['new\n']) }],
])('a snapshot with login and without passwords takes that of root from %s', async (_, more, io) => {
  const file = fileOf([WITH_LOGIN, user('root', 'root'), key('a')]);
  expect(await synodctl(store.address, ['snapshot', 'restore', file, ...more], io)).toMatchObject({ code: 0 });
  expect(await readers('', 'root:', 'root:new')).toEqual(['root:new']);
});

test.each([
  ['--root-password-file FILE', [], {}],
  ['must be one line', ['--root-password-file', '/dev/null'], {}],
  ['cannot be read', ['--root-password-file', '/dev/null/none'], {}],
  ['must be one line', [], typing('')],
  ['differ', [], typing('new', 'other')],
])('and is not restored without one: %s', async (why, more, io) => {
  const file = fileOf([WITH_LOGIN, user('root', 'root'), key('a')]);
  const { code, err } = await synodctl(store.address, ['snapshot', 'restore', file, ...more], io);
  expect([code, err.at(-1), store.node.head.revision]).toEqual([2, expect.stringContaining(why), 1]);
});

test('only root installs into a store with login, which a state without login does not open', async () => {
  // Here nobody is an operator.
  await store.stop();
  store = await LocalStore.start();
  await protect(store, 'here');
  const records = [user('ann'), key('a')];
  for (const login of [[], ['--user', 'ann:ann-here']])
    expect([(await restore(records, ...login)).code, store.node.head.revision]).toEqual([1, 1]);
  const { code, out } = await restore(records, '--user', 'root:root-here');
  expect([code, out]).toEqual([0, [expect.stringContaining('login stays on')]]);
  expect(await readers('', 'root:root-here', 'ann:ann-here')).toEqual(['root:root-here', 'ann:ann-here']);
});

test('an operator needs no user to save, restore and import at several learners, and reads no key', async () => {
  await kv(source, 'put', 'a', '1');
  await protect(store, 'here');
  // A client with several addresses asks whether they are one store.
  const both = `${store.address},${store.address.replace('127.0.0.1', 'localhost')}`;
  const file = join(folder, 'saved');
  for (const args of [
    ['snapshot', 'save', file],
    ['snapshot', 'restore', file, '--replace'],
    ['import', '--from', source.address, '--replace'],
  ])
    expect(await synodctl(both, args)).toMatchObject({ code: 0, err: [] });
  expect(await readers('', 'ann:ann-here')).toEqual(['ann:ann-here']);
});

test('an operator who may not read a store does not import it into itself', async () => {
  await protect(store, 'here');
  const args = ['import', '--from', store.address, '--user', 'root:root-here', '--replace'];
  expect(await synodctl(store.address, args)).toMatchObject({ code: 2, err: [expect.stringContaining('same store')] });
});

test('the users of a source without login do not get into a store with login', async () => {
  // Only the snapshot of an operator has their passwords.
  await source.stop();
  source = await LocalStore.withSecret(SECRET);
  await kv(source, 'put', 'a', '1');
  const peer = new Peer(source.address);
  await peer.call(AuthService.userAdd, { name: 'trial', password: 'trial', hashedPassword: '' });
  await peer.call(AuthService.userGrantRole, { user: 'trial', role: 'root' });
  peer.close();
  await protect(store, 'here');
  const file = fileOf([]);
  expect(await synodctl(source.address, ['snapshot', 'save', file])).toMatchObject({ code: 0 });
  const restored = await synodctl(store.address, ['snapshot', 'restore', file, '--user', 'root:root-here']);
  expect(restored).toMatchObject({ code: 0 });
  expect(await readers('trial:trial', 'ann:ann-here')).toEqual(['ann:ann-here']);
});

test('users who come without passwords keep those of a store with login, and its tokens end', async () => {
  await protect(store, 'here');
  const peer = new Peer(store.address);
  const login = await peer.call(AuthService.authenticate, { name: 'ann', password: 'ann-here' });
  peer.token = (login as { token: string }).token;
  const records = [WITH_LOGIN, user('ann', 'root'), user('root', 'root'), key('a')];
  expect(await restore(records, '--user', 'root:root-here')).toMatchObject({ code: 0 });
  expect(await readers('', 'root:root-here', 'ann:ann-here')).toEqual(['root:root-here', 'ann:ann-here']);
  const read = await peer.call(KVService.range, RangeRequest.fromPartial({ key: utf8('a') }));
  peer.close();
  expect(read).toMatchObject({ text: 'etcdserver: invalid auth token' });
});

/** Three parts. */
const LARGE = ['a', 'b', 'c'].map((name) => key(name, 'x'.repeat(700_000)));
const keysOf = (at: LocalStore): Promise<string[]> => kv(at, 'get', '', '--prefix', '--keys-only');

/** Calls `after` whenever the store has applied a step of an install, before the step is answered. */
function afterSteps(after: (step: string) => Promise<void>): void {
  const submit = store.node.submit.bind(store.node);
  jest.spyOn(store.node, 'submit').mockImplementation(async (given, ...rest) => {
    const result = await submit(given, ...rest);
    if (given.request.$case === 'install') await after(given.request.value.step?.$case ?? '');
    return result;
  });
}

test('clients see the old state until the new one is whole, although the first answer to every step is lost', async () => {
  await kv(store, 'put', 'old', '1');
  const seen: string[] = [];
  afterSteps(async (step) => {
    seen.push(`${step}: ${(await keysOf(store)).join()}`);
    if (seen.length % 2 === 1) throw new SynodError('UNAVAILABLE', 'lost', 'unknown');
  });
  expect(await restore(LARGE)).toMatchObject({ code: 0 });
  const steps = ['begin: old', 'part: old', 'part: old', 'part: old', 'publish: a,b,c'];
  expect(seen).toEqual(steps.flatMap((step) => [step, step]));
});

test('an install that is interrupted changes nothing, gives its space back, and can be run again', async () => {
  const abort = new AbortController();
  afterSteps((step) => Promise.resolve(step === 'part' ? abort.abort() : undefined));
  const args = ['snapshot', 'restore', fileOf(LARGE)];
  expect(await synodctl(store.address, args, { signal: abort.signal })).toMatchObject({ code: 130 });
  expect([await keysOf(store), store.node.head.revision]).toEqual([[], 1]);
  const { rows, head } = store.node.state;
  await until(() => [...rows.range(rowKey(head.generation + 1, 0), END_OF_ROWS)].length === 0);
  expect(await synodctl(store.address, args)).toMatchObject({ code: 0 });
  expect(await keysOf(store)).toEqual(['a', 'b', 'c']);
});

test('without --replace, a key that somebody writes meanwhile stops the install', async () => {
  afterSteps(async (step) => void (step === 'part' && (await kv(store, 'put', 'theirs', '1'))));
  const { code, err } = await synodctl(store.address, ['snapshot', 'restore', fileOf([key('a')])]);
  expect([code, err, await keysOf(store)]).toEqual([1, [expect.stringContaining('has keys already')], ['theirs']]);
});

test.each([
  ['its second part', 1_000_000],
  ['its last part', 2_000_000],
])('a state that exceeds the quota with %s is refused', async (_, quotaBytes) => {
  store.served.settings = { ...store.served.settings, quotaBytes };
  const { code, err } = await restore(LARGE);
  expect([code, err, await keysOf(store)]).toEqual([1, [expect.stringContaining('exceeds the quota')], []]);
});

test('a restore says that a store which was full still refuses puts', async () => {
  store.served.settings = { ...store.served.settings, quotaBytes: 1_000 };
  const put = async (value: string): Promise<number> => (await synodctl(store.address, ['kv', 'put', 'k', value])).code;
  const isFull = async (): Promise<unknown> =>
    (JSON.parse((await restore([key('a')], '--json')).out.at(-1)!) as { isFull: unknown }).isFull;
  expect([await isFull(), await put('x'.repeat(1_000)), await isFull()]).toEqual([false, 1, true]);
  expect((await restore([key('a')])).out.at(-1)).toMatch(/NOSPACE.*synodctl kv alarm --off$/);
  expect(await put('x')).toBe(1);
  await kv(store, 'alarm', '--off');
  expect(await put('x')).toBe(0);
});

const { call } = StoreClient.prototype as { call: (this: StoreClient, ...args: unknown[]) => Promise<unknown> };

/** Imports a store with these keys. `onRead`: before each page of it is read; it may throw. */
async function imported(names: readonly string[], onRead: (request: RangeRequest) => void): Promise<Result> {
  for (const name of names) await kv(source, 'put', name, 'copied');
  jest.spyOn(StoreClient.prototype, 'call').mockImplementation(async function (
    this: StoreClient,
    method,
    request,
    how,
  ) {
    if ((method as unknown) === KVService.range && (request as RangeRequest).revision > 0n)
      onRead(request as RangeRequest);
    return call.call(this, method, request, how);
  });
  return WAYS.import().finally(() => jest.restoreAllMocks());
}

test('a key whose value cannot be read at the source is named, and nothing is imported', async () => {
  const { code, err } = await imported(['large'], ({ keysOnly }) => {
    if (!keysOnly)
      throw new ClientError('INVALID_ARGUMENT', 'request is too large', 'none').because('message-too-large');
  });
  expect([code, err[0], store.node.head.revision]).toEqual([1, expect.stringContaining('key large:'), 1]);
});

test('an import begins again after a compaction at the source', async () => {
  let reads = 0;
  const { code } = await imported(['a', 'b'], () => {
    if (reads++ === 0)
      throw new ClientError('OUT_OF_RANGE', 'required revision has been compacted', 'none').because('compacted');
  });
  expect([code, await keysOf(store)]).toEqual([0, ['a', 'b']]);
});
