/** Goal: an operator changes the list of members, and every role follows it (R18). Method: a whole cluster over real gRPC in one process. */
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { listedIds } from '#shared/membership/member-list.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { cleanUp, follow, LEARNER_DISK, to } from '../../support/grpc-acceptors.ts';
import { freePorts } from '../../support/ports.ts';
import { InProcessCluster } from '../../support/proposer.ts';
import { until } from '../../support/until.ts';

const CALL = { timeoutMs: 120_000 };

let cluster: InProcessCluster;
/** The entry of a learner that no settings name. Nobody listens at its address. */
let second: { role: Role; id: number; address: string; zone: string; pinned: boolean };

const acceptor = () => cluster.acceptors.get(1)!;
const chosen = () => acceptor().configurations.members.chosen;

beforeEach(async () => {
  cluster = await InProcessCluster.start();
  second = {
    role: Role.ROLE_LEARNER,
    id: 2,
    address: `127.0.0.1:${(await freePorts(1))[0]}`,
    zone: 'b',
    group: '',
    pinned: false,
  };
  await until(
    () => chosen().number > 0 && [...cluster.acceptors.values()].every(({ followers }) => followers.size === 1),
  );
});
afterEach(async () => {
  await cleanUp();
  await cluster.end();
});

function change(fields: object, connection = to(acceptor())) {
  const request = { header: undefined, add: [], remove: [], place: [], needed: 0, ...fields };
  return connection.unary(ConfigurationServiceService.changeMembers, request, CALL);
}

function forget(fields: object) {
  const request = { header: undefined, learnerDisk: Buffer.alloc(0), learner: 0, force: false, ...fields };
  return to(cluster.learner).unary(LearnerServiceService.forgetLearner, request, CALL);
}

async function helloOfSecond() {
  const stream = follow(to(acceptor()), { header: { ...cluster.learner.host.header, id: 2 } });
  await until(() => stream.welcomes.length + stream.errors.length > 0);
  return stream;
}

const untilLearnerLists = (ids: string) =>
  until(() => listedIds(cluster.learner.replica.known.members() ?? chosen(), 'learner').join() === ids);

test('a learner is refused until it is added, and again once it is removed or forgotten', async () => {
  expect((await helloOfSecond()).errors).toMatchObject([{ message: expect.stringContaining('synodctl host add') }]);
  const { members } = await change({ add: [second] });
  expect(members?.members).toContainEqual({ ...second, pinned: true });
  expect((await change({ add: [second] })).members).toEqual(members);
  await untilLearnerLists('1,2');

  const stream = await helloOfSecond();
  expect(stream.errors).toEqual([]);
  await change({ remove: [second] });
  await until(() => stream.errors.length > 0);
  expect(stream.errors[0]?.message).toContain('learner 2 was removed');
  await untilLearnerLists('1');

  await change({ add: [second] });
  await expect(forget({ learner: 1, force: true })).rejects.toThrow(
    /learner 1 is still connected.*end its process first/,
  );
  const learnerDisk = Buffer.from(LEARNER_DISK, 'hex');
  expect(await forget({ learnerDisk })).toMatchObject({ learnerDisk, lost: [], keptBecause: '' });
  await untilLearnerLists('1');
  const { number } = chosen();
  expect(await forget({ learner: 2 })).toMatchObject({ learnerDisk, keptBecause: '' });
  expect([chosen().number, listedIds(chosen(), 'learner'), cluster.fatals]).toEqual([number, [1], []]);
});

test('bad requests are refused and change nothing, and an acceptor works on one change at a time (R14)', async () => {
  const before = chosen();
  const refusals: [() => Promise<unknown>, string, string][] = [
    [() => change({ add: [{ ...second, address: '' }] }), 'INVALID_ARGUMENT', 'HOST:PORT'],
    [() => change({ add: [{ ...second, address: 'no port' }] }), 'INVALID_ARGUMENT', 'HOST:PORT'],
    [() => change({ add: [{ ...second, zone: 'a b' }] }), 'INVALID_ARGUMENT', 'add.zone'],
    [() => change({ add: [{ ...second, id: 0 }] }), 'INVALID_ARGUMENT', 'add.id'],
    [() => change({ add: [{ ...second, role: 0 }] }), 'INVALID_ARGUMENT', 'add.role'],
    [() => change({ add: [second, second] }), 'INVALID_ARGUMENT', 'named twice'],
    [() => change({ add: [second], remove: [second] }), 'INVALID_ARGUMENT', 'named twice'],
    [() => change({ remove: [{ role: Role.ROLE_ACCEPTOR, id: 3 }] }), 'INVALID_ARGUMENT', 'Plan and Change'],
    [() => change({ leaderZone: '-' }), 'INVALID_ARGUMENT', 'leader_zone'],
    [() => change({ needed: 9 }), 'INVALID_ARGUMENT', 'needed is 9'],
    [() => change({ remove: [{ ...second, id: 1 }] }), 'FAILED_PRECONDITION', 'no learner left'],
    [() => forget({}), 'INVALID_ARGUMENT', 'learner_disk or learner'],
    [() => forget({ learnerDisk: Buffer.alloc(3) }), 'INVALID_ARGUMENT', 'learner_disk'],
    [() => forget({ learner: 7, force: true }), 'NOT_FOUND', 'nothing to forget'],
    [() => forget({ learnerDisk: Buffer.alloc(16, 7), force: true }), 'NOT_FOUND', 'may be mistyped'],
  ];
  for (const [send, code, text] of refusals)
    await expect(send()).rejects.toMatchObject({ code, outcome: 'none', message: expect.stringContaining(text) });
  expect(chosen()).toBe(before);

  const releases = [2, 3].map((id) => cluster.hangDisk(id));
  const both = ['a', 'b'].map((leaderZone) => change({ leaderZone }));
  await expect(Promise.race(both)).rejects.toThrow('working on another change');
  for (const release of releases) release();
  await Promise.allSettled(both);
  expect((await change({ leaderZone: 'c' })).members?.leaderZone).toBe('c');
});

test('a log moves to the proposer in the zone that is preferred', async () => {
  await Promise.all([1, 2].map((id) => cluster.startProposer(id, { zone: `zone-${id}` })));
  await cluster.ready();
  await until(() => chosen().members.filter(({ zone }) => zone !== '').length === 2);
  await cluster.propose(1);
  const other = 3 - (await cluster.leaderOf('a'));
  await change({ leaderZone: `zone-${other}` });
  await until(() => cluster.proposers.get(other)?.node.machine.leaderOf('a') === other);
  expect(await cluster.propose(3 - other)).toMatchObject({ leader: other });
});
