/** Goal: what DNS says of members is read as it is meant. Method: the lookup that ships asks a DNS server on loopback. */
import { Resolver } from 'node:dns/promises';
import { createServer } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { contextOf } from '../../../services/cli/context.ts';
import type { Io } from '../../../services/cli/io.ts';
import { GrpcServer } from '#shared/rpc/server/server.ts';
import { findEndpoints } from '#shared/ops/endpoints.ts';
import type { DnsName } from '#shared/process/config/values.ts';
import { listens, responds } from '#shared/rpc/listens.ts';
import { NoAnswer } from '#shared/host/discovery/directory.ts';
import { DnsLookup } from '#shared/host/discovery/dns-lookup.ts';
import { makeCertificate } from '../../support/localhost-certificate.ts';
import { DnsServer } from '../../support/dns-server.ts';

const SERVICE = '_grpc._tcp.synod-learner.test';

let server: DnsServer;
beforeEach(async () => {
  server = await DnsServer.start();
});
afterEach(async () => {
  await server.stop();
});

const name = (given: Partial<DnsName> = {}): DnsName => ({
  kind: 'dns',
  host: 'synod-learner.test',
  service: 'grpc',
  port: undefined,
  ...given,
});
const lookup = (): DnsLookup => new DnsLookup({ server: server.at });
const members = (...list: [string, string][]): void => {
  server.set(SERVICE, new Map(list));
};

test('an address listens only while a server is there', async () => {
  const member = createServer();
  await new Promise<void>((resolve) => member.listen(0, '127.0.0.1', resolve));
  const address = `127.0.0.1:${(member.address() as AddressInfo).port}`;
  expect(await listens(address)).toBe(true);
  await new Promise((resolve) => member.close(resolve));
  expect(await listens(address)).toBe(false);
});

test('a server that takes connections and reads none, like a frozen one, listens and does not respond', async () => {
  const sockets: Socket[] = [];
  const frozen = createServer({ pauseOnConnect: true }, (socket) => sockets.push(socket));
  await new Promise<void>((resolve) => frozen.listen(0, '127.0.0.1', resolve));
  const address = `127.0.0.1:${(frozen.address() as AddressInfo).port}`;
  expect([await listens(address), await responds(address, 100)]).toEqual([true, false]);
  for (const socket of sockets) socket.destroy();
  await new Promise((resolve) => frozen.close(resolve));
});

test.each([
  ['without TLS', () => ({})],
  ['with TLS', () => ({ tls: makeCertificate() })],
])('the server of a member responds %s, and counts no refusal for it', async (_, options) => {
  const member = new GrpcServer({ routes: new Map(), limits: { firstRequestMsMax: 3_600_000 }, ...options() });
  const address = `127.0.0.1:${await member.listen('127.0.0.1', 0)}`;
  expect([await responds(address, 3_600_000), [...member.refusals]]).toEqual([true, []]);
  await member.close(0);
});

describe('a lookup of members', () => {
  test('finds the hosts and ports of SRV records, with the addresses of each', async () => {
    members(['learner-1', '127.0.0.1:7301'], ['learner-2', '127.0.0.2:7302']);
    const found = await lookup().find(name());
    expect([...found].sort((a, b) => (a.target < b.target ? -1 : 1))).toEqual([
      { target: 'learner-1.synod-learner.test', addresses: ['127.0.0.1:7301'] },
      { target: 'learner-2.synod-learner.test', addresses: ['127.0.0.2:7302'] },
    ]);
  });

  test('sees a change at once', async () => {
    const same = lookup();
    members(['learner-1', '127.0.0.1:7301']);
    await same.find(name());
    members(['learner-1', '127.0.0.9:7301']);
    expect((await same.find(name()))[0]?.addresses).toEqual(['127.0.0.9:7301']);
  });

  test('takes a port that is given as a number in place of that of the records', async () => {
    members(['learner-1', '127.0.0.1:7301']);
    expect((await lookup().find(name({ port: 9000 })))[0]?.addresses).toEqual(['127.0.0.1:9000']);
  });

  test('takes the name of another port, and a whole name of a record', async () => {
    server.set('_synod._tcp.x.test', new Map([['p-1', '127.0.0.1:1']]));
    expect(await lookup().find(name({ host: 'x.test', service: 'synod' }))).toHaveLength(1);
    expect(await lookup().find(name({ host: '_synod._tcp.x.test' }))).toHaveLength(1);
  });

  test('takes no answer that names more members than the limit', async () => {
    members(...Array.from({ length: 257 }, (_, i): [string, string] => [`l-${i + 1}`, '127.0.0.1:1']));
    await expect(lookup().find(name())).rejects.toThrow(
      'DNS names 257 members by _grpc._tcp.synod-learner.test; at most 256 are taken',
    );
    expect(server.asked.filter((each) => each.startsWith('l-'))).toEqual([]);
    members(...Array.from({ length: 256 }, (_, i): [string, string] => [`l-${i + 1}`, '127.0.0.1:1']));
    expect(await lookup().find(name())).toHaveLength(256);
  });

  test('takes IPv6 addresses where there are no others, and leaves a host without one without', async () => {
    members(['learner-1', '127.0.0.1:7301'], ['learner-2', '127.0.0.2:7302']);
    server.hosts.set('learner-1.synod-learner.test', ['fd00::5']);
    server.hosts.delete('learner-2.synod-learner.test');
    const found = new Map((await lookup().find(name())).map(({ target, addresses }) => [target, addresses]));
    expect(found.get('learner-1.synod-learner.test')).toEqual(['[fd00::5]:7301']);
    expect(found.get('learner-2.synod-learner.test')).toEqual([]);
  });

  test('reads the search domains again after a failure, and does not wait for a read that hangs', async () => {
    members(['learner-1', '127.0.0.1:7301']);
    const reads: ((conf: string) => void)[] = [];
    const readAgain = (): Promise<string> => new Promise((resolve) => reads.push(resolve));
    const short = new DnsLookup({ server: server.at, resolvConf: 'search other.test', readAgain });
    for (let i = 0; i < 2; i++)
      await expect(short.find(name({ host: 'synod-learner' }))).rejects.toThrow('no SRV record');
    expect(reads).toHaveLength(1);
    reads[0]!('search test');
    await new Promise(setImmediate);
    expect(await short.find(name({ host: 'synod-learner' }))).toHaveLength(1);
  });

  const EARLIER = '_grpc._tcp.synod-learner.other.test';
  function searching(): () => Promise<string | undefined> {
    const short = new DnsLookup({ server: server.at, resolvConf: 'search other.test test\noptions ndots:5' });
    return async () => (await short.find(name({ host: 'synod-learner' })))[0]?.addresses[0];
  }

  test('asks first where it found the members, but returns to an earlier search domain within five lookups', async () => {
    members(['learner-1', '127.0.0.1:7301']);
    const find = searching();
    expect(await find()).toBe('127.0.0.1:7301');
    server.set(EARLIER, new Map([['learner-1', '127.0.0.2:7301']]));
    const next = [await find(), await find(), await find(), await find(), await find()];
    expect(next).toEqual([1, 1, 1, 2, 2].map((host) => `127.0.0.${host}:7301`));
  });

  test('does not pass over a search domain that fails, except to where it found the members before', async () => {
    members(['learner-1', '127.0.0.1:7301']);
    const find = searching();
    await find();
    server.moods.set(EARLIER, 'failing');
    await expect(searching()()).rejects.toBeInstanceOf(NoAnswer);
    for (let lookups = 0; lookups < 5; lookups++) expect(await find()).toBe('127.0.0.1:7301');
  });

  test('asks for a name with a dot as it was given, although a search domain fails', async () => {
    server.set('_grpc._tcp.synod.example', new Map([['learner-1', '127.0.0.1:7301']]));
    server.moods.set('_grpc._tcp.synod.example.test', 'failing');
    const dotted = new DnsLookup({ server: server.at, resolvConf: 'search test\noptions ndots:5' });
    expect(await dotted.find(name({ host: 'synod.example' }))).toHaveLength(1);
  });

  test('goes on to the search domains if DNS fails for the bare name', async () => {
    server.set('_grpc._tcp.synod.ns.test', new Map([['learner-1', '127.0.0.1:7301']]));
    server.moods.set('_grpc._tcp.synod.ns', 'failing');
    const dotted = new DnsLookup({ server: server.at, resolvConf: 'search test\noptions ndots:2' });
    expect(await dotted.find(name({ host: 'synod.ns' }))).toHaveLength(1);
  });

  test('finds nobody for a host without a dot if all search domains say so, although its bare name fails', async () => {
    const find = (host: string) =>
      new DnsLookup({ server: server.at, resolvConf: 'search test\noptions ndots:5' }).find(name({ host }));
    for (const host of ['x', 'x.example']) server.moods.set(`_grpc._tcp.${host}`, 'failing');
    await expect(find('x')).rejects.not.toBeInstanceOf(NoAnswer);
    // Negative controls: the name that fails may be the one that is meant.
    await expect(find('x.example')).rejects.toBeInstanceOf(NoAnswer);
    server.moods.set('_grpc._tcp.x.test', 'failing');
    await expect(find('x')).rejects.toBeInstanceOf(NoAnswer);
  });

  test('says for which names there is nothing', async () => {
    const short = new DnsLookup({ server: server.at, resolvConf: 'search test' });
    await expect(short.find(name({ host: 'x' }))).rejects.toThrow(
      'DNS has no SRV record of _grpc._tcp.x, nor of _grpc._tcp.x.test',
    );
  });

  test('tells a failure of DNS from the answer that there is nobody', async () => {
    await expect(lookup().find(name())).rejects.not.toBeInstanceOf(NoAnswer);
    server.mood = 'failing';
    await expect(lookup().find(name())).rejects.toBeInstanceOf(NoAnswer);
  });

  test('says that DNS does not answer', async () => {
    server.mood = 'failing';
    await expect(lookup().find(name())).rejects.toThrow(`DNS does not say who is ${SERVICE}: ESERVFAIL`);
    server.mood = 'silent';
    await expect(lookup().find(name())).rejects.toThrow(`who is ${SERVICE}: ETIMEOUT`);
  });
});

describe('synodctl --endpoints', () => {
  const io = () => ({
    env: { SYNOD_DISCOVERY_SERVER: `127.0.0.1:${server.at.port}` },
    listens: async () => false,
  });

  test('finds the members of a role by DNS, with their numbers', async () => {
    members(['learner-3', '127.0.0.1:7303'], ['learner-1', '127.0.0.1:7301'], ['x', '127.0.0.1:1']);
    const endpoints = 'proposer=127.0.0.1:7201,learner=dns:synod-learner.test';
    const found = await findEndpoints({ endpoints }, io());
    expect(found.of('learner').map(({ id, address }) => [id, address])).toEqual([
      [1, '127.0.0.1:7301'],
      [3, '127.0.0.1:7303'],
    ]);
    expect(found.reachable('proposer')).toEqual(['127.0.0.1:7201']);
  });

  test('says who is not found, and what is written wrongly', async () => {
    const find = (endpoints: string, env = io().env) => findEndpoints({ endpoints }, { ...io(), env });
    const learners = async (endpoints: string): Promise<string[]> => (await find(endpoints)).reachable('learner');
    await expect(learners('learner=dns:nobody.test:7301')).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: 'no learner is found by dns:nobody.test:7301: DNS has no SRV record of _grpc._tcp.nobody.test',
    });
    members(['x', '127.0.0.1:1']);
    await expect(learners('learner=dns:synod-learner.test')).rejects.toThrow(
      'of 1 names that DNS gives none has a number',
    );
    await expect(find('learner=dns:synod-learner.test:99999')).rejects.toThrow('neither ROLE=HOST:PORT nor');
    members(['learner-1', '127.0.0.1:1']);
    await expect(find('learner=h:1,learner=dns:synod-learner.test')).rejects.toThrow('names learners twice');
    await expect(find('learner=dns:x', { SYNOD_DISCOVERY_SERVER: 'dns.test:53' })).rejects.toThrow(
      'SYNOD_DISCOVERY_SERVER must be IP:PORT of a DNS server, not "dns.test:53"',
    );
  });
});

test.each(['resolveSrv', 'resolve4'] as const)('synodctl asks DNS again if %s has no answer in time', async (query) => {
  server.set('_grpc._tcp.slow.test', new Map([['proposer-1', '127.0.0.1:7201']]));
  const io = { env: { SYNOD_DISCOVERY_SERVER: `127.0.0.1:${server.at.port}` } } as unknown as Io;
  const options = { endpoints: 'proposer=dns:slow.test', timeout: 120_000 };
  const late = Object.assign(new Error('late'), { code: 'ETIMEOUT' });
  const asked = jest.spyOn(Resolver.prototype, query).mockRejectedValueOnce(late).mockRejectedValueOnce(late);
  try {
    // The control: without time for it, one such query hides all proposers.
    expect((await findEndpoints(options, io)).places).toEqual([]);
    expect((await contextOf(options, io)).endpoints.reachable('proposer')).toEqual(['127.0.0.1:7201']);
  } finally {
    asked.mockRestore();
  }
});
