// Goal: a log that cannot go on takes no new values, and does not end the proposer that leads it.
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { Server, ServerCredentials, status as codes } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { Batch } from '#shared/base/batch.ts';
import { createAdmission } from '../../../services/proposer/admission.ts';
import { Intake } from '../../../services/proposer/intake.ts';
import { LearnerLinks } from '../../../services/proposer/grpc/learners.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { Budget } from '#shared/base/budget.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { Sessions } from '#shared/machine/sessions.ts';
import { BrokenLog } from '#shared/paxos/broken-log.ts';
import { Proposer } from '#shared/paxos/proposer/proposer.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { MembershipSecret } from '#shared/rpc/membership-secret.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import { Channel } from '#shared/rpc/link/channel.ts';
import { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';
import { until } from '../../support/until.ts';
import { SECRET } from '../../support/secret.ts';

const entry = encodeEntry({ kind: 'open-session', client: '0a'.repeat(16) });

describe('a leader that finds what cannot be applied', () => {
  test.each([
    ['an entry of an unknown kind', Uint8Array.of(8, 99)],
    ['bytes that are no entry', Uint8Array.of(8)],
  ])('(%s) gives up the log, and not its process', (_, bytes) => {
    const admission = createAdmission(new Sessions());
    expect(admission.check(entry)).toEqual({ kind: 'new' });
    expect(() => {
      admission.feed(0, bytes);
    }).toThrow(BrokenLog);
  });
});

test('proposals for a log that is stopped at all learners are refused, with the reason; others pass', () => {
  const posted: ProposerEvent[] = [];
  const stoppedBecause = (log: string): string | undefined => (log === 'bad' ? 'a reason' : undefined);
  const intake = new Intake({
    post: (event) => posted.push(event),
    stoppedBecause,
    clock: new ManualClock(),
    proposalsMax: 9,
  });
  const demand = { entries: Batch.of([entry]), protocol: 'multi', retry: false, timeoutMs: 1_000 } as const;
  const caller = (): void => undefined;
  intake.submit({ ...demand, log: 'bad' }, caller);
  intake.submit({ ...demand, log: 'good' }, caller);
  const proposer = new Proposer({ proposer: 1, incarnation: 'ab'.repeat(8) }, majority(3), [], entry);
  const effects = posted.flatMap((event) => proposer.step(event, { now: 0, random: 0 }));
  const refused = { code: 'FAILED_PRECONDITION', outcome: 'none', message: expect.stringContaining('a reason') };
  expect(effects.filter(({ kind }) => kind === 'answer')).toMatchObject([{ token: 1, answer: refused }]);
  expect(proposer.pending).toBe(1);
});

const cleanups: (() => void)[] = [];
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup();
});

/** A learner that only says which logs are stopped at it, and which are lost. */
async function learnerWith(
  stopped: readonly string[],
  lost: string[] = [],
): Promise<{ readonly address: string; isAway: boolean; id?: number }> {
  const server = new Server();
  const learner: { address: string; isAway: boolean; id?: number } = { address: '', isAway: false };
  const { status } = LearnerServiceService;
  const empty = status.responseDeserialize(Buffer.alloc(0));
  server.addService(
    { status },
    {
      status: (_call: unknown, answer: sendUnaryData<LearnerServiceStatusResponse>) => {
        if (learner.isAway) answer({ code: codes.UNAVAILABLE, details: 'it starts again' });
        else if (learner.id !== undefined)
          answer(null, { ...empty, header: { ...Header.decode(Buffer.alloc(0)), id: learner.id } });
        else
          answer(null, {
            ...empty,
            lost,
            stopped: stopped.map((log) => ({ log, slot: 0, reason: `${log} is bad`.repeat(1_000) })),
          });
      },
    },
  );
  const port = await new Promise<number>((resolve, reject) => {
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (error, bound) => {
      if (error === null) resolve(bound);
      else reject(error);
    });
  });
  cleanups.push(() => {
    server.forceShutdown();
  });
  return Object.assign(learner, { address: `127.0.0.1:${port}` });
}

test('a log takes no values once every learner has stopped or lost it; one that starts again counts for a minute by what it said last', async () => {
  const [one, two] = [await learnerWith(['x', 'y'], ['z']), await learnerWith(['y'], ['z'])];
  const clock = new ManualClock();
  const header = {
    cluster: 'c',
    configuration: '0'.repeat(16),
    role: 'proposer',
    id: 1,
    incarnation: '0'.repeat(16),
  } as const;
  const errors: object[] = [];
  const links = new LearnerLinks(
    new Map([
      [1, one.address],
      [2, two.address],
    ]),
    {
      header,
      clock,
      log: { ...silentLog, error: (fields) => void errors.push(fields) },
      membership: new MembershipSecret(SECRET),
      post: () => undefined,
      timing: DEFAULT_TIMING,
      scheduler: new Scheduler({ now: () => 0, nextTick: setImmediate }),
      memory: new Budget('tables', 64 << 20, silentLog, clock),
      faults: new Faults({ on: false, self: header, log: silentLog }),
    },
  );
  cleanups.push(() => {
    links.close();
  });
  // Asked once a second from here on.
  links.start();
  // On a busy machine a call may time out, or still be under way at a look. Only the clock brings the next one.
  const untilLooking = (condition: () => boolean): Promise<void> => {
    const again = setInterval(() => clock.advance(1_000), 2_000);
    return until(condition).finally(() => clearInterval(again));
  };
  const stoppedAfter = async (ms: number, answering: readonly number[]): Promise<boolean[]> => {
    clock.advance(ms);
    const since = clock.now();
    await untilLooking(() =>
      links
        .links()
        .every(({ id, heardMsAgo }) => !answering.includes(id) || (heardMsAgo ?? Infinity) <= clock.now() - since),
    );
    return ['x', 'y'].map((log) => links.stoppedBecause(log) !== undefined);
  };
  expect(await stoppedAfter(1_000, [1, 2])).toEqual([false, true]);
  // Every refused proposal gets a copy of the reason (R14).
  expect(links.stoppedBecause('y')).toHaveLength(1_024);
  expect(links.stoppedBecause('z')).toContain('no learner has');
  two.isAway = true;
  // Its new address is known before anything is heard from there.
  links.place(2, two.address);
  expect(await stoppedAfter(30_000, [1])).toEqual([false, true]);
  expect(await stoppedAfter(31_000, [1])).toEqual([true, true]);
  two.isAway = false;
  expect(await stoppedAfter(1_000, [1, 2])).toEqual([false, true]);
  // Another learner that got its address does not answer for it.
  one.id = 1;
  const renew = jest.spyOn(Channel.prototype, 'renew');
  cleanups.push(() => renew.mockRestore());
  links.place(3, one.address);
  await untilLooking(() => JSON.stringify(errors).includes(`learner 1 answers at ${one.address}`));
  expect(renew).toHaveBeenCalledTimes(1);
  expect(links.answers(3)).toBe(false);
});
