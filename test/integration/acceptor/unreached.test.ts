/** Goal: only a member that would lose something holds an automatic change back. Method: fake members over real gRPC. */
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData, ServerUnaryCall } from '@grpc/grpc-js';
import { afterEach, expect, test } from '@jest/globals';
import { objectionsTo } from '../../../services/acceptor/grpc/reach.ts';
import type { Succession } from '../../../services/acceptor/reconfiguration/changes.ts';
import { firstConfiguration } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { realClock } from '#shared/process/clock.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { Link, Role } from '#shared/wire/gen/synod/v1/common.ts';
import { ProposerServiceService, ProposerServiceStatusResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { LearnerServiceService, LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { messageOf } from '../../support/message.ts';
import { silentLog } from '../../support/silent-log.ts';
import { SECRET } from '../../support/secret.ts';

const header = { cluster: 'c', configuration: '', role: 'acceptor', id: 1, incarnation: undefined } as const;
const HOST = {
  header,
  log: silentLog,
  clock: realClock,
  faults: new Faults({ on: false, self: header, log: silentLog }),
  membership: new MembershipSecret(SECRET),
};
/** The test must not depend on how soon the fake answers. Milliseconds. */
const ANSWER_MS = 300_000;

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) server.forceShutdown();
});

/** `text`: such as '123', or '1234 sizes:3,2'. */
function configurationOf(text: string): Configuration {
  const [ids = '', quorum = 'majority'] = text.split(' ');
  const addresses = new Map(Array.from(ids, (id) => [Number(id), `acceptor-${id}:7101`]));
  const disks = new Map(Array.from(ids, (id) => [Number(id), id.repeat(32)]));
  return firstConfiguration('0'.repeat(16), quorum, addresses, disks);
}

/** The acceptors whose links are alive, those to which a new connection succeeds, and those of which it says nothing. */
type Fake = Partial<Record<'hears' | 'reaches' | 'silent', string>> & { readonly isMute?: boolean };

async function addressOf({ hears = '', reaches = '', silent = '', isMute = false }: Fake): Promise<string> {
  const links = Array.from('12345', (id) => {
    const heardMsAgo = hears.includes(id) ? 0 : 60_000;
    return messageOf(Link, { role: Role.ROLE_ACCEPTOR, id: Number(id), connected: true, roundTripUs: 1, heardMsAgo });
  });
  const reach = (
    { request }: ServerUnaryCall<{ acceptor: { acceptor: number } }, object>,
    answer: sendUnaryData<object>,
  ): void => {
    const id = String(request.acceptor.acceptor);
    answer(silent.includes(id) ? new Error('too late') : null, {
      trouble: reaches.includes(id) ? '' : 'no connection',
    });
  };
  const status = (_call: unknown, answer: sendUnaryData<object>): void =>
    answer(isMute ? new Error('too late') : null, messageOf(ProposerServiceStatusResponse, { links }));
  const server = new Server();
  servers.push(server);
  server.addService({ reach: ProposerServiceService.reach, status: ProposerServiceService.status }, { reach, status });
  server.addService(
    { status: LearnerServiceService.status },
    {
      status: (_call: unknown, answer: sendUnaryData<object>) =>
        answer(null, messageOf(LearnerServiceStatusResponse, { links })),
    },
  );
  return `127.0.0.1:${await promisify(server.bindAsync.bind(server))('127.0.0.1:0', ServerCredentials.createInsecure())}`;
}

async function objectionsOf(change: Succession, proposers: Fake[], learners: Fake[]): Promise<string[]> {
  const serve = async (fakes: Fake[]) =>
    new Map((await Promise.all(fakes.map(addressOf))).map((address, at) => [at + 1, address]));
  const addresses = { proposer: await serve(proposers), learner: await serve(learners) };
  return objectionsTo(change, (role) => addresses[role], HOST, ANSWER_MS);
}

test.each<[string, string, string, Fake[], RegExp[]]>([
  ['one reaches the newcomer', '123', '1234', [{ hears: '123', reaches: '4' }], []],
  ['one works over old connections only', '123', '1234', [{ hears: '12' }], [/does not reach acceptor 4/]],
  ['one has just started', '123', '1234', [{ reaches: '123' }], [/does not reach acceptor 4/]],
  ['one is cut off from all acceptors', '123', '1234', [{}], []],
  ['one tells of only one newcomer', '123', '12345', [{ hears: '123', silent: '5' }], [/does not reach acceptor 4/]],
  [
    'all would lose their quorum',
    '12345',
    '123',
    [{ hears: '345' }, { hears: '45' }],
    [/1 hears only acceptors 3, 4, 5/],
  ],
  ['one would keep its quorum', '12345', '123', [{ hears: '345' }, { hears: '2345' }], []],
  ['one would lose its quorum, and one does not answer', '12345', '123', [{ hears: '345' }, { isMute: true }], []],
  [
    'two would lose their quorum, and one does not answer',
    '12345',
    '123',
    [{ hears: '345' }, { hears: '345' }, { isMute: true }],
    [/^proposer 1 .* no proposer that answers/, /^proposer 2 /],
  ],
  [
    'a leader works with phase 2 alone',
    '12345 sizes:4,2',
    '1234 sizes:3,2',
    [{ hears: '15' }],
    [/only acceptors 1, 5/],
  ],
  ['none has a quorum to lose', '12345', '123', [{ hears: '45' }], []],
])('the objections of proposers if %s', async (_, before, after, fakes, objections) => {
  const change = { present: configurationOf(before), planned: configurationOf(after) };
  expect(await objectionsOf(change, fakes, [])).toEqual(objections.map((each) => expect.stringMatching(each)));
});

test.each<[string, string[], number]>([
  ['one has only phase 2, and keeps it', ['12'], 0],
  ['one would lose phase 2', ['15'], 1],
  ['one would lose phase 1', ['1235'], 1],
  ['one would lose phase 1, and the other has none', ['1235', '12'], 1],
  ['one would lose phase 1, and the other keeps it', ['1235', '1234'], 0],
])('the objections of learners if %s', async (_, heard, count) => {
  const change = { present: configurationOf('12345 sizes:4,2'), planned: configurationOf('1234 sizes:4,2') };
  expect(
    await objectionsOf(
      change,
      [],
      heard.map((hears) => ({ hears })),
    ),
  ).toHaveLength(count);
});

test('there is no objection if a proposer and a learner would each keep a quorum of their own', async () => {
  const change = { present: configurationOf('12345'), planned: configurationOf('123') };
  expect(await objectionsOf(change, [{ hears: '1245' }], [{ hears: '2345' }])).toEqual([]);
});
