/** Goal: a member of a node has the settings that it has as a process of its own, and its share of what the process has. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { logsMaxOf } from '../../../services/acceptor/config.ts';
import { nodeSettings } from '../../../services/node/config.ts';
import { loadMembers } from '../../../services/node/members.ts';
import { withShares } from '../../../services/node/shares.ts';
import { heapLimit } from '#shared/process/heap.ts';
import { connectionsMaxOf } from '#shared/rpc/descriptors.ts';

const MIB = 1024 ** 2;
const ALL = ['acceptor-1', 'proposer-1', 'learner-1'];
const LISTS = ['ACCEPTORS', 'PROPOSERS', 'LEARNERS'].map((name, at) => `SYNOD_${name}=1-3=10.0.0.*:7${at + 1}01`);

let dir: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'synod-node-'));
  for (const [at, name] of ALL.entries()) {
    mkdirSync(join(dir, name));
    const own = ['SYNOD_CLUSTER=c', 'SYNOD_ID=1', `SYNOD_LISTEN=10.0.0.1:7${at + 1}01`, 'SYNOD_TLS_KEY=tls.key'];
    write(`${name}/member.env`, ...LISTS, ...own);
  }
});
afterEach(() => rmSync(dir, { recursive: true }));

function write(file: string, ...lines: string[]) {
  writeFileSync(join(dir, file), lines.join('\n'));
}

function read(names = ALL, env: Record<string, string> = {}) {
  return loadMembers(nodeSettings.parse({ members: names.map((name) => join(dir, name)).join(), data: '/data' }), env);
}

/** A setting of each member, by role. */
function each(members: ReturnType<typeof read>, name: string) {
  return Object.fromEntries(members.map(({ program, config }) => [program.role, Reflect.get(config, name) as unknown]));
}

describe('settings', () => {
  test('each member has its own key and data directory', () => {
    expect(each(read(), 'tls.key')).toEqual({
      acceptor: join(dir, 'acceptor-1/tls.key'),
      proposer: join(dir, 'proposer-1/tls.key'),
      learner: join(dir, 'learner-1/tls.key'),
    });
    expect(each(read(), 'data')).toEqual({ acceptor: '/data/acceptor-1', learner: '/data/learner-1' });
  });

  test("the file beside a directory wins over that in it, and both over the process's variables", () => {
    write('learner-1.env', 'SYNOD_TLS_KEY=/other.key', 'SYNOD_LOG_LEVEL=warn', 'SYNOD_DATA=here');
    const members = read(ALL, { SYNOD_LOG_LEVEL: 'debug', SYNOD_TLS_KEY: '/operator.key' });
    expect(each(members, 'log.level')).toEqual({ acceptor: 'debug', proposer: 'debug', learner: 'warn' });
    expect(each(members, 'tls.key')).toMatchObject({
      acceptor: join(dir, 'acceptor-1/tls.key'),
      learner: '/other.key',
    });
    expect(each(members, 'data')).toMatchObject({ learner: join(dir, 'learner-1/here') });
  });

  test("a member's YAML file, and the paths in it, are found from its directory", () => {
    write('learner-1.env', 'SYNOD_CONFIG=more.yaml');
    write('learner-1/more.yaml', 'machines: machines.mjs');
    expect(each(read(), 'machines')).toEqual({ learner: join(dir, 'learner-1/machines.mjs') });
  });

  test("the node's own variables do not reach its members", () => {
    const members = read(ALL, { SYNOD_MEMBERS: 'x', SYNOD_MEMORY: '1GiB', SYNOD_CONFIG: 'node.yaml' });
    expect(members.map(({ config, warnings }) => [config.memory, warnings])).toEqual(ALL.map(() => [undefined, []]));
  });

  test('a variable that only a process can have is warned of', () => {
    write('learner-1.env', 'NODE_OPTIONS=--max-old-space-size=4096');
    expect(read(['learner-1'])[0]!.warnings).toEqual([
      expect.stringContaining('NODE_OPTIONS in the files of learner-1'),
    ]);
  });

  test('the faults of all members are named at once', () => {
    write('learner-1.env', 'SYNOD_STORE_QUOTA=much');
    expect(() => read(['acceptor-2', 'learner-1'])).toThrow(
      /learner-1: SYNOD_STORE_QUOTA must be a size.*\n {2}acceptor-2: .*acceptor-2\/member\.env cannot be read/,
    );
  });

  test.each([
    ['acceptor-1,acceptor-2', 'at most one acceptor'],
    ['acceptor-1,console', 'names such as acceptor-1'],
  ])('the members %s are refused', (members, why) => {
    expect(() => nodeSettings.parse({ members })).toThrow(why);
  });
});

describe('shares', () => {
  const mibs = (names: string[], total: number) =>
    withShares(read(names), total * MIB).map(({ config }) => config.memory! / MIB);

  test('add up to the budget of the process', () => {
    expect(mibs(ALL, 640)).toEqual([160, 320, 160]);
    expect(mibs(['acceptor-1'], 640)).toEqual([640]);
    write('learner-1.env', 'SYNOD_MEMORY=500MiB');
    expect(mibs(ALL, 640)).toEqual([70, 500, 70]);
  });

  test('that do not fit are refused', () => {
    expect(() => mibs(ALL, 127)).toThrow(/is 127MiB, and its members need 128MiB.*--max-old-space-size/);
    write('learner-1.env', 'SYNOD_MEMORY=600MiB');
    expect(() => mibs(ALL, 640)).toThrow(/need 664MiB.*lower the members' own/);
  });

  test('the members together take no more connections than one process may', () => {
    const members = withShares(read(ALL, { SYNOD_CONNECTIONS_MAX: '1000000' }), 640 * MIB);
    const most = Math.min(1_000_000, Math.ceil(connectionsMaxOf(Infinity) / 3));
    expect(members.map(({ config }) => config['connections.max'])).toEqual([most, most, most]);
  });

  test('an acceptor leaves a learner half of the heap for logs', () => {
    const logsMax = (names: string[]) => each(withShares(read(names), 640 * MIB), 'logs.max')['acceptor'];
    const unset = { 'logs.max': undefined };
    expect([logsMax(ALL), logsMax(['acceptor-1'])]).toEqual([logsMaxOf(unset, heapLimit() / 2), logsMaxOf(unset)]);
  });
});
