/**
 * Goal: the data directory of each release opens whole, and takes new writes that survive a restart.
 * Method: real processes on an unpacked copy. README.md says what was written.
 */
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import type { Cluster } from '../../services/local/cluster.ts';
import { layout, portOf } from '../../services/local/layout.ts';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import type { Entry, SynodClient } from '#shared/client/index.ts';
import { PORT_STEP } from '#shared/machine/stores.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import { connect as connectTo } from '#shared/rpc/connection.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { built, synodctl } from '../support/cluster.ts';
import { reservePorts } from './fixed-ports.ts';
import { Folder } from '../support/released.ts';
import { Gateway, base64, plain } from './gateway.ts';
import { stateOf } from './state.ts';

const LEARNERS = [1, 2];
/** The configuration of 0.2.0 has the address of acceptor 4, so that folder runs on no other ports. */
const FIXED_BASE = 46_000;

/** Slot by slot, as Latin-1. Slot 0 opens a session, except in decrees. */
const latin1 = (value: string | Uint8Array): string => Buffer.from(value).toString('latin1');
const LOGS: Readonly<Record<string, readonly string[]>> = {
  orders: ['', 'one', 'two', latin1('Grüße 世界'), '\x00\xff\xfe\n'],
  bulk: ['', ...Array.from({ length: 1_000 }, (_, at) => `order ${at}`)],
  large: ['', latin1(Buffer.alloc(1_000_000, 'abcdefg'))],
  primary: ['node-1'],
  flag: ['on'],
  events: ['', 'click', 'scroll'],
  raw: ['', 'first', 'second'],
};

function clientAt(cluster: Cluster, learner: number): SynodClient {
  const learners = cluster.addresses('learner').slice(learner - 1, learner);
  return connect({ proposers: cluster.addresses('proposer'), learners, timeoutMs: 120_000 });
}

async function entriesOf(synod: SynodClient, log: string): Promise<Entry[]> {
  const entries: Entry[] = [];
  for (let from = 0; ;) {
    const page = await synod.read(log, { from, all: true, linearizable: true });
    entries.push(...page.entries);
    if (page.next >= page.applied) return entries;
    from = page.next;
  }
}

/** A proposal in the session of the log `raw`; resolves with its slot. */
async function proposeRaw(cluster: Cluster, sequence: number, value: string, retry: boolean): Promise<number> {
  const proposer = connectTo(cluster.addresses('proposer')[0]!);
  const [client, payload] = [Buffer.from('0123456789abcdef'), Buffer.from(value)];
  const session = { client, session: 0, sequence, acknowledged: 0, retry };
  const request = {
    header: clientHeader(),
    log: 'raw',
    protocol: Protocol.PROTOCOL_MULTI,
    decree: false,
    payload,
    ...session,
  };
  try {
    return (await proposer.unary(ProposerServiceService.propose, request, { timeoutMs: 30_000 })).slot;
  } finally {
    proposer.close();
  }
}

/** Both releases wrote the same logs. */
function testLogs(cluster: () => Cluster): void {
  test.each(LEARNERS)('learner %i has every slot of every log', async (learner) => {
    const synod = clientAt(cluster(), learner);
    try {
      for (const [log, values] of Object.entries(LOGS)) {
        const found = (await entriesOf(synod, log)).map(({ slot, value }) => [slot, latin1(value)]);
        expect({ log, found }).toEqual({ log, found: [...values.entries()] });
      }
    } finally {
      synod.close();
    }
  });

  test('decrees stay decided', async () => {
    const synod = clientAt(cluster(), 1);
    try {
      const decided = [
        await synod.decide('primary', 'node-2'),
        await synod.decide('flag', 'off', { protocol: 'fast' }),
      ];
      expect(decided.map(({ value, own }) => [latin1(value), own])).toEqual([
        ['node-1', false],
        ['on', false],
      ]);
    } finally {
      synod.close();
    }
  });

  test('a retry in the old session gets the slot of the first attempt', async () => {
    expect(await proposeRaw(cluster(), 2, 'second', true)).toBe(2);
  });
}

async function writeLogs(cluster: Cluster): Promise<void> {
  const synod = clientAt(cluster, 1);
  try {
    await synod.propose('orders', 'new');
    await synod.propose('events', 'new', { protocol: 'fast' });
    await synod.decide('new', 'new');
    await proposeRaw(cluster, 3, 'new', false);
  } finally {
    synod.close();
  }
}

async function expectWrittenLogs(cluster: Cluster, learner: number): Promise<void> {
  const synod = clientAt(cluster, learner);
  try {
    for (const [log, before] of Object.entries({ ...LOGS, new: [] })) {
      const entries = await entriesOf(synod, log);
      const found = entries.flatMap(({ kind, effect, value }) =>
        kind === 'session' || effect !== 'applied' ? [] : latin1(value),
      );
      const added = ['orders', 'events', 'new', 'raw'].includes(log) ? ['new'] : [];
      expect({ log, found }).toEqual({ log, found: [...before.filter((value) => value !== ''), ...added] });
    }
  } finally {
    synod.close();
  }
}

beforeAll(built);

describe('the directory of 0.1.0', () => {
  let folder: Folder;
  let cluster: Cluster;
  beforeAll(async () => {
    folder = new Folder('0.1.0.tgz');
    cluster = await folder.start();
  });
  afterAll(() => folder.remove());

  testLogs(() => cluster);

  test('new writes, also to the store that it did not have, survive a restart', async () => {
    await writeLogs(cluster);
    expect(await (await Gateway.of(cluster, 1)).put('new', 'key')).toBe(2);
    cluster = await folder.start();
    for (const learner of LEARNERS) {
      await expectWrittenLogs(cluster, learner);
      expect(await (await Gateway.of(cluster, learner)).get('new')).toBe('key');
    }
  });
});

describe('the directory of 0.2.0', () => {
  const LEASE = String(0x1643bb873eb95db9n);
  let release: () => void;
  let folder: Folder;
  let cluster: Cluster;
  const rootAt = async (learner: number): Promise<Gateway> => (await Gateway.of(cluster, learner)).as('root', 'rootpw');

  beforeAll(async () => {
    const ports = layout({ acceptors: 4, proposers: 2, learners: 2 }, FIXED_BASE, '').flatMap(
      ({ grpc, http, etcd }) => [
        portOf(grpc),
        portOf(http),
        ...(etcd === undefined ? [] : [portOf(etcd), portOf(etcd) + PORT_STEP]),
      ],
    );
    release = await reservePorts(FIXED_BASE, ports);
    folder = new Folder('0.2.0.tgz');
    cluster = await folder.start(FIXED_BASE);
  });
  afterAll(async () => {
    await folder.remove();
    release();
  });

  testLogs(() => cluster);

  test.each(LEARNERS)('learner %i has the keys, history, lease and users of the store', async (learner) => {
    const root = await rootAt(learner);
    const { revision, keys, history, leases, users, roles, login } = await stateOf(root);
    expect(revision).toBe(9);
    expect(
      keys.map((kv) => [plain(kv.key), plain(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease]),
    ).toEqual([
      ['after', 'change', '9', '9', '1', undefined],
      ['config/a', '1', '7', '7', '1', undefined],
      ['greeting', 'hallo', '2', '4', '3', undefined],
      ['leased', 'yes', '8', '8', '1', LEASE],
    ]);
    expect(history.map(({ type, kv }) => `${kv.mod_revision} ${plain(kv.key)} ${type ?? plain(kv.value)}`)).toEqual([
      '2 greeting hello',
      '3 greeting bonjour',
      '4 greeting hallo',
      '5 gone soon',
      '6 gone DELETE',
      '7 config/a 1',
      '8 leased yes',
      '9 after change',
    ]);
    expect([await root.get('greeting', 2), await root.get('greeting', 3), await root.get('gone', 5)]).toEqual([
      'hello',
      'bonjour',
      'soon',
    ]);
    expect(leases).toEqual({ [LEASE]: { grantedTTL: '315360000', keys: ['leased'] } });
    expect(users).toEqual({ ann: ['readers'], root: ['root'] });
    expect(roles).toEqual({ readers: [{ key: base64('config/'), range_end: base64('config0') }] });
    expect(login.enabled).toBe(true);
  });

  test.each(LEARNERS)('learner %i asks for the passwords, and keeps to the permissions', async (learner) => {
    const nobody = await Gateway.of(cluster, learner);
    await expect(nobody.get('greeting')).rejects.toThrow('user name is empty');
    await expect(nobody.as('ann', 'rootpw')).rejects.toThrow('authentication failed');
    const ann = await nobody.as('ann', 'annpw');
    expect(await ann.get('config/a')).toBe('1');
    await expect(ann.get('greeting')).rejects.toThrow('permission denied');
    await expect(ann.put('config/a', '2')).rejects.toThrow('permission denied');
  });

  test.each(LEARNERS)('learner %i serves the second store', async (learner) => {
    expect(await (await Gateway.of(cluster, learner, 1)).get('other')).toBe('store');
  });

  test('has both configurations', async () => {
    const { code, out, err } = await synodctl(FIXED_BASE, ['configuration', 'history']);
    expect({ code, err }).toEqual({ code: 0, err: '' });
    expect(
      out
        .trim()
        .split('\n')
        .slice(1)
        .map((line) => line.split(/ {2,}/)),
    ).toEqual([
      ['1', '–', '–', 'the first, from the settings', '1, 2, 3', 'majority', 'da255c5d505426ae'],
      ['2', '2027-01-05T12:09:20Z', '127.0.0.1', 'add 4', '1, 2, 3, 4', 'majority', '1855cc12ddd1a923'],
    ]);
  });

  test('new writes survive a restart', async () => {
    await writeLogs(cluster);
    const root = await rootAt(1);
    expect(await root.put('new', 'key', LEASE)).toBe(10);
    await (await Gateway.of(cluster, 2, 1)).put('new', 'other key');
    const before = await stateOf(root);
    expect(before.leases[LEASE]?.keys).toEqual(['leased', 'new']);
    cluster = await folder.start(FIXED_BASE);
    for (const learner of LEARNERS) {
      await expectWrittenLogs(cluster, learner);
      expect(await stateOf(await rootAt(learner))).toEqual(before);
      expect(await (await Gateway.of(cluster, learner, 1)).get('new')).toBe('other key');
    }
  });
});
