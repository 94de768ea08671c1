/**
 * Goal: with learners from DNS, one that was started by mistake is not recorded, so it is no holder and no restart waits for it.
 * Method: the acceptor's streams of learners, with a list, a stream and a core that the test plays.
 */
import { expect, test } from '@jest/globals';
import { Followers } from '../../../services/acceptor/followers.ts';
import { ListedMembers } from '../../../services/acceptor/members/listed.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { FollowerPorts } from '../../../services/acceptor/followers.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import type { Greeting } from '#shared/membership/roster.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { encodeFollowHello } from '#shared/wire/codec/learner.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { MemoryStream } from '../../support/calls.ts';

const DISK = '09'.repeat(16);
const expected = { cluster: 'c', configuration: configurationId('c', [1], 'majority') };

/** Learner 9 says hello to an acceptor to which DNS lists some learners, and which has recorded some. */
function greet(listed: readonly number[], recorded: readonly number[]) {
  const [posted, greetings]: [AcceptorEvent[], Greeting[]] = [[], []];
  const core = {
    welcome: () => ({ acceptor: 1, disk: '01'.repeat(16), start: 1, draw: 1, position: 0 }),
    membership: { admitLearner: (greeting: Greeting) => greetings.push(greeting) },
    id: 1,
    post: (event: AcceptorEvent) => posted.push(event),
  };
  const log = { info: () => undefined, warn: () => undefined };
  const members = new Map(listed.map((id) => [id, 'somewhere:1']));
  const learner = { members, isFixed: false, isAsked: true, isSettled: true };
  const ports = {
    expected,
    core: () => core,
    members: () => new ListedMembers(NO_MEMBERS, { learner }, () => recorded),
    log,
    clock: new ManualClock(),
    windowBytes: 1_000,
    later: () => undefined,
    timing: DEFAULT_TIMING,
  };
  const followers = new Followers(ports as unknown as FollowerPorts);
  const stream = new MemoryStream<Buffer, Buffer>().open((opened) => followers.open(opened));
  const header = { ...expected, role: 'learner', id: 9, incarnation: undefined } as const;
  stream.write(encodeFollowHello({ header, learnerDisk: DISK, values: true, remembered: undefined, acceptor: 1 }));
  return { posted, greetings, errors: stream.ending === 'failed' ? [stream.error] : [] };
}

test('a learner that DNS does not name is told so and is not recorded, but what it remembers counts (R5)', () => {
  const { posted, greetings, errors } = greet([1, 2, 3], [1, 2, 3]);
  expect(posted).toEqual([]);
  expect(errors).toMatchObject([
    { code: 'UNAVAILABLE', message: expect.stringMatching(/^learner 9 .*DNS has not named it/) },
  ]);
  expect(greetings).toMatchObject([{ learner: 9 }]);
});

test.each([
  ['DNS names', [9], []],
  ['is recorded, while DNS names nobody,', [], [9]],
])('a learner that %s counts', (_, listed, recorded) => {
  const { posted, errors } = greet(listed, recorded);
  expect(errors).toEqual([]);
  expect(posted).toMatchObject([{ kind: 'learner-joined', learner: 9, disk: DISK }]);
});
