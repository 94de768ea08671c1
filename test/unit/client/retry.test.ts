/**
 * Goal: a call that times out reports the newest cause that any member gave. Method: a fake clock that the attempts
 * advance.
 */
import { expect, jest, test } from '@jest/globals';
import { Permit } from '#shared/base/budget.ts';
import { DEFAULT_TIMING, RoundTrip } from '#shared/base/timing.ts';
import { ClientError, abortedError } from '#shared/client/errors.ts';
import { Failures } from '#shared/client/failures.ts';
import { OutOfTime } from '#shared/client/waiting.ts';
import { callMember } from '#shared/client/member-call.ts';
import { Routes } from '#shared/client/routes.ts';
import { OtherStores } from '#shared/client/store/errors.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { stoppedError } from '#shared/replica/damage.ts';
import { limitsOf } from '../../support/fake-roles.ts';

const WHY = 'connected to 1 of 3 acceptors';
const ADDRESS = '127.0.0.1:1';

/**
 * Runs a call with a limit of 120 ms. If `reason` is true, its first attempt is refused with a cause. The other
 * attempts fail with `later`, or time out after 20 ms.
 */
async function ends(
  reason: boolean,
  later?: ClientError,
): Promise<{ readonly error: ClientError; readonly tries: number }> {
  let now = 0;
  let tries = 0;
  const clock = {
    now: () => now,
    after: (ms: number, run: () => void) => {
      now += ms;
      queueMicrotask(run);
      return () => undefined;
    },
  };
  const routes = new Routes('proposer', [ADDRESS], 0);
  const call = callMember(
    {
      routes,
      log: 'a',
      ...limitsOf(120, 20),
      clock,
      random: { next: () => 0.5 },
      connect: () => Promise.resolve(),
    },
    () => {
      if (tries++ === 0 && reason)
        return Promise.reject(new ClientError('UNAVAILABLE', WHY, 'none', { address: ADDRESS }));
      now += 20;
      if (later !== undefined) return Promise.reject(later);
      const silent = { address: ADDRESS, silent: true };
      return Promise.reject(
        new ClientError('DEADLINE_EXCEEDED', `${ADDRESS} did not answer in time`, 'unknown', silent),
      );
    },
  );
  const error = await call.then(
    () => {
      throw new Error('it succeeded');
    },
    (thrown: unknown) => thrown as ClientError,
  );
  routes.close();
  return { error, tries };
}

test('after the deadline the reason that a proposer gave is reported, though the last try had no answer', async () => {
  const { error, tries } = await ends(true);
  expect(error.message).toMatch(new RegExp(`tries; last: ${WHY}$`));
  expect([error.code, error.outcome]).toEqual(['DEADLINE_EXCEEDED', 'unknown']);
  expect(tries).toBeGreaterThan(1);
});

test.each([
  ['whose time ends', new OutOfTime('DEADLINE_EXCEEDED', 'no permit', 'none'), /last: the journals are full$/],
  ['that is aborted', abortedError('none'), /./],
])('a call %s while it waits for a permit is not sent again, and keeps its outcome', async (_, end, message) => {
  const routes = new Routes('proposer', [ADDRESS], 0);
  const release = jest.fn();
  const admit = jest.fn(() => Promise.reject<Permit>(end)).mockResolvedValueOnce(new Permit(1, release));
  const once = jest.fn(() => Promise.reject(new ClientError('RESOURCE_EXHAUSTED', 'the journals are full', 'unknown')));
  const options = { ...limitsOf(60_000, 60_000), routes, log: 'a', connect: () => Promise.resolve(), admit };
  const error = await callMember(options, once).catch((thrown: unknown) => thrown as ClientError);
  routes.close();
  expect([error.code, error.outcome]).toEqual([end.code, 'unknown']);
  expect([once.mock.calls.length, release.mock.calls.length]).toEqual([1, 1]);
  expect(error.message).toMatch(message);
});

test.each([
  ['keeps its permit after an attempt that was late', 'DEADLINE_EXCEEDED', 1],
  ['gives it back after a refusal', 'RESOURCE_EXHAUSTED', 2],
] as const)('a call %s', async (_, code, permits) => {
  const routes = new Routes('proposer', [ADDRESS], 0);
  const release = jest.fn();
  const admit = jest.fn(() => Promise.resolve(new Permit(1, release)));
  const once = jest.fn(() => Promise.resolve()).mockRejectedValueOnce(new ClientError(code, 'no', 'none'));
  await callMember({ ...limitsOf(60_000, 60_000), routes, log: 'a', connect: () => Promise.resolve(), admit }, once);
  routes.close();
  expect([admit.mock.calls.length, release.mock.calls.length]).toEqual([permits, permits]);
});

test('a request is not sent again to a log that has no room for its id', async () => {
  const routes = new Routes('proposer', [ADDRESS], 0);
  const full = new ClientError('RESOURCE_EXHAUSTED', 'no room', 'none').because('too-many-request-ids');
  const once = jest.fn(() => Promise.resolve()).mockRejectedValueOnce(full);
  const call = callMember({ ...limitsOf(60_000, 60_000), routes, log: 'a', connect: () => Promise.resolve() }, once);
  await expect(call).rejects.toMatchObject({ reason: 'too-many-request-ids' });
  routes.close();
});

/**
 * Runs a call with a limit of 1,000 ms and attempts of up to 500 ms. Each attempt is refused after `share` of its time,
 * with a message that says how long it had.
 */
async function cutShort(share: number, code: ClientError['code']): Promise<string> {
  let now = 0;
  const clock = {
    now: () => now,
    after: (ms: number, run: () => void) => {
      now += ms;
      queueMicrotask(run);
      return () => undefined;
    },
  };
  const routes = new Routes('proposer', [ADDRESS], 0);
  const options = { routes, log: 'a', ...limitsOf(1_000, 500) };
  const call = callMember(
    {
      ...options,
      deadline: { ...options.deadline, text: '1500 ms (--timeout)' },
      clock,
      random: { next: () => 0 },
      connect: () => Promise.resolve(),
    },
    ({ timeoutMs }) => {
      now += timeoutMs * share;
      const text = `not chosen within ${timeoutMs} ms`;
      return Promise.reject(new ClientError(code, text, 'none', { address: ADDRESS }));
    },
  );
  const error = await call.then(
    () => new Error('it succeeded'),
    (thrown: unknown) => thrown as ClientError,
  );
  routes.close();
  return error.message;
}

test.each(['DEADLINE_EXCEEDED', 'UNAVAILABLE'] as const)(
  'a try that the deadline cut short does not hide the reason of one that had its time, and the setting has its name (%s)',
  async (code) => {
    // The attempts get 500 ms, then at most 490 ms, then the little that remains. The last one is too short for its
    // error to count.
    expect(await cutShort(0.95, code)).toMatch(
      /^not done within 1500 ms \(--timeout\) and \d+ tries; last: not chosen within [45]\d\d/,
    );
  },
);

test('where nobody gave a reason, the error reports that nobody answered', async () => {
  const { error } = await ends(false);
  expect(error.message).toContain('did not answer in time');
});

const STOPPED = stoppedError({ log: 'a', slot: 3, reason: 'R11: others differ' }).message;

test.each([
  ['is asked again if it was late', 'no answer', { silent: true }, 'found'],
  ['is not waited for if it is down', 'no answer', { unreachable: true }, STOPPED],
  ['is not waited for if the log is damaged there', STOPPED, {}, STOPPED],
])('if a log is stopped at one learner, the other one %s', async (_, text, how, expected) => {
  const routes = new Routes('learner', ['127.0.0.1:1', '127.0.0.1:2'], 0);
  // Imitate real connections, where the learner that answers is preferred to the one that was silent.
  const [stopped] = routes.others(undefined as never);
  const pick = routes.pick.bind(routes);
  let missed = 0;
  routes.pick = (log) => (missed > 0 ? stopped! : pick(log));
  const read = callMember(
    {
      ...{
        routes,
        log: 'a',
        ...limitsOf(600_000, 500),
        effect: 'none' as const,
      },
      connect: () => Promise.resolve(),
    },
    ({ connection: { address } }) => {
      if (address === stopped?.address)
        return Promise.reject(
          new ClientError('FAILED_PRECONDITION', STOPPED, 'none', { address }).because('log-stopped'),
        );
      if (missed++ > 0) return Promise.resolve('found');
      return Promise.reject(
        new ClientError('UNAVAILABLE', text, 'none', { address, ...how }).because(
          text === STOPPED ? 'log-stopped' : undefined,
        ),
      );
    },
  );
  expect(await read.catch((error: unknown) => (error as Error).message)).toBe(expected);
  routes.close();
});

test('a read is refused once every learner was asked, because a log may be stopped at one of them', async () => {
  const routes = new Routes('learner', ['127.0.0.1:1', '127.0.0.1:2'], 0);
  const asked: string[] = [];
  const ask = (reads: boolean, stopped: number): Promise<string> =>
    callMember(
      {
        ...{ routes, log: 'a', ...limitsOf(1_000, 500), effect: reads ? ('none' as const) : ('repeatable' as const) },
        connect: () => Promise.resolve(),
      },
      ({ connection: { address } }) => {
        asked.push(address);
        if (asked.length > stopped) return Promise.resolve(address);
        return Promise.reject(new ClientError('FAILED_PRECONDITION', 'the log is stopped', 'none', { address }));
      },
    );
  expect(await ask(true, 1)).toBe(asked[1]);
  expect(new Set(asked).size).toBe(2);
  for (const [reads, tries] of [
    [true, 2],
    [false, 1],
  ] as const) {
    asked.length = 0;
    await expect(ask(reads, 9)).rejects.toMatchObject({ code: 'FAILED_PRECONDITION' });
    expect(asked).toHaveLength(tries);
  }
  routes.close();
});

test('a call whose proposers are all gone from the list says what its earlier attempt may have done', async () => {
  const routes = new Routes('proposer', ['127.0.0.1:1'], 0);
  const call = callMember(
    {
      ...{ routes, log: 'a', ...limitsOf(1_000, 500) },
      connect: () => Promise.resolve(),
    },
    ({ connection: { address } }) => {
      routes.set([]);
      return Promise.reject(new ClientError('UNAVAILABLE', 'the connection broke', 'unknown', { address }));
    },
  );
  await expect(call).rejects.toMatchObject({ code: 'FAILED_PRECONDITION', outcome: 'unknown' });
  routes.close();
});

test('attempts get more time once every proposer was too late, so a slow cluster is not asked again and again', async () => {
  const routes = new Routes('proposer', ['127.0.0.1:1', '127.0.0.1:2'], 0);
  const given: number[] = [];
  const after = (_ms: number, run: () => void): (() => void) => {
    queueMicrotask(run);
    return () => undefined;
  };
  await callMember(
    {
      ...{ routes, log: 'a', ...limitsOf(60_000, 100) },
      clock: { now: () => 0, after },
      connect: () => Promise.resolve(),
    },
    ({ timeoutMs }) =>
      given.push(timeoutMs) < 9
        ? Promise.reject(new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown'))
        : Promise.resolve(),
  );
  expect(given).toEqual([100, 100, 200, 200, 400, 400, 800, 800, 800]);
  routes.close();
});

const SAYS_STOPPED = { code: 'FAILED_PRECONDITION', outcome: 'none', message: STOPPED };

test.each([
  ['says so if the other one has stopped it too', STOPPED, Infinity, SAYS_STOPPED],
  ['says so if the other one is down', 'down', Infinity, SAYS_STOPPED],
  ['runs out of time if the other one has another reason', WHY, Infinity, { code: 'DEADLINE_EXCEEDED' }],
  ['succeeds if the log goes on in time', STOPPED, 2_000, { slot: 3 }],
])('a command whose log is stopped at a learner %s', async (_, other, goesOnAt, expected) => {
  let now = 0;
  const after = (ms: number, run: () => void): (() => void) => {
    now += ms;
    queueMicrotask(run);
    return () => undefined;
  };
  const routes = new Routes('learner', [ADDRESS, '127.0.0.1:2'], 0);
  const ended = await callMember(
    {
      ...{
        routes,
        log: 'a',
        ...limitsOf(5_000, 500),
        effect: 'once' as const,
      },
      clock: { now: () => now, after },
      connect: () => Promise.resolve(),
    },
    ({ connection: { address } }) => {
      if (now >= goesOnAt) return Promise.resolve({ slot: 3 });
      const text = address === ADDRESS ? STOPPED : other;
      return Promise.reject(
        new ClientError('UNAVAILABLE', text, 'none', { address, unreachable: text === 'down' }).because(
          text === STOPPED ? 'log-stopped' : undefined,
        ),
      );
    },
  ).catch((error: unknown) => error);
  routes.close();
  expect(ended).toMatchObject(expected);
});

const FOREIGN = 'the message is for cluster "a", and this is "b"';

test.each([
  ['waits for its own member, which comes back', 6, 'done'],
  ['names that cluster if its own member stays away', Infinity, FOREIGN],
])('a call that meets another cluster at one of two addresses %s', async (_, backAt, end) => {
  let [now, tries] = [0, 0];
  const after = (ms: number, run: () => void) => {
    now += ms;
    queueMicrotask(run);
    return () => undefined;
  };
  const routes = new Routes('proposer', [ADDRESS, '127.0.0.1:2'], 0);
  const times = { ...limitsOf(60_000, 20), clock: { now: () => now, after } };
  const call = callMember(
    { routes, log: 'a', ...times, random: { next: () => 0.5 }, connect: () => Promise.resolve() },
    ({ connection: { address } }) => {
      if (address !== ADDRESS)
        return Promise.reject(
          new ClientError('FAILED_PRECONDITION', FOREIGN, 'none', { address }).because('other-cluster'),
        );
      if (++tries >= backAt) return Promise.resolve('done');
      return Promise.reject(new ClientError('UNAVAILABLE', 'refused', 'none', { address, unreachable: true }));
    },
  );
  expect(await call.catch((error: unknown) => (error as Error).message)).toEqual(end);
  routes.close();
});

test('the error of the stopped log of limits says what that means for other logs', () => {
  const text = (log: string): string => stoppedError({ log, slot: 1, reason: 'a damaged row' }).message;
  expect(text('synod.machine.retention')).toContain('none is trimmed or ended here');
  expect(text('orders')).not.toContain('trimmed');
});

test.each([
  ['PERMISSION_DENIED', 'other-secret', true],
  ['FAILED_PRECONDITION', 'other-cluster', true],
  ['PERMISSION_DENIED', undefined, false],
] as const)(
  'after %s with the reason %s at one of two addresses, the other one is tried: %s',
  (code, reason, isTried) => {
    const [failures, error] = [new Failures(() => 2), new ClientError(code, 'refused', 'none').because(reason)];
    failures.add(error, {});
    expect(failures.isRetryable(error)).toBe(isTried);
  },
);

test.each([3, 4])('the answer of a member is the cause although another one is down, after %i tries', async (last) => {
  let [now, tries] = [0, 0];
  const after = (_ms: number, run: () => void) => {
    queueMicrotask(run);
    return () => undefined;
  };
  const routes = new Routes('proposer', [ADDRESS, '127.0.0.1:2'], 0);
  const times = { ...limitsOf(60_000, 20), clock: { now: () => now, after } };
  const call = callMember({ routes, log: 'a', ...times, connect: () => Promise.resolve() }, () => {
    if (++tries === last) now = 60_000;
    const unreachable = tries % 2 === 0;
    return Promise.reject(
      new ClientError('UNAVAILABLE', unreachable ? 'refused' : 'no quorum', 'none', { unreachable }),
    );
  });
  await expect(call).rejects.toThrow(/last: no quorum$/);
  routes.close();
});

test.each([
  ['keeps the outcome none, because no attempt is cut short', true, [], 'none'],
  ['does so too if another learner is down', true, ['127.0.0.1:2'], 'none'],
  ['is tried to the end if it may be repeated (negative control)', false, [], 'unknown'],
])('a write that is refused slowly %s', async (_, isOnce, down: string[], outcome) => {
  let now = 0;
  const after = (ms: number, run: () => void): (() => void) => {
    now += ms;
    queueMicrotask(run);
    return () => undefined;
  };
  const routes = new Routes('learner', [ADDRESS, ...down], 0);
  const limits = limitsOf(5_000, 2_000);
  const ports = { clock: { now: () => now, after }, random: { next: () => 0.5 }, connect: () => Promise.resolve() };
  const call = callMember(
    { routes, log: 'a', ...limits, ...ports, effect: isOnce ? 'once' : 'repeatable' },
    ({ connection: { address }, timeoutMs }) => {
      if (address !== ADDRESS)
        return Promise.reject(new ClientError('UNAVAILABLE', 'down', 'none', { address, unreachable: true }));
      now += Math.min(timeoutMs, 1_000);
      const late = new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { address: ADDRESS, silent: true });
      return Promise.reject(
        timeoutMs < 1_000 ? late : new ClientError('UNAVAILABLE', WHY, 'none', { address: ADDRESS }),
      );
    },
  );
  await expect(call.finally(() => routes.close())).rejects.toMatchObject({
    outcome,
    message: expect.stringContaining(WHY),
  });
});

test.each([
  ['does not count time in which it tried nothing', false, true],
  ['counts time in which its own address was silent', true, false],
])('a store’s client that meets another store twice %s', (_, hasTried, goesOn) => {
  const now = jest.spyOn(performance, 'now').mockReturnValue(0);
  const others = new OtherStores();
  const stray = { address: 'stray' } as unknown as Connection;
  // Before the pause, all addresses led to the other store.
  if (!hasTried) others.add({ address: 'own' } as unknown as Connection, ['own', 'stray']);
  others.add(stray, ['own', 'stray']);
  // The attempt at the client's own store begins at once, or after a pause. Either way it fails at 7 s.
  now.mockReturnValue(hasTried ? 0 : 7_000);
  others.attempting();
  now.mockReturnValue(7_000);
  others.failed();
  others.attempting();
  others.add(stray, ['own', 'stray']);
  const isRetryable = others.isRetryable(
    new ClientError('FAILED_PRECONDITION', 'another store', 'none').because('other-store'),
    5_000,
  );
  now.mockRestore();
  expect(isRetryable).toBe(goesOn);
});

test('where large values take longer than an attempt, only the first of them is sent again', async () => {
  const NEEDED_MS = 5_000;
  let now = 0;
  const clock = { now: () => now, after: (_: number, run: () => void) => (queueMicrotask(run), () => undefined) };
  const routes = new Routes('proposer', [ADDRESS], 0);
  const roundTrip = new RoundTrip({ ...DEFAULT_TIMING, roundMs: 2_000 });
  const call = { ...limitsOf(60_000, 2_000), routes, log: 'a', clock, connect: () => Promise.resolve(), roundTrip };
  let attempts = 0;
  for (let i = 0; i < 10; i++)
    await callMember(call, ({ timeoutMs }) => {
      attempts++;
      now += Math.min(timeoutMs, NEEDED_MS);
      const late = new ClientError('DEADLINE_EXCEEDED', 'late', 'unknown', { address: ADDRESS });
      return timeoutMs < NEEDED_MS ? Promise.reject(late) : Promise.resolve();
    });
  routes.close();
  expect(attempts).toBe(12);
});
