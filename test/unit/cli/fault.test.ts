/**
 * Goal: `synodctl fault` has the right members make the right fault, and says who did.
 * Method: command lines run in this process against members that serve nothing but faults, on loopback.
 */
import { once } from 'node:events';
import { createServer } from 'node:net';
import type { AddressInfo } from 'node:net';
import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { run } from '../../../services/cli/program.ts';
import { SynodError } from '#shared/base/errors.ts';
import { faults } from '#shared/client/faults.ts';
import { ClientError } from '#shared/client/index.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { RunningServer } from '#shared/rpc/serve.ts';
import { peersText } from '#shared/wire/codec/fault.ts';
import type { Role } from '#shared/wire/codec/header.ts';
import { silentLog } from '../../support/silent-log.ts';
import { deadAddress } from '../../support/fake-roles.ts';

interface Member {
  readonly name: string;
  readonly server: RunningServer;
  readonly faults: Faults;
}

let members: Member[];

async function member(role: Role, id: number, on = true): Promise<Member> {
  const self = { cluster: 'c', configuration: 'ab'.repeat(8), role, id, incarnation: undefined };
  const made = new Faults({ on, self, log: silentLog });
  const server = await serve({
    address: '127.0.0.1:0',
    services: [made.service],
    facing: 'roles',
    log: silentLog,
  });
  return { name: `${role}-${id}`, server, faults: made };
}

beforeEach(async () => {
  members = await Promise.all([
    ...[1, 2, 3].map((id) => member('acceptor', id)),
    ...[1, 2].map((id) => member('proposer', id)),
    member('learner', 1),
  ]);
});
afterEach(async () => {
  for (const { server, faults: made } of members) {
    made.stop();
    await server.close(0);
  }
});

interface Result {
  readonly code: number;
  readonly out: string[];
  readonly err: string[];
}

async function fault(line: string, also = ''): Promise<Result> {
  const out: string[] = [];
  const err: string[] = [];
  const endpoints = members.map(({ name, server }) => `${name.split('-')[0]}=${server.address}`).join(',') + also;
  const code = await run(['--timeout', '600', 'fault', ...line.split(' ')], {
    out: (text) => out.push(text),
    err: (text) => err.push(text),
    env: { SYNOD_ENDPOINTS: endpoints },
    input: (async function* () {})(),
    lookup: { find: () => Promise.reject(new SynodError('UNAVAILABLE', 'DNS is silent')) },
    piped: false,
    listens: async () => true,
    signal: new AbortController().signal,
  });
  return { code, out, err };
}

/** What each member makes, without ids. */
async function inForce(): Promise<Record<string, string[]>> {
  const all: Record<string, string[]> = {};
  for (const { name, server } of members) {
    const listed = (await faults.list(server.address, 600_000)).faults;
    if (listed.length === 0) continue;
    all[name] = listed.map(({ action, direction, peers }) => `${action.kind} ${direction} ${peersText(peers)}`);
  }
  return all;
}

test('a silent member gets a free id if another member has the id of its position', async () => {
  const [first] = members.splice(3, 1) as [Member];
  const { code, err } = await fault('partition proposers from acceptor-1', `,proposer=${deadAddress()}`);
  members.push(first);
  expect([code, err]).toEqual([
    0,
    [expect.stringContaining('is taken for proposer-1'), expect.stringContaining('without proposer-1: ')],
  ]);
  expect(Object.keys(await inForce())).toEqual(['acceptor-1', 'proposer-2']);
});

describe('who makes a fault', () => {
  test('both sides of a partition, in both directions', async () => {
    const { code, out } = await fault('partition acceptor-1 from proposer-1,proposer-2');
    expect([code, out]).toEqual([
      0,
      [
        expect.stringMatching(
          /^fault \w+: cut, until synodctl fault heal \w+; in force at acceptor-1, proposer-1, proposer-2$/,
        ),
      ],
    ]);
    expect(await inForce()).toEqual({
      'acceptor-1': ['cut both proposers 1 and 2'],
      'proposer-1': ['cut both acceptor 1'],
      'proposer-2': ['cut both acceptor 1'],
    });
  });

  test('one way, what the first side sends to the second', async () => {
    await fault('partition acceptor-1 from learners --one-way');
    expect(await inForce()).toEqual({ 'acceptor-1': ['cut out learner 1'], 'learner-1': ['cut in acceptor 1'] });
  });

  test('a group leaves out whom the other side names, so that a minority stays together', async () => {
    await fault('partition proposer-1, acceptor-1 from all');
    const others = 'acceptors 2 and 3, proposer 2, learner 1';
    expect(await inForce()).toMatchObject({
      'proposer-1': [`cut both ${others}`],
      'acceptor-1': [`cut both ${others}`],
      'acceptor-2': ['cut both proposer 1, acceptor 1'],
    });
  });

  test('senders alone, where messages are held or lost by chance: at both ends that would count twice', async () => {
    await fault('delay 50ms --jitter 20ms proposer-1 to acceptors');
    await fault('drop 30% acceptor-1 to learner-1 --both-ways');
    expect(await inForce()).toEqual({
      'proposer-1': ['delay out acceptors 1, 2 and 3'],
      'acceptor-1': ['drop out learner 1'],
      'learner-1': ['drop out acceptor 1'],
    });
    const [held] = (await faults.list(members[3]!.server.address)).faults;
    expect(held).toMatchObject({ action: { kind: 'delay', ms: 50, jitterMs: 20 }, forMs: 0 });
    const [lost] = (await faults.list(members[0]!.server.address)).faults;
    expect(lost).toMatchObject({ action: { kind: 'drop', share: 0.3 } });
  });

  test('members, for clients, which nobody can ask for anything', async () => {
    await fault('drop 0.5 clients to proposers');
    await fault('partition learner-1 from clients');
    expect(await inForce()).toEqual({
      'proposer-1': ['drop in clients'],
      'proposer-2': ['drop in clients'],
      'learner-1': ['cut both clients'],
    });
  });

  test('who is left, when a member is down: one side of each pair is enough for a partition', async () => {
    const dead = `,acceptor=${deadAddress()}`;
    const cut = await fault('partition acceptor-4 from proposers', dead);
    expect(cut).toMatchObject({ code: 0, err: [expect.stringContaining('without acceptor-4: ')] });
    expect(await inForce()).toEqual({ 'proposer-1': ['cut both acceptor 4'], 'proposer-2': ['cut both acceptor 4'] });
    // The control: nobody is left to hold what the one that is down would send.
    const held = await fault('delay 10ms acceptor-4,acceptor-1 to proposers', dead);
    expect(held).toMatchObject({
      code: 1,
      err: [expect.anything(), expect.stringContaining('not in force for acceptor-4')],
    });
  });
});

describe('healing and looking', () => {
  test('heal ends all, or those that are named, everywhere', async () => {
    const [one] = (await fault('partition acceptor-1 from proposer-1 --json')).out;
    await fault('drop 10% proposers to acceptors --for 10m');
    const { id } = JSON.parse(one ?? '') as { id: string };
    const { out: listed } = await fault('list');
    expect(listed[0]).toBe('2 faults are in force at 3 members; synodctl fault heal ends them.');
    expect(listed.filter((line) => /^(acceptor|proposer)-\d /.test(line))).toHaveLength(4);
    expect(listed.filter((line) => line.length > 80)).toEqual([]);
    expect((await fault(`heal ${id}`)).out).toEqual([`healed at acceptor-1: ${id}`, `healed at proposer-1: ${id}`]);
    expect(Object.keys(await inForce())).toEqual(['proposer-1', 'proposer-2']);
    await fault('heal');
    expect(await inForce()).toEqual({});
    expect((await fault('heal')).out).toEqual(['There was nothing to heal.']);
    expect((await fault('list')).out).toEqual(['No faults are in force.']);
  });

  test('a member that is silent may still have faults; one that refuses the connection has none', async () => {
    const answered = { faults: [], messagesDropped: 0, messagesDelayed: 0 };
    const answers = (silent: boolean): Promise<Result> => {
      const error = new ClientError('UNAVAILABLE', 'nobody answers', 'none', { unreachable: true, silent });
      const list = jest.spyOn(faults, 'list').mockResolvedValue(answered).mockRejectedValueOnce(error);
      return fault('list').finally(() => list.mockRestore());
    };
    expect(await answers(true)).toEqual({
      code: 1,
      out: ['No faults are in force at the members that answered.'],
      err: ['without acceptor-1: nobody answers'],
    });
    expect(await answers(false)).toEqual({ code: 0, out: ['No faults are in force.'], err: [] });
  });

  test('a role that DNS does not find may still have faults', async () => {
    const learner = members.pop()!;
    const { code, err } = await fault('list', ',learner=dns:learners.test:7301');
    members.push(learner);
    expect([code, err]).toEqual([1, [expect.stringContaining('without the learners: ')]]);
  });

  test('a member that accepts the connection and ends it may still have faults', async () => {
    const cutting = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    await once(cutting, 'listening');
    const cut = await fault('list', `,acceptor=127.0.0.1:${(cutting.address() as AddressInfo).port}`);
    cutting.close();
    expect(cut).toMatchObject({ code: 1, err: [expect.stringContaining('without acceptor-4: ')] });
    // The control: its port is closed.
    expect(await fault('list', `,acceptor=${deadAddress()}`)).toMatchObject({ code: 0, err: [] });
  });

  test.each(['partition proposer-1 from all', 'drop 5% learners to proposer-1'])(
    'a role that DNS does not give cannot be left out of a fault: %s',
    async (line) => {
      const learner = members.pop()!;
      const { code, err } = await fault(line, ',learner=dns:learners.test:7301');
      const other = await inForce();
      const control = await fault('partition proposer-1 from acceptors', ',learner=dns:learners.test:7301');
      members.push(learner);
      expect([code, err.join(), other, control.code]).toEqual([4, expect.stringContaining('DNS is silent'), {}, 0]);
    },
  );

  test('a member whose faults are off refuses, and the setting is named', async () => {
    const off = await member('learner', 2, false);
    members.push(off);
    const { code, err } = await fault('partition learner-2 from acceptor-1');
    expect([code, err]).toEqual([
      0,
      [expect.stringMatching(/^without learner-2: .*faults are switched off at learner 2.*--faults/)],
    ]);
    const alone = await fault('drop 5% learner-2 to acceptors');
    expect([alone.code, alone.err.join()]).toEqual([
      1,
      expect.stringContaining('npm start -- --faults sets it for all roles) [FAILED_PRECONDITION, outcome none'),
    ]);
    expect((await fault('list')).code).toBe(1);
  });
});

test.each([
  ['partition acceptor-1', 'A[,B…] from C[,D…]'],
  ['partition acceptor-1 to proposer-1', 'A[,B…] from C[,D…]'],
  ['partition acceptor-9 from proposer-1', '"acceptor-9" names no member of SYNOD_ENDPOINTS: there are acceptor-1'],
  ['partition acceptor-1 from acceptor-1', 'acceptor-1 is named on both sides'],
  ['partition learners from learner-1', 'nobody is left on one side'],
  ['partition clients from clients', 'clients is named on both sides'],
  ['drop 0% acceptor-1 to proposer-1', 'SHARE must be above 0'],
  ['drop 101% acceptor-1 to proposer-1', 'SHARE must be above 0'],
  ['delay 5 acceptor-1 to proposer-1', 'TIME must be a duration'],
  ['delay 2m acceptor-1 to proposer-1', 'TIME must be a duration'],
  ['delay 5ms --jitter x acceptor-1 to proposer-1', '--jitter must be a duration'],
  ['partition acceptor-1 from proposer-1 --for 0s', '--for must be a duration'],
])('fault %s: a wrong command line makes no fault', async (line, text) => {
  const { code, err } = await fault(line);
  expect([code, err.join()]).toEqual([2, expect.stringContaining(text)]);
  expect(await inForce()).toEqual({});
});
