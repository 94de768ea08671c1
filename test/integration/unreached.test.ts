/** Goal: only a member that would lose something holds an automatic change back. Method: a fake proposer over real gRPC. */
import { promisify } from 'node:util';
import { Server, ServerCredentials } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { afterEach, expect, test } from '@jest/globals';
import { unreachedBy } from '../../services/acceptor/unreached.ts';
import { firstConfiguration } from '../../shared/paxos/membership/configuration.ts';
import type { Configuration } from '../../shared/paxos/membership/configuration.ts';
import { realClock } from '../../shared/platform/clock.ts';
import type { Directory } from '../../shared/platform/discovery/directory.ts';
import { Faults } from '../../shared/platform/faults/faults.ts';
import { MembershipSecret } from '../../shared/platform/membership-secret.ts';
import { Link, Role } from '../../shared/wire/gen/synod/v1/common.ts';
import {
  ProposerServiceService,
  ProposerServiceStatusResponse,
} from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { messageOf } from '../support/message.ts';
import { silentLog } from '../support/silent-log.ts';

const header = { cluster: 'c', configuration: '', role: 'acceptor', id: 1, incarnation: undefined } as const;
const HOST = {
  header,
  log: silentLog,
  clock: realClock,
  faults: new Faults({ on: false, self: header, log: silentLog }),
  membership: new MembershipSecret(undefined),
};
/** The test must not depend on how soon the fake answers. Milliseconds. */
const ANSWER_MS = 300_000;

let server: Server;
afterEach(() => {
  server.forceShutdown();
});

/** `ids`: such as '123'. */
function configurationOf(ids: string): Configuration {
  const addresses = new Map(Array.from(ids, (id) => [Number(id), `acceptor-${id}:7101`]));
  const disks = new Map(Array.from(ids, (id) => [Number(id), id.repeat(32)]));
  return firstConfiguration('0'.repeat(16), 'majority', addresses, disks);
}

test.each([
  ['works over old connections, and reaches no newcomer', '123', '1234', '12', [/does not reach acceptor 4/]],
  ['hears no acceptor at all', '123', '1234', '', []],
  ['would lose its quorum', '12345', '123', '345', [/hears only acceptors 3, 4, 5/]],
  ['keeps its quorum', '12345', '123', '2345', []],
  ['has no quorum to lose', '12345', '123', '45', []],
])('what a proposer objects to a change if it %s', async (_, before, after, heard, objections) => {
  const links = Array.from(before, (id) =>
    messageOf(Link, {
      role: Role.ROLE_ACCEPTOR,
      id: Number(id),
      connected: true,
      roundTripUs: 1,
      heardMsAgo: heard.includes(id) ? 0 : 60_000,
    }),
  );
  server = new Server();
  server.addService(
    { reach: ProposerServiceService.reach, status: ProposerServiceService.status },
    {
      reach: (_call: unknown, answer: sendUnaryData<object>) => answer(null, { trouble: 'no connection' }),
      status: (_call: unknown, answer: sendUnaryData<object>) =>
        answer(null, messageOf(ProposerServiceStatusResponse, { links })),
    },
  );
  const port = await promisify(server.bindAsync.bind(server))('127.0.0.1:0', ServerCredentials.createInsecure());
  const directory = { isAsked: true, members: new Map([[1, `127.0.0.1:${port}`]]) } as unknown as Directory;
  const change = { present: configurationOf(before), planned: configurationOf(after) };
  expect(await unreachedBy('proposer', directory, change, HOST, ANSWER_MS)).toEqual(
    objections.map((each) => expect.stringMatching(each)),
  );
});
