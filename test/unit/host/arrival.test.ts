/**
 * Goal: a member that started again is ready only when the others reach it and it reaches whom they reach, and never waits for ever
 * where nobody else serves. Method: what the others say is set by the test, and its clock is moved.
 */
import { beforeEach, describe, expect, test } from '@jest/globals';
import { SynodError } from '#shared/base/errors.ts';
import { Arrival } from '#shared/host/discovery/arrival.ts';
import type { StatusSource, MemberStatus } from '#shared/host/discovery/arrival.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

const { ROLE_ACCEPTOR, ROLE_PROPOSER, ROLE_LEARNER } = Role;
type Link = MemberStatus['links'][number];

let clock: ManualClock;
/** By `proposer 1`; undefined: it does not answer. */
let says: Map<string, MemberStatus | undefined>;
/** Whom this member reaches, by role and id. */
let reached: Map<string, boolean>;
let reachesAcceptors: boolean;

const link = (role: Role, id: number, connected = true, heardMsAgo = 0): Link => ({ role, id, connected, heardMsAgo });
const said = (links: Link[], notReady: string[] = []): MemberStatus => ({ process: { notReady }, links });

beforeEach(() => {
  clock = new ManualClock();
  says = new Map();
  reached = new Map();
  reachesAcceptors = true;
});

function start(role: 'acceptor' | 'proposer' | 'learner', id: number, others = () => says): Arrival {
  const arrival = new Arrival({
    role,
    id,
    clock,
    log: silentLog,
    isPatient: role === 'acceptor',
    reachesAcceptors: () => reachesAcceptors,
    others: () =>
      [...others()].map(([name, answer]): StatusSource => {
        const [who = '', number] = name.split(' ');
        const gone = new SynodError('UNAVAILABLE', 'nobody listens there');
        const status = (): Promise<MemberStatus> =>
          answer === undefined ? Promise.reject(gone) : Promise.resolve(answer);
        return { role: who as StatusSource['role'], id: Number(number), status };
      }),
    reaches: (toRole, to) => reached.get(`${toRole} ${to}`),
  });
  arrival.start();
  return arrival;
}

/** Lets answers come in, after the next question where one is due. */
async function pass(ms = 0): Promise<void> {
  clock.advance(ms);
  await new Promise((resolve) => setImmediate(resolve));
}

describe('a proposer that started again', () => {
  test('waits while one that is ready dials its old address, and is ready for good once it is reached', async () => {
    says.set('proposer 1', said([link(ROLE_PROPOSER, 2, false)]));
    const arrival = start('proposer', 2);
    await pass();
    expect(arrival.check()).toContain('proposer 1 does not reach this start yet');
    says.set('proposer 1', said([link(ROLE_PROPOSER, 2)]));
    await pass(500);
    expect(arrival.check()).toBe(true);
    says.set('proposer 1', said([link(ROLE_PROPOSER, 2, false)]));
    await pass(5_000);
    expect(arrival.check()).toBe(true);
    expect(clock.waiting).toBe(0);
  });

  test('waits until it reaches each acceptor and learner that one that is ready reaches', async () => {
    says.set('proposer 1', said([link(ROLE_ACCEPTOR, 3), link(ROLE_ACCEPTOR, 2, false), link(ROLE_LEARNER, 1)]));
    reached.set(`${ROLE_ACCEPTOR} 3`, false).set(`${ROLE_ACCEPTOR} 2`, false).set(`${ROLE_LEARNER} 1`, true);
    const arrival = start('proposer', 2);
    await pass();
    expect(arrival.check()).toBe('proposer 1 reaches acceptor 3, and this start does not yet');
    // Acceptor 2 is out of reach for all: nobody waits for it.
    reached.set(`${ROLE_ACCEPTOR} 3`, true);
    await pass(500);
    expect(arrival.check()).toBe(true);
  });

  test.each([
    ['nobody else is there', []],
    ['the other one is gone', [['proposer 1', undefined]]],
    ['the other one is not ready either', [['proposer 1', said([link(ROLE_PROPOSER, 2, false)], ['found: …'])]]],
    ['the other one has not heard of it at all', [['proposer 1', said([])]]],
    [
      'a learner reaches no proposer at all',
      [['learner 1', { ...said([]), proposers: [link(ROLE_PROPOSER, 1, false), link(ROLE_PROPOSER, 2, false)] }]],
    ],
  ] as [string, [string, MemberStatus | undefined][]][])('waits for nobody where %s', async (_, others) => {
    says = new Map(others);
    const arrival = start('proposer', 2);
    await pass();
    expect(arrival.check()).toBe(true);
  });
});

describe('a learner that started again', () => {
  test('waits until it reaches each proposer that another learner reaches', async () => {
    says.set('learner 1', { ...said([]), proposers: [link(ROLE_PROPOSER, 1), link(ROLE_PROPOSER, 2)] });
    reached.set(`${ROLE_PROPOSER} 1`, true).set(`${ROLE_PROPOSER} 2`, false);
    const arrival = start('learner', 2);
    await pass();
    expect(arrival.check()).toBe('learner 1 reaches proposer 2, and this start does not yet');
    reached.set(`${ROLE_PROPOSER} 2`, true);
    await pass(500);
    expect(arrival.check()).toBe(true);
  });

  test.each([
    [
      'waits for one that answers then',
      said([link(ROLE_LEARNER, 2, false)]),
      expect.stringContaining('does not reach'),
    ],
    ['is ready if they stay away', undefined, true],
  ])('takes nobody for gone until just after it reaches acceptors, and %s', async (_, answer, verdict) => {
    reachesAcceptors = false;
    says.set('proposer 1', undefined);
    const arrival = start('learner', 2);
    await pass();
    for (let look = 0; look < 4; look++) await pass(500);
    reachesAcceptors = true;
    await pass(500);
    await pass(500);
    expect(arrival.check()).toBe('none of the others answers');
    says.set('proposer 1', answer);
    await pass(500);
    expect(arrival.check()).toEqual(verdict);
  });

  test('is not taken for found because of what was heard of the start before', async () => {
    says.set('proposer 1', said([link(ROLE_LEARNER, 2, true, 3_000), link(ROLE_ACCEPTOR, 1)]));
    const arrival = start('learner', 2);
    await pass(1_000);
    expect(arrival.check()).toContain('proposer 1 does not reach this start yet');
    says.set('proposer 1', said([link(ROLE_LEARNER, 2, true, 100)]));
    await pass(1_000);
    expect(arrival.check()).toBe(true);
  });
});

describe('an acceptor that started again', () => {
  const busy = ['event-loop: 2000 ms late'];

  test('waits until all who are connected to another acceptor have found it, ready or not', async () => {
    says.set('acceptor 1', said([link(ROLE_PROPOSER, 1), link(ROLE_LEARNER, 2), link(ROLE_ACCEPTOR, 3, false)], busy));
    says.set('acceptor 2', undefined);
    reached.set(`${ROLE_PROPOSER} 1`, true).set(`${ROLE_LEARNER} 2`, false);
    const arrival = start('acceptor', 3);
    await pass();
    expect(arrival.check()).toBe('acceptor 1 reaches learner 2, and this start does not yet');
    reached.set(`${ROLE_LEARNER} 2`, true);
    await pass(500);
    expect(arrival.check()).toBe(true);
  });

  test('waits until one of the others answers: alone it decides nothing, and cannot know', async () => {
    says.set('acceptor 1', undefined).set('acceptor 2', undefined);
    const arrival = start('acceptor', 3);
    await pass();
    expect(arrival.check()).toBe('none of the others answers');
    says.set('acceptor 2', said([]));
    await pass(500);
    expect(arrival.check()).toBe(true);
  });
});

test('all members that start at once are ready, in any order', async () => {
  // Each sees the others as not ready, out of reach and without connections: as after a power cut.
  const arrivals = new Map<string, Arrival>();
  const everybody = ['acceptor 1', 'acceptor 2', 'proposer 1', 'proposer 2', 'learner 1', 'learner 2'];
  const now = (): Map<string, MemberStatus> =>
    new Map(
      everybody.map((name) => {
        const missing = arrivals.get(name)?.check() ?? 'starts';
        return [name, said([link(ROLE_PROPOSER, 1, false)], missing === true ? [] : [missing])];
      }),
    );
  for (const name of everybody) {
    const [role = '', id] = name.split(' ');
    const others = (): Map<string, MemberStatus> =>
      new Map([...now()].filter(([other]) => other !== name && other.startsWith(role)));
    arrivals.set(name, start(role as 'acceptor', Number(id), others));
  }
  await pass();
  expect([...arrivals.values()].map((arrival) => arrival.check())).toEqual(everybody.map(() => true));
});

test('what another member says at the address of the one that is asked counts as no answer', async () => {
  const from = (id: number): MemberStatus => ({
    ...said([]),
    header: { role: ROLE_ACCEPTOR, id } as MemberStatus['header'],
  });
  says.set('acceptor 1', from(3));
  const arrival = start('acceptor', 2);
  await pass();
  expect(arrival.check()).toBe('none of the others answers');
  says.set('acceptor 1', from(1));
  await pass(500);
  expect(arrival.check()).toBe(true);
});
