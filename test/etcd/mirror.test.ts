/**
 * Goal: `import --follow` installs just what the source has at the switch, shows nothing before, and never loses a
 * write in silence. Method: two stores in this process, with a link between them that can be cut.
 */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import type { AddressInfo, Server, Socket } from 'node:net';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Installer } from '../../services/cli/store/installer.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { endedWatchError } from '#shared/client/store/errors.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import { AuthService, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { scratch } from '../support/cluster.ts';
import { Peer } from '../support/etcd-peer.ts';
import { LocalStore } from '../support/local-store.ts';
import { RunningMirror } from '../support/mirror.ts';
import { SECRET } from '../support/secret.ts';
import { synodctl } from '../support/synodctl.ts';
import { until } from '../support/until.ts';

let folder: ReturnType<typeof scratch>;
let source: LocalStore;
let store: LocalStore;
let mirror: RunningMirror | undefined;
let link: Server;
let isCut: boolean;
const sockets: Socket[] = [];

beforeEach(async () => {
  folder = scratch();
  [source, store] = [await LocalStore.start(), await LocalStore.withSecret(SECRET)];
  isCut = false;
  link = createServer((socket) => {
    if (isCut) return void socket.destroy();
    sockets.push(socket);
    pipeline(socket, connect(Number(source.address.split(':')[1]), '127.0.0.1'), socket, () => undefined);
  });
  await once(link.listen(0, '127.0.0.1'), 'listening');
});
afterEach(async () => {
  await mirror?.interrupt();
  jest.restoreAllMocks();
  cut();
  link.close();
  await source.stop();
  await store.stop();
  folder.remove();
});

function cut(): void {
  isCut = true;
  for (const socket of sockets.splice(0)) socket.destroy();
}

async function follow(...more: string[]): Promise<RunningMirror> {
  const from = `127.0.0.1:${(link.address() as AddressInfo).port}`;
  mirror = new RunningMirror(from, store.address, folder.path, ...more);
  await mirror.says(more.includes('--json') ? '"behind":0' : 'up to date');
  return mirror;
}

async function kv(at: LocalStore, ...args: string[]): Promise<string[]> {
  return (await synodctl(at.address, ['kv', ...args])).out;
}
const allOf = (at: LocalStore): Promise<string[]> => kv(at, 'get', '', '--prefix', '--json');
const keysOf = (at: LocalStore): Promise<string[]> => kv(at, 'get', '', '--prefix', '--keys-only');
const staged = (): number => store.node.state.staged?.events.bytes ?? 0;

/** Once, when the switch has begun and waited, and has yet to read leases and the last revision. */
function beforeLeasesAreRead(act: () => Promise<unknown>): void {
  const call = Reflect.get(StoreClient.prototype, 'call');
  const spy = jest.spyOn(StoreClient.prototype, 'call').mockImplementation(async function (this: StoreClient, ...args) {
    if (args[0].path === LeaseService.leaseLeases.path) {
      spy.mockRestore();
      await act();
    }
    return call.apply(this, args);
  });
}

test('changes are staged as they come, out of sight, and installed with their revisions and leases', async () => {
  await kv(store, 'put', 'old', '1');
  for (const id of ['a1', 'a2']) await kv(source, 'lease', 'grant', '1000', id);
  await kv(source, 'txn', '--then', 'put kept 1', 'put changed 1', 'put gone/1 1', 'put gone/2 1');
  for (const id of ['a1', 'a2']) await kv(source, 'put', id, '1', '--lease', id);
  const running = await follow('--replace', '--json');
  await kv(source, 'lease', 'revoke', 'a2');
  await kv(source, 'lease', 'grant', '500', 'a3');
  await kv(source, 'put', 'a3', '1', '--lease', 'a3');
  await kv(source, 'txn', '--then', 'put changed 22', 'del --prefix gone/', 'put new 1');
  await until(() => staged() === 'a11a31changed22kept1new1'.length);
  expect(await keysOf(store)).toEqual(['old']);
  expect(await running.switch()).toBe(0);
  const sourceRevision = source.node.head.revision;
  expect(JSON.parse(running.said.at(-1)!)).toMatchObject({ keys: 5, leases: 2, refused: [], sourceRevision });
  expect(await allOf(store)).toEqual(await allOf(source));
  await kv(store, 'lease', 'revoke', 'a3');
  expect(await keysOf(store)).toEqual(['a1', 'changed', 'kept', 'new']);
});

test('after a broken connection it goes on where it was', async () => {
  const running = await follow();
  cut();
  await kv(source, 'txn', '--then', 'put a 1', 'put b 2');
  isCut = false;
  await until(() => staged() === 4);
  expect(await running.switch()).toBe(0);
  expect(await allOf(store)).toEqual(await allOf(source));
  expect(running.said.filter((line) => line.startsWith('copying'))).toHaveLength(1);
});

test('a watch that is denied is tried once more, since etcd 3.4 says so of a token that has ended', async () => {
  const running = await follow();
  const denied = endedWatchError('rpc error: code = PermissionDenied desc = etcdserver: permission denied');
  const checkStore = jest.spyOn(StoreClient.prototype, 'checkStore');
  let denials = 1;
  checkStore.mockImplementation((_connection, answer) => {
    if ((answer as { created?: boolean }).created === true && denials-- > 0) throw denied;
  });
  cut();
  await kv(source, 'put', 'a', '1');
  isCut = false;
  await until(() => staged() === 2);
  denials = 2;
  cut();
  isCut = false;
  expect([await running.code(), running.said.at(-1)]).toEqual([1, expect.stringContaining('permission denied')]);
});

test('if the source has compacted what it missed, it says so and begins again', async () => {
  await kv(source, 'put', 'deleted', '1');
  const running = await follow();
  cut();
  await kv(source, 'del', 'deleted');
  await kv(source, 'put', 'a', '1');
  await kv(source, 'compact', String(source.node.head.revision));
  isCut = false;
  await running.says('the source has compacted');
  expect(await running.switch()).toBe(0);
  expect(await keysOf(store)).toEqual(['a']);
});

test('a source that is still written to is not installed, and is followed until the next switch', async () => {
  const running = await follow();
  beforeLeasesAreRead(() => kv(source, 'put', 'late', '1'));
  await expect(running.switch()).rejects.toThrow('still written to: key late at revision 2');
  await running.says('not switched');
  expect(store.node.head.revision).toBe(1);
  expect(await running.switch()).toBe(0);
  expect(await keysOf(store)).toEqual(['late']);
});

test('the end of a lease does not hold up the switch, and the deletion of a key of a living one does', async () => {
  await kv(source, 'lease', 'grant', '1000', 'a1');
  for (const key of ['a', 'b']) await kv(source, 'put', key, '1', '--lease', 'a1');
  const running = await follow();
  beforeLeasesAreRead(() => kv(source, 'del', 'a'));
  await expect(running.switch()).rejects.toThrow('still written to: key a');
  await running.says('not switched');
  beforeLeasesAreRead(() => kv(source, 'lease', 'revoke', 'a1'));
  expect(await running.switch()).toBe(0);
  expect(running.said).toContainEqual(expect.stringMatching(/^0 keys and 0 leases are in the store/));
});

test('a lease with keys that is still renewed holds up the switch, until its holder lets go', async () => {
  for (const id of ['a1', 'a2', 'a3']) await kv(source, 'lease', 'grant', id === 'a3' ? '3600' : '120', id);
  await kv(source, 'put', 'job/a1', '', '--lease', 'a1');
  await kv(source, 'put', 'event', '', '--lease', 'a3');
  const running = await follow();
  const call = Reflect.get(StoreClient.prototype, 'call');
  jest.spyOn(StoreClient.prototype, 'call').mockImplementation(async function (this: StoreClient, ...args) {
    if (args[0].path === LeaseService.leaseTimeToLive.path)
      for (const id of ['a1', 'a2']) await kv(source, 'lease', 'renew', id);
    return call.apply(this, args);
  });
  await expect(running.switch()).rejects.toThrow(/renew leases at the source: 00000000000000a1 \(key job\/a1\)$/);
  await running.says('not switched');
  expect(store.node.head.revision).toBe(1);
  await kv(source, 'lease', 'revoke', 'a1');
  expect(await running.switch()).toBe(0);
  expect(await keysOf(store)).toEqual(['event']);
});

test('a lease whose holder was killed holds up the switch only until half of its time is over', async () => {
  await kv(source, 'lease', 'grant', '100', 'a1');
  await kv(source, 'put', 'job/a1', '', '--lease', 'a1');
  const running = await follow();
  const left = [90n, 60n, 45n];
  const call = Reflect.get(StoreClient.prototype, 'call');
  jest.spyOn(StoreClient.prototype, 'call').mockImplementation(async function (this: StoreClient, ...args) {
    const answer = await call.apply(this, args);
    if (args[0].path !== LeaseService.leaseTimeToLive.path) return answer;
    return { ...(answer as object), TTL: left.shift() ?? 45n };
  });
  expect(await running.switch()).toBe(0);
  expect(running.said).toContain('waiting to see whether clients still renew 1 lease');
  expect(await keysOf(store)).toEqual(['job/a1']);
});

test('a value that is too large holds up the switch until it is replaced', async () => {
  // No store of Synod takes such a value, so it is put into the answers of the source.
  jest.spyOn(StoreClient.prototype, 'checkStore').mockImplementation((_connection, answer) => {
    for (const { kv: changed } of (answer as Partial<WatchResponse>).events ?? [])
      if (changed?.version === 1n) changed.value = new Uint8Array(1_600_000);
  });
  const running = await follow();
  await kv(source, 'put', 'large', 'first');
  await expect(running.switch()).rejects.toThrow('a store cannot hold key large');
  await running.says('not switched');
  expect(store.node.head.revision).toBe(1);
  await kv(source, 'put', 'large', 'second');
  expect(await running.switch()).toBe(0);
  expect(await allOf(store)).toEqual(await allOf(source));
});

test('a write that comes while the state is installed is named, with exit code 3', async () => {
  const running = await follow();
  const spy = jest.spyOn(Installer.prototype, 'publish').mockImplementation(async function (this: Installer, ...args) {
    spy.mockRestore();
    await kv(source, 'put', 'late', '1');
    return this.publish(...args);
  });
  expect(await running.switch()).toBe(3);
  expect(running.said.slice(-2)).toEqual([
    'not copied:',
    '- writes to the source during the switch, beginning with key late at revision 2',
  ]);
});

test('a mirror that is interrupted leaves the store as it was, and gives its space back', async () => {
  await kv(store, 'put', 'old', '1');
  await kv(source, 'put', 'a', '1');
  const before = await allOf(store);
  const running = await follow('--replace');
  await until(() => staged() > 0);
  expect(await running.interrupt()).toBe(130);
  await until(() => isSwept(store.node.head));
  expect([await allOf(store), staged()]).toEqual([before, 0]);
});

test('a mirror ends with an error when another install takes its place', async () => {
  const running = await follow();
  expect(await synodctl(store.address, ['import', '--from', source.address])).toMatchObject({ code: 0 });
  await kv(source, 'put', 'a', '1');
  expect([await running.code(), running.said.at(-1)]).toEqual([1, expect.stringContaining('has taken its place')]);
});

test('users come with the passwords that they have at the switch', async () => {
  const peer = new Peer(source.address);
  for (const name of ['root', 'ann']) {
    await peer.call(AuthService.userAdd, { name, password: 'first', hashedPassword: '' });
    await peer.call(AuthService.userGrantRole, { user: name, role: 'root' });
  }
  await kv(source, 'put', 'a', '1');
  await peer.call(AuthService.authEnable, {});
  const running = await follow('--user', 'root:first');
  const login = await peer.call(AuthService.authenticate, { name: 'root', password: 'first' });
  peer.token = (login as { token: string }).token;
  await peer.call(AuthService.userChangePassword, { name: 'ann', password: 'second', hashedPassword: '' });
  peer.close();
  expect(await running.switch()).toBe(0);
  const read = (user: string): Promise<string[]> => kv(store, 'get', 'a', '--user', user);
  expect([await read('root:first'), await read('ann:first'), await read('ann:second')]).toEqual([['1'], [], ['1']]);
});

test('a switch file that is left over, or cannot be made, is refused before anything begins', async () => {
  const file = join(folder.path, 'left');
  writeFileSync(file, '');
  for (const [why, ...args] of [
    ['is there already', '--follow', '--switch-file', file],
    ['a directory that can be written', '--follow', '--switch-file', join(folder.path, 'none', 'switch')],
    ['need --follow', '--switch-file', file],
  ])
    expect(await synodctl(store.address, ['import', '--from', source.address, ...args])).toMatchObject({
      code: 2,
      err: [expect.stringContaining(why!)],
    });
});
