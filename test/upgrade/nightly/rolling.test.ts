/**
 * Goal: builds with the same protocol number replace one another under writes, and those that cannot are refused with the step to take.
 * Method: one real cluster, whose members are restarted with builds that are made from the present sources with a few edits.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Role } from '../../../services/local/cluster.ts';
import { EXIT } from '#shared/process/lifecycle.ts';
import { VERSION } from '#shared/process/version.ts';
import { PROTOCOL } from '#shared/wire/protocol.ts';
import { eventually, Harness, main, scratch, synodctl } from '../../support/cluster.ts';
import { connectToStore, StoreClients } from '../../support/store-clients.ts';
import { buildWith, UNNUMBERED } from '../other-build.ts';
import type { Edit } from '../other-build.ts';

const ROLES = ['acceptor', 'proposer', 'learner'] as const;
const IDS = [1, 2, 3];

const BUILDS = {
  // Accept has a decoder that is written by hand, and Header a generated one. Each gets a field that the present build does not know.
  next: [
    ['shared/process/version.ts', /VERSION = '.*'/, "VERSION = 'next'"],
    [
      'shared/wire/codec/acceptor.ts',
      /encodeRun\(ACCEPT, m, (\[[^]*?\])\)/,
      'encodeRun(ACCEPT, m, Object.assign($1, { 7: 42 }))',
    ],
    ['shared/wire/gen/synod/v1/common.ts', /encode\(message: Header, .*\{/, '$& writer.uint32(100 << 3).uint32(42);'],
  ],
  unnumbered: UNNUMBERED,
  commands: [['shared/machine/counters.ts', /^ {2}version: \d+/m, 'version: 99']],
  format: [['shared/replica/identity.ts', /FORMAT = \d+/, 'FORMAT = 99']],
} satisfies Record<string, readonly Edit[]>;

type Build = keyof typeof BUILDS | 'present';

const folder = scratch();
const running = new Map<string, Build>();
let harness: Harness;

beforeAll(async () => {
  for (const [name, edits] of Object.entries(BUILDS)) await buildWith(join(folder.path, name), ROLES, edits);
  harness = await Harness.start({
    proposers: 3,
    learners: 3,
    roleCommand: (role, id) => {
      const build = running.get(`${role} ${id}`) ?? 'present';
      const program = build === 'present' ? main(role) : join(folder.path, build, 'services', role, 'main.mjs');
      return { command: process.execPath, arguments: [program] };
    },
  });
});
afterAll(async () => {
  await (harness as Harness | undefined)?.stop();
  folder.remove();
});

async function restart(role: Role, id: number, build: Build): Promise<void> {
  if (harness.cluster.pid(role, id) !== undefined) await harness.end(role, id, 'SIGTERM');
  running.set(`${role} ${id}`, build);
  await harness.cluster.restart(role, id);
}

/** Restarts the three members of one machine, as `up.sh --restart` does. */
async function restartMachine(id: number, build: Build): Promise<void> {
  await Promise.all(ROLES.map((role) => restart(role, id, build)));
}

async function status(...flags: string[]): Promise<string> {
  return (await synodctl(harness.cluster.portBase, ['status', ...flags])).out;
}

async function versions(): Promise<string[]> {
  const { members } = JSON.parse(await status('--json')) as { members: { id: number; version: string }[] };
  return [...new Set(members.map(({ id, version }) => `${id}: ${version}`))];
}

test('a cluster rolls to a build with further fields in its messages and back, and loses no write', async () => {
  const clients = new StoreClients();
  try {
    for (const id of IDS) clients.add(id, connectToStore(harness.member('learner', id).etcd!));
    await clients.waitForWrites();
    const rollTo = async (build: Build, ids: readonly number[]): Promise<void> => {
      for (const id of ids) {
        await restartMachine(id, build);
        await harness.cluster.ready();
        // Otherwise the leader might never be a restarted proposer while the builds are mixed.
        const move = ['leader', 'move', 'synod.machine.store.1', String(id)];
        expect(await synodctl(harness.cluster.portBase, move)).toMatchObject({ code: 0 });
        await clients.waitForWrites();
      }
    };
    await rollTo('next', [1]);
    expect(await versions()).toEqual(['1: next', `2: ${VERSION}`, `3: ${VERSION}`]);
    expect(await status()).toContain(
      `version  next: acceptor 1, proposer 1, learner 1\nversion  ${VERSION}: acceptor 2,`,
    );
    await rollTo('next', [2, 3]);
    expect(await versions()).toEqual(IDS.map((id) => `${id}: next`));
    await rollTo('present', IDS);
    expect(await versions()).toEqual(IDS.map((id) => `${id}: ${VERSION}`));
    expect(await clients.stopAndVerify()).toEqual([]);
  } finally {
    await clients.close();
  }
});

test('members without a protocol number are refused in both directions, and the logs and status name the step', async () => {
  const logs = [1, 3].flatMap((id) =>
    (['proposer', 'learner'] as const).map((role) => ({ role, id, from: harness.logLength(role, id) })),
  );
  // Two machines, because an acceptor welcomes nobody until another acceptor has stored its start.
  for (const id of [2, 3]) await restartMachine(id, 'unnumbered');
  for (const { role, id, from } of logs) {
    // Machine 3 is refused when it calls. Machine 1 is welcomed by acceptor 3, and must refuse that welcome.
    const refusal = `${id === 3 ? role : 'acceptor'} 3 has protocol 0, and cannot run beside members with protocol ${PROTOCOL}: stop all`;
    await eventually(`${role} ${id} logs "${refusal}"`, () =>
      JSON.stringify(harness.logLines(role, id, from)).includes(refusal),
    );
  }
  expect((await status()).replaceAll(/\s+/g, ' ')).toContain(`the protocols 0 and ${PROTOCOL} refuse one another`);
  for (const id of [2, 3]) await restartMachine(id, 'present');
  await harness.cluster.ready();
});

/** Starts the present build on the data of a learner, and returns why it refuses. Fails if it changes a file. */
async function refusalOfLearner(id: number): Promise<string> {
  await harness.end('learner', id, 'SIGTERM');
  const data = harness.member('learner', id).data!;
  const hashes = (): string[] =>
    readdirSync(data, { withFileTypes: true })
      // LMDB writes the table of its readers at every opening.
      .filter((entry) => entry.isFile() && entry.name !== 'lock.mdb')
      .map(
        ({ name }) =>
          `${name} ${createHash('sha256')
            .update(readFileSync(join(data, name)))
            .digest('hex')}`,
      );
  const before = hashes();
  const { code, out, err } = await harness.run('learner', id);
  expect({ code, files: hashes() }).toEqual({ code: EXIT.refused, files: before });
  return out + err;
}

test('a learner refuses a newer disk format, and changes nothing', async () => {
  const startEmpty = async (build: Build): Promise<void> => {
    rmSync(harness.member('learner', 3).data!, { recursive: true });
    await restart('learner', 3, build);
    await harness.cluster.ready();
  };
  await harness.end('learner', 3, 'SIGTERM');
  await startEmpty('format');
  expect(await refusalOfLearner(3)).toMatch(/replica has format 99/);
  await startEmpty('present');
});

test('a learner goes back until all learners have had a newer command version, and then refuses and changes nothing', async () => {
  for (const [id, build] of [[1, 'commands'], [1, 'present'], ...IDS.map((id) => [id, 'commands'] as const)] as const) {
    await restart('learner', id, build);
    await harness.cluster.ready();
  }
  const file = join(harness.member('learner', 1).data!, 'versions.json');
  await eventually('learner 1 has recorded the version', () => readFileSync(file, 'utf8').includes('"counters",99'));
  expect(await refusalOfLearner(1)).toMatch(/commands of version 99 for counters.*newer build/);
});
