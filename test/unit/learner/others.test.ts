/**
 * Goal: what a learner says of all learners, and of its own logs, stays true while learners move and logs come and go.
 * Method: the lists of members and of logs by hand; no other learner runs.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import { Peers } from '../../../services/learner/grpc/peers.ts';
import { StatusPages } from '../../../services/learner/grpc/status.ts';
import type { StatusOptions } from '../../../services/learner/grpc/status.ts';
import { SavedVersions } from '../../../services/learner/grpc/versions.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import type { Directory } from '#shared/host/discovery/directory.ts';
import { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import { PersistentList } from '#shared/process/persistent-list.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import type { MemberPorts } from '#shared/host/member.ts';
import { STORE_MACHINE } from '#shared/kv/command.ts';
import { silentLog } from '../../support/silent-log.ts';
import { SECRET } from '../../support/secret.ts';
import { ungrouped } from '../../support/placement.ts';

const MACHINES = new Map([
  ['seats', { version: 2 } as StateMachine],
  [STORE_MACHINE, { version: 11 } as StateMachine],
]);
const NOTHING = (): undefined => undefined;

const opened: Peers[] = [];
let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'synod-others-'));
});
afterEach(() => {
  for (const peers of opened.splice(0)) peers.close();
  rmSync(folder, { recursive: true });
});

function listOf(others: readonly number[]) {
  const add = [1, ...others].map((id) => ({ role: 'learner', id, address: '', zone: '', isPinned: false }) as const);
  return applyChange(NO_MEMBERS, { add });
}

/** Learner 1, to which DNS names the `others`. `listed` has the others on its list of members, and is null while it has no list. */
function learner(others: readonly number[], listed: readonly number[] | null = others, withoutModule?: string) {
  let onDns = (): void => undefined;
  const dns = new Map(others.map((id) => [id, '127.0.0.1:1']));
  const settings = {
    get members() {
      return new Map(dns);
    },
    isFixed: false,
    watch: ({ onMember }: { onMember: typeof onDns }) => (onDns = onMember),
    stop: NOTHING,
  } as unknown as Directory;
  const directory = new ListedDirectory('learner', settings, listed === null ? undefined : listOf(listed));
  const agreement = new Agreement(1);
  const host = {
    header: { cluster: 'test', configuration: '00'.repeat(8), role: 'learner', id: 1, incarnation: undefined },
    log: silentLog,
    clock: { now: () => 0, after: () => NOTHING },
    random: { next: () => 0.5 },
    faults: { towards: () => ({}) },
    membership: new MembershipSecret(SECRET),
  } as unknown as MemberPorts;
  const node = {
    agreement,
    comparison: { down: NOTHING, forget: (id: number) => agreement.forget(id) },
    replica: { identity: { disk: 'ab'.repeat(16) }, progress: () => ({ next: 5 }) },
    missing: { withoutModule: () => withoutModule },
  } as unknown as LearnerNode;
  const kept = new SavedVersions(folder, silentLog);
  const peers = new Peers(directory, host, node, MACHINES, kept);
  opened.push(peers);
  return {
    peers,
    kept,
    agreement,
    directory,
    /** DNS gives a learner another address, or no longer names it. */
    move: (id: number, address: string | null = '127.0.0.1:2') => {
      peers.start();
      if (address === null) dns.delete(id);
      else dns.set(id, address);
      onDns();
    },
  };
}

test('a learner that moved, and does not run yet, is no older than it was', () => {
  const { peers, move } = learner([2, 3]);
  expect(peers.versions.versionOf('seats')).toBe(1);
  for (const link of peers.links) link.machines = new Map([['seats', 2]]);
  expect(peers.versions.versionOf('seats')).toBe(2);
  move(3);
  expect(peers.versions.versionOf('seats')).toBe(2);
});

test.each([
  ['that is down', [2, 3], [2, 3]],
  ['that DNS does not name', [], [2]],
  ['that the first list of members may name', [], null],
])('an unknown learner %s has the oldest versions that can run beside this one', (_, others, listed) => {
  const { peers } = learner(others, listed);
  expect([STORE_MACHINE, 'seats'].map((machine) => peers.versions.versionOf(machine))).toEqual([10, 1]);
});

test('a version of the store that was kept before the whole cluster was upgraded does not count', () => {
  writeFileSync(join(folder, 'versions.json'), JSON.stringify([[2, STORE_MACHINE, 8]]));
  const { peers } = learner([2]);
  expect(peers.versions.versionOf(STORE_MACHINE)).toBe(10);
  peers.links[0]!.machines = new Map([[STORE_MACHINE, 11]]);
  expect(peers.versions.versionOf(STORE_MACHINE)).toBe(11);
});

test('a learner that names version 0 counts as version 1, since no machine could apply a command of version 0', () => {
  const { peers } = learner([2]);
  peers.links[0]!.machines = new Map([['seats', 0]]);
  expect(peers.versions.versionOf('seats')).toBe(1);
});

/** One run of learner 1, in which each other learner says its version, or is down (0). Returns the version of all. */
async function run(said: Record<number, number>): Promise<number> {
  const { peers, kept } = learner(Object.keys(said).map(Number));
  for (const link of peers.links) if (said[link.id] !== 0) link.machines = new Map([['seats', said[link.id]!]]);
  peers.versions.keep();
  await kept.close();
  return peers.versions.versionOf('seats');
}

test('a version that all learners had holds after a restart, also while one of them is down', async () => {
  expect(await run({ 2: 2, 3: 0 })).toBe(1);
  await run({ 2: 2, 3: 2 });
  expect(await run({ 2: 2, 3: 0 })).toBe(2);
  // Nothing is known of a new learner, and that takes nothing from the others.
  expect(await run({ 2: 2, 3: 0, 4: 0 })).toBe(1);
  expect(await run({ 2: 0, 3: 0 })).toBe(2);
});

test('a version is not kept for a learner that may still go back, or that went back', async () => {
  await run({ 2: 2, 3: 1 });
  expect(await run({ 2: 0, 3: 2 })).toBe(1);
  await run({ 2: 2, 3: 2 });
  expect(await run({ 2: 2, 3: 1 })).toBe(1);
  expect(await run({ 2: 2, 3: 0 })).toBe(1);
});

test.each([[[2, 3]], [[]]])(
  'a version that was in use with the other learners %j bars an older build for ever',
  async (others) => {
    const start = async (version: number): Promise<void> => {
      const { peers, kept } = learner(others);
      for (const link of peers.links) link.machines = new Map([[STORE_MACHINE, version]]);
      peers.versions.keep();
      await kept.close();
    };
    await start(11);
    await start(10);
    const kept = new SavedVersions(folder, silentLog);
    expect(() => kept.requireKnownCommands()).toThrow('commands of version 11 for its stores');
    expect([...kept.learners]).toEqual(others);
  },
);

test('after a restart, a learner that DNS does not list holds the version back until it leaves the list', async () => {
  const versionWithout3 = (listed: number[]): number => {
    const { peers } = learner([2], listed);
    for (const link of peers.links) link.machines = new Map([['seats', 2]]);
    return peers.versions.versionOf('seats');
  };
  await run({ 2: 2, 3: 1 });
  expect(versionWithout3([2, 3])).toBe(1);
  expect(versionWithout3([2])).toBe(2);
});

test.each(['', '{}', '[[2,"seats","2"],null]'])('a file of versions that holds %j says nothing', async (text) => {
  writeFileSync(join(folder, 'versions.json'), text);
  expect(await run({ 2: 0 })).toBe(1);
});

test('any number of learners are forgotten with one write, and rows of no learner are not read', async () => {
  const many = Array.from({ length: 70_000 }, (_, at) => [at + 1, 'seats', 1]);
  writeFileSync(join(folder, 'versions.json'), JSON.stringify([...many, [null, 'seats', 1], [2, {}, 1]]));
  const { peers, kept } = learner([2]);
  expect(kept.learners.size).toBe(65_535);
  const set = jest.spyOn(PersistentList.prototype, 'set');
  peers.versions.keep();
  expect(set.mock.calls).toEqual([[[[2, 'seats', 1]]]]);
  set.mockRestore();
  await kept.close();
});

test('the disk of a learner that moved is remembered, so that another one ends the divergence with it (R11)', () => {
  const { peers, move } = learner([2]);
  peers.links[0]!.disk = 'cd'.repeat(16);
  move(2);
  expect(peers.links.map(({ disk }) => disk)).toEqual(['cd'.repeat(16)]);
});

test.each([
  ['a majority against this learner', [2, 3], 'outvoted'],
  ['the only other learner, which differs,', [2], 'diverged'],
])('%s counts while DNS does not name it, until it leaves the list (R11)', (_, others, verdict) => {
  const { agreement, directory, move } = learner(others);
  for (const id of others) agreement.compare(id, 'x', 256, Buffer.alloc(32, 1), Buffer.alloc(32, 2));
  for (const id of others) move(id, null);
  const judged = () => [agreement.verdicts().get('x')?.kind, agreement.agreed('x', 900)];
  expect(judged()).toEqual([verdict, 0]);
  directory.adopt(listOf([]));
  expect(judged()).toEqual([undefined, 900]);
});

test('two of four learners do not become a majority because DNS names fewer (R11)', () => {
  const { agreement, directory, move } = learner([2, 3, 4]);
  const mine = Buffer.alloc(32, 1);
  agreement.compare(2, 'x', 256, mine, mine);
  agreement.compare(3, 'x', 256, mine, Buffer.alloc(32, 2));
  move(4, null);
  expect(agreement.verdicts().get('x')?.kind).toBe('diverged');
  directory.adopt(listOf([2, 3]));
  expect(agreement.verdicts().get('x')?.kind).toBe('upheld');
});

test('a learner that has found no other one does not take itself for the only one before it has the list', () => {
  expect(learner([], null).peers.versions.versionOf('seats')).toBe(1);
  expect(learner([], []).peers.versions.versionOf('seats')).toBe(2);
});

test('a learner that lacks a module takes no command that would leave another one behind as well', () => {
  const command = (withoutModule?: string) => () => {
    const { peers } = learner([2], [2], withoutModule);
    peers.links[0]!.machines = new Map([['tickets', 1]]);
    peers.versions.requireEverywhere('seats');
  };
  expect(command('it has no "tickets"')).toThrow(/learner 2 has no state machine "seats"/);
  expect(command()).not.toThrow();
});

test('after a restart, a learner that lacked a module is waited for while it is down or not in DNS, until it has it or leaves the list', async () => {
  const hear = async (machine: string): Promise<void> => {
    const { peers, kept } = learner([2]);
    peers.links[0]!.machines = new Map([[machine, 1]]);
    peers.versions.keep();
    await kept.close();
  };
  const command = (others: number[], listed: number[]) => () => {
    learner(others, listed, 'it has no "tickets"').peers.versions.requireEverywhere('seats');
  };
  await hear('tickets');
  expect(command([2], [2])).toThrow(/learner 2 has no state machine "seats"/);
  expect(command([], [2])).toThrow(/learner 2 has no state machine "seats"/);
  expect(command([], [])).not.toThrow();
  expect(learner([2]).peers.versions.versionOf('seats')).toBe(1);
  await hear('seats');
  expect(command([], [2])).not.toThrow();
});

test('the list of logs is right when one ends while another begins', () => {
  let logs = ['a', 'b'];
  const pages = new StatusPages({
    host: {},
    node: {
      replica: { names: () => logs, progress: NOTHING, loadedSessions: NOTHING },
      followed: { stoppedNames: () => [], stopOf: NOTHING },
      machine: { seen: () => 0 },
      waitsFor: () => '',
      placement: ungrouped(),
      missing: { all: () => [] },
      agreement: { agreed: () => 0 },
    },
  } as unknown as StatusOptions);
  const shown = (): string[] =>
    pages.logs({ header: undefined, log: '', after: '', limit: 0, all: false }).logs.map(({ log }) => log);
  expect(shown()).toEqual(['a', 'b']);
  logs = ['b', 'c'];
  expect(shown()).toEqual(['b', 'c']);
});
