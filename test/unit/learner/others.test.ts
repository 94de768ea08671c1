/**
 * Goal: what a learner says of all learners, and of its own logs, stays true while learners move and logs come and go.
 * Method: the lists of members and of logs by hand; no other learner runs.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { Peers } from '../../../services/learner/grpc/peers.ts';
import { StatusPages } from '../../../services/learner/grpc/status.ts';
import type { StatusOptions } from '../../../services/learner/grpc/status.ts';
import { KeptVersions } from '../../../services/learner/grpc/versions.ts';
import type { StateMachine } from '../../../shared/machine/state-machine.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import type { Directory } from '../../../shared/host/discovery/directory.ts';
import { KeptList } from '../../../shared/process/kept-list.ts';
import { MembershipSecret } from '../../../shared/rpc/membership-secret.ts';
import type { MemberPorts } from '../../../shared/host/member.ts';
import { STORE_MACHINE } from '../../../shared/kv/command.ts';
import { silentLog } from '../../support/silent-log.ts';
import { SECRET } from '../../support/secret.ts';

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

/** Learner 1. `place`: what the list of members says of another one from now on. */
function learner(others: readonly number[], isSettled = true, withoutModule?: string) {
  let place: (id: number, address: string) => void = NOTHING;
  const directory = {
    members: new Map(others.map((id) => [id, '127.0.0.1:1'])),
    isSettled,
    watch: ({ onMember }: { onMember: typeof place }) => (place = onMember),
    stop: NOTHING,
  } as unknown as Directory;
  let now = 0;
  const host = {
    header: { cluster: 'test', configuration: '00'.repeat(8), role: 'learner', id: 1, incarnation: undefined },
    log: silentLog,
    clock: { now: () => now, after: () => NOTHING },
    random: { next: () => 0.5 },
    faults: { towards: () => ({}) },
    membership: new MembershipSecret(SECRET),
  } as unknown as MemberPorts;
  const node = {
    agreement: { setLearners: NOTHING },
    comparison: { down: NOTHING, forget: NOTHING },
    replica: { identity: { disk: 'ab'.repeat(16) }, progress: () => ({ next: 5 }) },
    missing: { withoutModule: () => withoutModule },
  } as unknown as LearnerNode;
  const kept = new KeptVersions(folder, silentLog);
  const peers = new Peers(directory, host, node, MACHINES, kept);
  opened.push(peers);
  return {
    peers,
    kept,
    runFor: (ms: number) => {
      peers.start();
      now += ms;
    },
    move: (id: number) => {
      peers.start();
      place(id, '127.0.0.1:2');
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
  ['that is down', [2, 3], true],
  ['that DNS may still name', [], false],
])('an unknown learner %s has the oldest versions that can run beside this one', (_, others, isSettled) => {
  const { peers } = learner(others, isSettled);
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
    const kept = new KeptVersions(folder, silentLog);
    expect(() => kept.requireKnownCommands()).toThrow('commands of version 11 for its stores');
    expect([...kept.learners]).toEqual(others);
  },
);

test('after a restart, a learner that DNS does not list holds the version back until it is forgotten', async () => {
  const versionWithout3 = (): number => {
    const { peers } = learner([2], false);
    for (const link of peers.links) link.machines = new Map([['seats', 2]]);
    return peers.versions.versionOf('seats');
  };
  await run({ 2: 2, 3: 1 });
  expect(versionWithout3()).toBe(1);
  expect(await run({ 2: 2 })).toBe(2);
  expect(versionWithout3()).toBe(2);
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
  const set = jest.spyOn(KeptList.prototype, 'set');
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

test('a learner that has found no other one does not take itself for the only one before there was time', () => {
  expect(learner([], false).peers.versions.versionOf('seats')).toBe(1);
  expect(learner([], true).peers.versions.versionOf('seats')).toBe(2);
});

test('a learner that lacks a module takes no command that would leave another one behind as well', () => {
  const command = (withoutModule?: string) => () => {
    const { peers } = learner([2], true, withoutModule);
    peers.links[0]!.machines = new Map([['tickets', 1]]);
    peers.versions.requireEverywhere('seats');
  };
  expect(command('it has no "tickets"')).toThrow(/learner 2 has no state machine "seats"/);
  expect(command()).not.toThrow();
});

test('after a restart, a learner that lacked a module is waited for while it is down or not listed, until it has it or is forgotten', async () => {
  const hear = async (machine: string): Promise<void> => {
    const { peers, kept } = learner([2]);
    peers.links[0]!.machines = new Map([[machine, 1]]);
    peers.versions.keep();
    await kept.close();
  };
  const command = (others: number[], isSettled: boolean) => () => {
    learner(others, isSettled, 'it has no "tickets"').peers.versions.requireEverywhere('seats');
  };
  await hear('tickets');
  expect(command([2], true)).toThrow(/learner 2 has no state machine "seats"/);
  expect(command([], false)).toThrow(/learner 2 has no state machine "seats"/);
  expect(command([], true)).not.toThrow();
  expect(learner([2]).peers.versions.versionOf('seats')).toBe(1);
  await hear('seats');
  expect(command([], false)).not.toThrow();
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
