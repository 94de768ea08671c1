/** Goal: members are added, taken over, promoted, updated and removed as in etcd. Method: a store on a log in memory, called by JSON. */
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { atOnce } from '#shared/kv/steps.ts';
import { oldStoreMachine } from '#shared/kv/upgrade/machine.ts';
import { membersOf } from '#shared/kv/upgrade/members.ts';
import { OwnMember } from '../../services/learner/etcd/own-member.ts';
import { Member } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Command as OldCommand } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { silentLog } from '../support/silent-log.ts';
import { MemoryRows, TestStore } from '../support/store.ts';
import { LocalStore } from '../support/local-store.ts';

let store: LocalStore;
let token: string | undefined;
beforeEach(async () => {
  store = await LocalStore.start();
  token = undefined;
});
afterEach(async () => {
  jest.restoreAllMocks();
  await store.stop();
});

interface Answer {
  readonly header?: { readonly member_id: string };
  readonly member?: { readonly ID: string };
  readonly members?: readonly unknown[];
  readonly isLearner?: boolean;
  readonly token?: string;
  readonly code?: number;
  readonly message?: string;
}

async function post(path: string, body: object = {}): Promise<Answer> {
  const request = {
    method: 'POST',
    body: JSON.stringify(body),
    headers: token === undefined ? {} : { authorization: token },
  };
  return (await (await fetch(`http://${store.address}/v3/${path}`, request)).json()) as Answer;
}
const member = (call: string, body: object = {}): Promise<Answer> => post(`cluster/member/${call}`, body);
const add = async (url: string, isLearner = false): Promise<string> =>
  (await member('add', { peerURLs: [url], isLearner })).member!.ID;
const refusal = (code: number, text: string): Record<string, unknown> => ({ code, message: `etcdserver: ${text}` });
const members = (): Member[] => [...store.node.state.members.all];
/** One start of a learner. */
const learner = (id: number): OwnMember => new OwnMember(store.served, id, BigInt, silentLog);

test('a learner that has moved names its new URL before it has entered it', async () => {
  await learner(1).publish('http://old:2379');
  const listed = learner(1).withSelf(members(), 'http://new:2379');
  expect(listed.flatMap(({ clientURLs }) => clientURLs)).toEqual(['http://new:2379']);
});

test.each([
  ['http://user@HOST-1:2380', 'http://host-1:2379', 1],
  ['http://[0:0::1]:2380', 'http://[::1]:2379', 1],
  ['http://host-10:2380', 'http://host-1:2379', 2],
])('with a member at %s, a learner at %s leaves %d in the list', async (added, url, count) => {
  await add(added);
  await learner(1).publish(url);
  expect(members()).toHaveLength(count);
});

test.each(['http://主机:2380', 'http://主机\\@[:1'])(
  'the name in %s is not parsed again at every look (R14)',
  async (url) => {
    await add(url);
    const [checked, parsed] = [jest.spyOn(URL, 'canParse'), jest.spyOn(globalThis, 'URL')];
    await learner(1).publish('http://a:2379');
    expect([...checked.mock.calls, ...parsed.mock.calls]).toEqual([]);
  },
);

const names = (): string[] =>
  members()
    .map(({ name }) => name)
    .sort();

test('a learner names itself before it has entered the list, once, and not after it was removed', async () => {
  const [own, url] = [learner(1), 'http://a:2379'];
  const listed = (): Member[] => own.withSelf(members(), url);
  const before = listed();
  expect(before).toMatchObject([{ name: 'learner-1', clientURLs: [url] }]);
  await own.publish(url);
  expect(listed()).toEqual(before);
  const ID = BigInt(await add('http://b:2380'));
  const taken = { ID, name: 'learner-2', clientURLs: ['http://b:2379'] };
  expect(learner(2).withSelf(listed(), 'http://b:2379')).toContainEqual(expect.objectContaining(taken));
  await learner(2).publish('http://b:2379');
  await member('remove', { ID: '1' });
  expect(listed()).toMatchObject([{ name: 'learner-2' }]);
});

test('a member that is added is unstarted until a learner on its host takes it over, with its id', async () => {
  const peerURLs = ['http://c:2380'];
  const ID = await add('http://c:2380', true);
  expect((await member('list')).members).toEqual([{ ID, peerURLs, isLearner: true }]);
  expect(await member('promote', { ID })).toMatchObject(
    refusal(9, 'can only promote a learner member which is in sync with leader'),
  );
  await learner(3).publish('http://c:2379');
  const started = { ID, name: 'learner-3', peerURLs, clientURLs: ['http://c:2379'] };
  expect((await member('list')).members).toEqual([{ ...started, isLearner: true }]);
  expect(await post('maintenance/status')).toMatchObject({ header: { member_id: ID }, isLearner: true });
  expect((await member('promote', { ID })).members).toEqual([started]);
  expect((await post('maintenance/status')).isLearner).toBeUndefined();
  expect(await member('promote', { ID })).toMatchObject(refusal(9, 'can only promote a learner member'));
});

test('a learner prefers the member with its very URL, and takes none of another host', async () => {
  const ids = [await add('http://c:1'), await add('http://c:2'), await add('http://c:3')];
  for (const id of [3, 1]) await learner(id).publish(`http://c:${id}`);
  await learner(4).publish('http://d:2');
  expect([1, 3, 4].map((id) => String(learner(1).leaderAmong([id])))).toEqual([ids[0], ids[2], '4']);
  // Learner 2 is not in the list, so it is not named as the leader.
  expect(String(learner(1).leaderAmong([4, 2, 3]))).toBe(ids[2]);
  expect(names()).toEqual(['', 'learner-1', 'learner-3', 'learner-4']);
});

test('the member that was named as the leader is that while it answers, and one with the mark of a learner cannot be', async () => {
  const marked = await add('http://c:2380', true);
  for (const id of [1, 2]) await learner(id).publish(`http://a:${id}`);
  const name = (value: bigint) => store.node.submit({ request: { $case: 'moveLeader', value } });
  await name(2n);
  expect([[1, 2], [1]].map((answering) => learner(1).leaderAmong(answering))).toEqual([2n, 1n]);
  for (const id of [BigInt(marked), 77n])
    await expect(name(id)).rejects.toMatchObject({ text: 'bad leader transferee' });
});

test('peer URLs that an operator gave stay when the learner moves; others follow it', async () => {
  for (const id of [1, 2]) await learner(id).publish(`http://old:${id}`);
  await member('update', { ID: '1', peerURLs: ['http://peer:2', 'http://peer:1'] });
  for (const id of [1, 2]) await learner(id).publish(`http://new:${id}`);
  expect((await member('list')).members).toMatchObject([
    { peerURLs: ['http://peer:1', 'http://peer:2'], clientURLs: ['http://new:1'] },
    { peerURLs: ['http://new:2'], clientURLs: ['http://new:2'] },
  ]);
});

test('a learner that is removed stays away until it is added or starts again, and the last one stays', async () => {
  const second = learner(2);
  await learner(1).publish('http://a:1');
  await second.publish('http://b:1');
  await member('remove', { ID: '2' });
  await second.publish('http://b:1');
  expect(names()).toEqual(['learner-1']);
  const ID = await add('http://b:2');
  expect(await member('remove', { ID: '1' })).toMatchObject(
    refusal(9, 're-configuration failed due to not enough started members'),
  );
  await second.publish('http://b:1');
  expect(String(second.leaderAmong([2]))).toBe(ID);
  await member('remove', { ID });
  await learner(2).publish('http://b:1');
  expect(names()).toEqual(['learner-1', 'learner-2']);
});

test('of two removals at once, one is refused if no member would be left', async () => {
  for (const id of [1, 2]) await learner(id).publish(`http://a:${id}`);
  const submit = store.node.submit.bind(store.node);
  jest.spyOn(store.node, 'submit').mockImplementationOnce(async (...args) => {
    await member('remove', { ID: '2' });
    return submit(...args);
  });
  expect(await member('remove', { ID: '1' })).toMatchObject(
    refusal(9, 're-configuration failed due to not enough started members'),
  );
  expect(names()).toEqual(['learner-1']);
});

test('a stored command of version 4 removes the last member', () => {
  const [rows, machine] = [new MemoryRows(), oldStoreMachine(Infinity)];
  const countAfter = (request: object): number => {
    const command = OldCommand.fromPartial({ version: 4, requests: [{ request }] } as never);
    atOnce(machine.apply(OldCommand.encode(command).finish(), rows) as Generator<void, Uint8Array>);
    return membersOf(rows).length;
  };
  expect(countAfter({ $case: 'publish', value: { ID: 1n, name: 'learner-1' } })).toBe(1);
  expect(countAfter({ $case: 'memberRemove', value: { ID: 1n } })).toBe(0);
});

test.each(['add', 'remove'])('%s succeeds if the token ends after the change is applied', async (call) => {
  const ID = await add('http://a:1');
  await post('auth/user/add', { name: 'root', password: 'secret' });
  await post('auth/user/grant', { user: 'root', role: 'root' });
  await post('auth/enable');
  ({ token } = await post('auth/authenticate', { name: 'root', password: 'secret' }));
  const submit = store.node.submit.bind(store.node);
  jest.spyOn(store.node, 'submit').mockImplementationOnce(async (...args) => {
    const result = await submit(...args);
    await post('auth/user/changepw', { name: 'root', password: 'another' });
    return result;
  });
  expect((await member(call, { ID, peerURLs: ['http://b:1'] })).message).toBeUndefined();
  expect((await member('list')).code).toBe(16);
});

test('what etcd refuses is refused in its words', async () => {
  const [ID] = [await add('http://a:1'), await add('http://b:1')];
  for (const call of ['add', 'update']) {
    for (const peerURLs of [
      [],
      ['a:1'],
      ['http://a'],
      ['http://a:1/path'],
      ['ftp://a:1'],
      [`http://${'a'.repeat(300)}:1`],
      [`http://a:1${' '.repeat(300)}`],
    ])
      expect(await member(call, { ID, peerURLs })).toMatchObject(refusal(3, 'given member URLs are invalid'));
    expect(await member(call, { ID, peerURLs: ['http://b:1'] })).toMatchObject(refusal(9, 'Peer URLs already exists'));
  }
  expect((await member('update', { ID, peerURLs: ['http://a:1'] })).members).toHaveLength(2);
  for (const call of ['update', 'promote', 'remove'])
    expect(await member(call, { ID: '7', peerURLs: ['http://c:1'] })).toMatchObject(refusal(5, 'member not found'));
});

test('where there are users, only root changes members, and learners still take them over', async () => {
  for (const name of ['root', 'ann']) await post('auth/user/add', { name, password: 'secret' });
  await post('auth/user/grant', { user: 'root', role: 'root' });
  await post('auth/enable');
  ({ token } = await post('auth/authenticate', { name: 'ann', password: 'secret' }));
  for (const call of ['add', 'update', 'promote', 'remove'])
    expect(await member(call, { ID: '7', peerURLs: ['http://c:1'] })).toMatchObject(refusal(7, 'permission denied'));
  token = undefined;
  ({ token } = await post('auth/authenticate', { name: 'root', password: 'secret' }));
  await add('http://c:1');
  await learner(3).publish('http://c:1');
  expect(names()).toEqual(['learner-3']);
});

test('the log gives a member to one learner, and a learner one member; a hundred may be unstarted', () => {
  const rows = new TestStore();
  const run = ($case: 'memberAdd' | 'memberStart', id: number, name = ''): unknown =>
    rows.run({ $case, value: Member.fromPartial({ ID: BigInt(id), name, peerURLs: [`http://a:${id}`] }) });
  for (let id = 1; id <= 100; id++) run('memberAdd', id);
  expect(() => run('memberAdd', 101)).toThrow('too many requests');
  run('memberStart', 1, 'learner-1');
  expect(() => run('memberStart', 1, 'learner-2')).toThrow('member ID already exist');
  expect(() => run('memberStart', 2, 'learner-1')).toThrow('member ID already exist');
  expect(() => run('memberStart', 101, 'learner-2')).toThrow('member not found');
  expect(rows.head.revision).toBe(1);
});
