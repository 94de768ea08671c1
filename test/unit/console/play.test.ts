/**
 * Goal: the first task moves on by events alone, nothing is called healed that may not be, and nothing goes on without a page.
 * Method: beats and overviews made by hand, and members whose answers are played.
 */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { ProbeSample, FaultSpec } from '../../../services/console/api/play.ts';
import { Audience } from '../../../services/console/server/play.ts';
import { FaultInjector } from '../../../services/console/server/play/faults.ts';
import { hintOf, outcomeOf, toTaskCluster, stepAfter } from '../../../services/console/server/play/task.ts';
import type { TaskCluster } from '../../../services/console/server/play/task.ts';
import { withHealing } from '../../../services/console/server/play/tour.ts';
import { parseFaultId, formatFaultId, toFaultLine } from '../../../services/console/server/play/words.ts';
import { lastKnown } from '../../../services/console/server/polled.ts';
import type { Processes, ConsoleContext } from '../../../services/console/server/route.ts';
import { faults } from '#shared/client/faults.ts';
import type { Fault } from '#shared/client/faults.ts';
import { ClientError } from '#shared/client/index.ts';
import { Stage } from '#shared/ops/demo/stage.ts';
import type { Narrator } from '#shared/ops/demo/narrator.ts';
import { parseEndpoints } from '#shared/ops/endpoints.ts';
import type { Member, MemberResponse } from '#shared/ops/member.ts';
import { verbatim } from '#shared/ops/language.ts';

const acceptor = (id: number) => ({ role: 'acceptor', id }) as const;

/** `away`: those that the overview does not count. `isolated`: those in the list of faults. */
function seats(away: readonly number[], all = 3, isolated = away, needed = (all + 1) / 2): TaskCluster {
  const words = verbatim('');
  const members = Array.from({ length: all }, (_, at) => ({
    ...acceptor(at + 1),
    health: 'good' as const,
    word: words,
    fact: words,
    counts: !away.includes(at + 1),
  }));
  const voting = all - away.length;
  const health = voting >= needed ? 'good' : 'bad';
  return toTaskCluster(
    {
      members,
      logs: { shown: [], total: 0 },
      quorum: { health, acceptors: all, voting, needed, words },
      verdict: { health, canDecide: voting >= needed, title: words, why: words },
    },
    isolated.map((id) => toFaultLine({ kind: 'isolate', member: acceptor(id) }, 1)),
  );
}

const chosen = (...voters: number[]): ProbeSample => ({ atMs: 0, value: 7, slot: 9, voters, waitedMs: 3 });
const STUCK: ProbeSample = { ...chosen(1), slot: null };

describe('the first task', () => {
  test('has its first step done only by a value that is chosen without an acceptor that is away', () => {
    expect(stepAfter('spare', chosen(1, 2), seats([3]))).toBe('stop');
    expect(stepAfter('spare', chosen(1, 2, 3), seats([3]))).toBe('spare');
    expect(stepAfter('spare', chosen(1, 2), seats([]))).toBe('spare');
    expect(stepAfter('spare', STUCK, seats([3]))).toBe('spare');
  });

  test('counts a stop only if a value is stuck for lack of a quorum', () => {
    expect(stepAfter('stop', STUCK, seats([2, 3]))).toBe('heal');
    expect(stepAfter('stop', STUCK, seats([3]))).toBe('stop');
    expect(stepAfter('stop', chosen(1, 2), seats([2, 3]))).toBe('stop');
    expect([outcomeOf(STUCK, seats([2, 3])).health, outcomeOf(STUCK, seats([3])).health]).toEqual(['bad', 'warn']);
  });

  test('stays at its first step after a new start, while the members have not noticed the healing', () => {
    expect(stepAfter('spare', STUCK, seats([2, 3], 3, []))).toBe('spare');
    expect(stepAfter('spare', chosen(1, 2), seats([3], 3, []))).toBe('spare');
    expect(stepAfter('spare', STUCK, seats([2, 3]))).toBe('heal');
  });

  test('is done when a value is chosen again, not when the faults are healed', () => {
    expect(stepAfter('heal', STUCK, seats([]))).toBe('heal');
    expect(stepAfter('heal', chosen(1, 3), seats([2]))).toBe('done');
  });

  test('promises that one click stops the cluster only where it does', () => {
    expect(hintOf('stop', seats([3])).en).toContain('with one click');
    expect(hintOf('stop', seats([3], 5)).en).not.toContain('with one click');
    expect(hintOf('stop', seats([3, 4], 5)).en).toContain('with one click');
    expect(hintOf('stop', seats([3], 3, [])).en).not.toContain('with one click');
  });

  test('takes the quorum from the overview, which also knows of cut links and full journals', () => {
    const linksCut = seats([2, 3], 3, []);
    expect(stepAfter('stop', STUCK, linksCut)).toBe('heal');
    expect(outcomeOf(STUCK, linksCut).text.en).toContain('1 of 3 acceptors can vote');
    expect(outcomeOf(STUCK, seats([], 3, [2, 3])).health).toBe('warn');
  });

  test('does not blame the time to notice once the overview knows why the log is stuck', () => {
    const { health, text: response } = outcomeOf(STUCK, { ...seats([3]), obstacle: verbatim('no leader') });
    expect([health, response.en]).toEqual(['bad', expect.stringContaining('stuck: no leader')]);
  });

  test('blames the lack of a quorum, not that of a leader, when two of three acceptors are cut off', () => {
    const obstacle = verbatim('no leader');
    expect(outcomeOf(STUCK, { ...seats([], 3, [2, 3]), obstacle }).health).toBe('warn');
    expect(outcomeOf(STUCK, { ...seats([2, 3]), obstacle }).text.en).toBe(
      'Value 7 is stuck: 1 of 3 acceptors can vote, and it takes 2.',
    );
  });

  test('does not blame the learners, which notice first that two of three acceptors are cut off', () => {
    const why = verbatim('no learner can follow');
    const verdict = { health: 'bad', canDecide: false, title: why, why } as const;
    expect(outcomeOf(STUCK, { ...seats([], 3, [2, 3]), verdict }).health).toBe('warn');
    expect(outcomeOf(STUCK, { ...seats([3]), verdict }).text.en).toBe('Value 7 is stuck. no learner can follow.');
  });

  test('says that two quorums share an acceptor only where they do', () => {
    expect(hintOf('done', seats([], 5)).en).toContain('always share');
    expect(hintOf('done', seats([], 5, [], 2)).en).not.toContain('always share');
  });

  test('names no voters where fewer than a quorum were seen', () => {
    expect(outcomeOf(chosen(1), seats([])).text.en).toBe('Value 7 was chosen.');
  });
});

describe('healing', () => {
  const reach = {
    endpoints: parseEndpoints('acceptor=one:1,acceptor=two:1', 'the test'),
    timeoutMs: 1,
    tls: undefined,
  };
  const SILENT = new ClientError('DEADLINE_EXCEEDED', 'no answer', 'unknown', { silent: true });
  const REFUSED = new ClientError('UNAVAILABLE', 'refused', 'none', { unreachable: true });
  const ISOLATE: FaultSpec = { kind: 'isolate', member: acceptor(1) };

  /** Two acceptors. Calls to the first fail with `first.error`, once that is set. */
  function played(processes?: Processes) {
    const first: { error?: ClientError | undefined; marks?: Partial<Member> } = {};
    const answer = <T>(address: string, value: T): Promise<T> =>
      address === 'one:1' && first.error !== undefined ? Promise.reject(first.error) : Promise.resolve(value);
    jest.spyOn(faults, 'add').mockImplementation((address, fault) => answer(address, fault as Fault));
    jest
      .spyOn(faults, 'list')
      .mockImplementation((address) => answer(address, { faults: [], messagesDropped: 0, messagesDelayed: 0 }));
    const heal = jest.spyOn(faults, 'heal').mockImplementation((address) => answer<Fault[]>(address, []));
    const context = { reach: () => Promise.resolve(reach), callTimeoutMs: 1, processes } as unknown as ConsoleContext;
    const response = { role: 'acceptor', status: { speaks: true, links: [] }, logs: [] } as unknown as MemberResponse;
    const injector = new FaultInjector(context, async (place) => ({
      place,
      id: place.id,
      response: await answer(place.address, response).catch(() => 'silent'),
      ...(place.id === 1 && first.marks),
    }));
    return { first, heal, injector };
  }

  afterEach(() => {
    jest.restoreAllMocks();
  });

  test('has an unknown outcome at an unreachable member, whose fault stays listed and is undone later', async () => {
    const { first, heal, injector } = played();
    await injector.inject(ISOLATE);
    first.error = SILENT;
    await expect(injector.heal()).rejects.toMatchObject({ outcome: 'unknown' });
    await expect(injector.heal([formatFaultId(ISOLATE)])).rejects.toThrow('acceptor 1');
    expect(await injector.look()).toMatchObject({
      faults: [{ id: formatFaultId(ISOLATE) }],
      unreachable: [acceptor(1)],
    });
    first.error = undefined;
    heal.mockClear();
    await injector.undo();
    expect(heal.mock.calls.map((call) => call.slice(0, 2))).toEqual([['one:1', [formatFaultId(ISOLATE)]]]);
  });

  test('is done at a member that refuses the connection', async () => {
    const { first, injector } = played();
    await injector.inject(ISOLATE);
    first.error = REFUSED;
    expect(await injector.look()).toMatchObject({ faults: [], unreachable: [] });
    expect(await injector.heal()).toBe(false);
  });

  test('is not switched off by an acceptor that has no faults at all', async () => {
    const { injector } = played();
    const list = jest.spyOn(faults, 'list').mockRejectedValue(new ClientError('UNIMPLEMENTED', 'no method', 'none'));
    expect(await injector.look()).toMatchObject({ disabled: [], unreachable: [] });
    await expect(injector.inject(ISOLATE)).rejects.toThrow('acceptor 1 does not support faults');
    list.mockRejectedValue(new ClientError('FAILED_PRECONDITION', 'switched off', 'none'));
    expect((await injector.look()).disabled).toHaveLength(2);
  });

  test('is refused with the words of a member that refuses the console', async () => {
    const { first, injector } = played();
    first.marks = { response: 'this caller may not read', deniesCaller: true };
    await expect(injector.inject(ISOLATE)).rejects.toThrow('this caller may not read');
  });

  test('of everything reaches an acceptor that was removed', async () => {
    const { first, heal, injector } = played();
    first.marks = { standby: 'unlisted' };
    await expect(injector.inject(ISOLATE)).rejects.toThrow('not a member');
    await injector.heal();
    expect(heal.mock.calls.map(([address]) => address)).toEqual(['one:1', 'two:1']);
  });

  test('at the stop of the console reaches a paused member, and starts no killed one', async () => {
    const hurt = new Map<number, 'kill' | 'pause'>();
    const { heal, injector } = played({
      signal: (_, id, what) => Promise.resolve(void hurt.set(id, what)),
      revive: (_, id) => Promise.resolve(void hurt.delete(id)),
      listFaulted: () => Promise.resolve([...hurt].map(([id, what]) => ({ ...acceptor(id), what }))),
    });
    await injector.inject(ISOLATE);
    await injector.inject({ kind: 'pause', member: acceptor(1) });
    await injector.inject({ kind: 'kill', member: acceptor(2) });
    await injector.undo(true);
    expect(heal.mock.calls.map((call) => call.slice(0, 2))).toEqual([['one:1', [formatFaultId(ISOLATE)]]]);
    expect([...hurt]).toEqual([[2, 'kill']]);
  });

  test('is not reported for what was never in force, and no link is cut to a stranger', async () => {
    const { injector } = played();
    expect(await injector.heal(['console.kill.acceptor-9'])).toBe(false);
    await expect(injector.inject({ kind: 'cut', member: acceptor(1), to: acceptor(9) })).rejects.toThrow(
      'not a member',
    );
  });

  test.each([
    [SILENT, 'No answer from acceptor 1: its faults there may last up to 3 minutes'],
    [REFUSED, 'Its faults are healed'],
  ])('at the end of a tour is reported as it went (%s)', async (error, words) => {
    const { first } = played();
    const { signal } = new AbortController();
    const narrator = () => ({}) as Narrator;
    const stage = new Stage(reach, { demo: 'x', narrator, signal, drawn: ['acceptor'], omitted: [], kill: undefined });
    await stage.cut(['a1'], ['a2']);
    first.error = error;
    await stage.close();
    expect(withHealing({ health: 'good', text: verbatim('') }, stage.unhealed, stage.faultMs).text.en).toContain(words);
  });
});

test('a look that hangs holds up nobody while the last one is recent', async () => {
  const looks = [Promise.resolve('first'), new Promise<string>(() => undefined)];
  const look = lastKnown(Infinity, () => looks.shift()!);
  expect([await look(), await look(), looks.length]).toEqual(['first', 'first', 0]);
  let count = 0;
  const neverRecent = lastKnown(0, () => Promise.resolve(++count));
  expect([await neverRecent(), await neverRecent()]).toEqual([1, 2]);
});

test('the id of a fault says what it is, and the id of another fault says nothing', () => {
  const member = { role: 'acceptor', id: 2 } as const;
  const specs: FaultSpec[] = [
    { kind: 'isolate', member },
    { kind: 'one-way', member, to: { role: 'proposer', id: 1 } },
  ];
  expect(specs.map(formatFaultId).map(parseFaultId)).toEqual(specs);
  for (const id of ['demo-3f', 'console.cut.acceptor-2', 'console.kill.nobody-1', 'x.isolate.acceptor-2'])
    expect(parseFaultId(id)).toBeNull();
});

test('an audience is gone only when its last page has been away for the grace', async () => {
  jest.useFakeTimers();
  const onGone = jest.fn();
  const audience = new Audience(1_000, onGone);
  const page = () =>
    audience.of(
      (async function* () {
        yield await Promise.resolve(1);
      })(),
    );
  const [first, second] = [page(), page()];
  audience.expect();
  await Promise.all([first.next(), second.next()]);
  await first.return(undefined);
  jest.advanceTimersByTime(5_000);
  await second.return(undefined);
  jest.advanceTimersByTime(999);
  expect(onGone).not.toHaveBeenCalled();
  jest.advanceTimersByTime(1);
  expect(onGone).toHaveBeenCalledTimes(1);
  jest.useRealTimers();
});
