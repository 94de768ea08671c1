/**
 * Goal: a proposer counts what acceptors and proposers say by who they are, not by the address that it dialled, and finds a peer
 * that is gone at once.
 * Method: real gRPC in one process; configurations with planted mistakes; every wait is for a condition.
 */
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import type { SynodError } from '#shared/base/errors.ts';
import { firstLeader } from '#shared/paxos/hash.ts';
import { ConfigError, loadConfig } from '#shared/process/config/load.ts';
import { Member } from '#shared/host/member.ts';
import { proposerSettings } from '../../../services/proposer/config.ts';
import { encodePeerHello } from '#shared/wire/codec/peers.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { PeerServiceService } from '#shared/wire/gen/synod/v1/peer_service.ts';
import { ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { raw } from '#shared/wire/raw.ts';
import { CLIENT, InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';

let cluster: InProcessCluster;
beforeEach(async () => {
  cluster = await InProcessCluster.start();
});
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.end();
  expect(cluster.fatals).toEqual([]);
});

describe('acceptors', () => {
  /** Proposer 1 leads a log. `named`: the leader that it names to a new stream. */
  async function idleLeader() {
    const { links, node } = await cluster.startProposer(1);
    const session = await cluster.openSession(1, 'x');
    const named = (): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const stream = cluster.client(1).bidi(ProposerServiceService.proposeStream);
        stream.on('error', reject).on('data', ({ welcome }: ProposeStreamResponse) => {
          resolve(welcome?.leader);
        });
        stream.end({ hello: { header: undefined, log: 'x', protocol: 0, client: CLIENT, session }, proposals: [] });
      });
    await cluster.ready();
    return { links, node, named };
  }

  test('an idle leader that has lost them does not name itself to clients', async () => {
    const { links, node, named } = await idleLeader();
    expect(await named()).toBe(1);
    await Promise.all([1, 2, 3].map((id) => cluster.stopAcceptor(id)));
    await until(() => links.acceptors.connected === 0);
    expect([node.machine.leaderOf('x'), await named()]).toEqual([1, undefined]);
  });

  test.each([
    ['does not name itself if a quorum has stopped answering its heartbeats', [1, 2], undefined],
    ['names itself if only one has stopped', [1], 1],
  ])('an idle leader whose connections stand %s', async (_, silent, leader) => {
    const { links, named } = await idleLeader();
    const measured = (): number => links.acceptors.links().filter((link) => link.roundTripUs !== undefined).length;
    await until(() => links.acceptors.connected === 0b111 && measured() === 3);
    jest.spyOn(Member.prototype, 'heardMsAgo', 'get').mockImplementation(function (this: Member) {
      return this.role === 'acceptor' && silent.includes(this.id) ? 3_000 : 0;
    });
    expect(await named()).toBe(leader);
  });

  test('two addresses that lead to one acceptor are one vote (R9): there is no quorum of them', async () => {
    const [one = '', two = ''] = [1, 2].map((id) => cluster.acceptors.get(id)?.address);
    // The first start needs all acceptors.
    await until(() => [...cluster.acceptors.values()].every(({ core }) => core.membership.silentBecause === undefined));
    await cluster.stopAcceptor(3);
    // The second entry leads to acceptor 1 again, by another spelling of its address.
    const acceptors = `1=${one},2=${one.replace('127.0.0.1', 'localhost')},3=127.0.0.1:9`;
    const wrong = await cluster.startProposer(1, { acceptors });
    await until(() => /connected to 1 of 3.*acceptor 2: acceptor 1 answers at localhost/.test(wrong.notReady().join()));
    await cluster.killProposer(1);
    // The control: with the right address the same two acceptors are a quorum.
    const right = await cluster.startProposer(1, { acceptors: `1=${one},2=${two},3=127.0.0.1:9` });
    await until(() => right.notReady().length === 0);
  });
});

describe('peers', () => {
  test('a second process with the id of one that runs is refused, with both starts; its next start, once it is gone, is not', async () => {
    const second = await cluster.startProposer(2);
    const heard = (of: typeof second): boolean => of.node.machine.peers().some(({ id, alive }) => id === 1 && alive);
    let [refusal, start] = ['', ''];
    // If this process stalls, the first one seems silent, and the second one is rightly welcomed.
    for (let tries = 0; refusal === '' && tries < 20; tries++) {
      const { header } = (await cluster.startProposer(1)).host;
      start = header.incarnation?.slice(0, 8) ?? '';
      await until(() => heard(second) && second.links.peers.answers(1));
      const stream = cluster.client(2).bidi(raw(PeerServiceService.heartbeats));
      refusal = await new Promise<string>((resolve) => {
        stream.on('data', () => resolve(''));
        stream.on('error', (error) => resolve(cluster.client(2).errorOf(error as never).message));
        stream.write(hello(header, { incarnation: 'ff'.repeat(8) }));
      });
      stream.cancel();
      await cluster.killProposer(1);
      await until(() => !heard(second));
    }
    expect(refusal).toContain(`proposer 1 runs already, as start ${start}, and this is start ffffffff: two processes`);
    // The control.
    await cluster.startProposer(1);
    await until(() => heard(second) && second.links.peers.answers(1));
  });

  test('an address that leads to another proposer is not that of the one that was meant', async () => {
    const [one, two] = [cluster.addressOf(1), cluster.addressOf(2)];
    await cluster.startProposer(2);
    const proposers = `1=${one},2=${two},3=${two.replace('127.0.0.1', 'localhost')}`;
    const first = await cluster.startProposer(1, { proposers });
    const connected = (): string =>
      first.links.peers
        .links()
        .filter((link) => link.connected)
        .map(({ id }) => id)
        .join();
    await until(() => connected() === '2');
  });

  test.each([
    ['one that is heard, but cannot be called, does not keep new logs from getting a leader', true, 2],
    ['control: one that can be called leads the logs for which it is first in line', false, 1],
  ])('%s', async (_, isCut, leader) => {
    const [one, two] = [cluster.addressOf(1), cluster.addressOf(2)];
    const patient = { 'peer.silence.min': '3000ms', 'round.timeout': '30s' };
    const first = await cluster.startProposer(1, patient);
    const second = await cluster.startProposer(2, {
      ...patient,
      proposers: `1=${isCut ? '127.0.0.1:9' : one},2=${two}`,
    });
    await until(() => second.node.machine.peers().some(({ alive }) => alive));
    // An answer to a forward is lost while the leader's own stream is not up yet.
    await until(() => first.links.peers.links().every(({ connected }) => connected));
    const log = ['a', 'b', 'c', 'd', 'e'].find((each) => firstLeader(each, [1, 2]) === 1)!;
    await cluster.openSession(2, log);
    await until(() => second.node.machine.leaderOf(log) === leader);
  });

  const hello = (of: Header, change: Partial<Header>): Buffer => encodePeerHello({ ...of, ...change });

  test.each([
    ['another cluster', { cluster: 'other' }, 'FAILED_PRECONDITION', '"other"'],
    ['another configuration', { configuration: 'ab'.repeat(8) }, 'FAILED_PRECONDITION', 'abababab'],
    ['a proposer that is not listed yet', { id: 9 }, 'UNAVAILABLE', 'proposer 9 is not known here yet'],
    ['a proposer with the same id', { id: 1 }, 'FAILED_PRECONDITION', 'same --id'],
  ] as const)('%s is refused at its hello', async (_, change, code, text) => {
    const proposer = await cluster.startProposer(1);
    const stream = cluster.client(1).bidi(raw(PeerServiceService.heartbeats));
    const errors: SynodError[] = [];
    stream.on('data', () => undefined);
    stream.on('error', (error) => errors.push(cluster.client(1).errorOf(error as never)));
    stream.write(hello({ ...proposer.host.header, id: 2 }, change));
    await until(() => errors.length === 1);
    expect(errors[0]).toMatchObject({ code, outcome: 'none' });
    expect(errors[0]?.message).toContain(text);
  });

  test('one that is gone refuses connections, which is silence at once', async () => {
    // Silence alone would take a minute.
    const patient = { 'peer.silence.min': '60000ms' };
    await Promise.all([cluster.startProposer(1, patient), cluster.startProposer(2, patient)]);
    await cluster.ready();
    await cluster.propose(1);
    const leader = await cluster.leaderOf('a');
    await cluster.killProposer(leader);
    const other = cluster.proposers.get(3 - leader);
    await until(() => other?.node.machine.leaderOf('a') === 3 - leader);
    expect(other?.node.machine.peers()).toEqual([expect.objectContaining({ alive: false })]);
  });

  test('what learners want finished is passed to whoever leads', async () => {
    await Promise.all([cluster.startProposer(1), cluster.startProposer(2)]);
    await cluster.ready();
    await cluster.propose(1);
    const leader = await cluster.leaderOf('a');
    const { header } = cluster.proposers.get(1)?.host ?? { header: undefined };
    const request = {
      header: header === undefined ? undefined : writeHeader({ ...header, role: 'learner', incarnation: undefined }),
      finish: { log: 'a', from: 0, to: 1 },
    };
    const answer = await cluster.client(3 - leader).unary(PeerServiceService.finish, request, { timeoutMs: 60_000 });
    expect(answer).toEqual({ leader });
  });
});

describe('settings', () => {
  test('every fault is named at once', () => {
    const argv = [
      ...['--cluster', 'c', '--id', '3', '--listen', '127.0.0.1:1', '--acceptors', '1=h:1', '--proposers', '1=h:2'],
      ...['--learners', '1=h:3', '--peer-silence-min', '100ms'],
    ];
    let faults: readonly string[] = [];
    try {
      loadConfig(proposerSettings, { name: 'synod-proposer', summary: '', argv, env: {} });
    } catch (error) {
      if (error instanceof ConfigError) faults = error.faults;
    }
    expect(faults).toEqual([
      expect.stringContaining('--id 3'),
      expect.stringContaining('--acceptors names 1'),
      expect.stringContaining('two heartbeats'),
    ]);
  });
});
