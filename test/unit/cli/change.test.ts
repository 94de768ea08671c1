/** Goal: synodctl says "done" only when no earlier disk is needed, and tells the truth about losses (R17). Method: what acceptors say is given. */
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import type { sendUnaryData } from '@grpc/grpc-js';
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { parseChange } from '../../../services/cli/commands/change.ts';
import { Acceptors } from '#shared/ops/configuration/acceptors.ts';
import { checkNewcomers } from '#shared/ops/configuration/newcomers.ts';
import { isLastChange, isSettling, progressOf } from '#shared/ops/configuration/progress.ts';
import type { View } from '#shared/ops/configuration/progress.ts';
import { showSecrets } from '#shared/rpc/keyring.ts';
import {
  agreeingText,
  doneLines,
  historyLines,
  survivableLosses,
  survivableMachineLosses,
  planLines,
  progressLines,
  risksOf,
} from '#shared/ops/configuration/words.ts';
import { Endpoints, findEndpoints } from '#shared/ops/endpoints.ts';
import { pollMember } from '#shared/ops/gather.ts';
import { successorOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { differencesOf } from '#shared/membership/differences.ts';
import { findLatestConfiguration } from '#shared/ops/latest-configuration.ts';
import type { Member, MemberResponse } from '#shared/ops/member.ts';
import { endsLearning } from '#shared/ops/configuration/examine.ts';
import { writeConfiguration } from '#shared/wire/codec/configuration.ts';
import { writeStanding } from '#shared/wire/codec/succession.ts';
import { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import { ConfigurationServiceService } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import type { GetResponse } from '#shared/wire/gen/synod/v1/configuration_service.ts';
import { LearnerServiceService, LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { firstOf, memberOf } from '../../support/configurations.ts';

/** A disk such as `3b` is the second one of acceptor 3. */
function membersOn(disks: string): Configuration['members'] {
  return disks
    .split(' ')
    .map((disk) => ({ acceptor: parseInt(disk), disk, address: `host-${parseInt(disk)}:1`, isPinned: false }));
}

const PLAIN = { quorum: 'majority', by: '', change: '', atMs: 0 };
const first: Configuration = {
  ...PLAIN,
  number: 1,
  id: 'first',
  previous: '',
  members: membersOn('1 2 3'),
};
const after = (present: Configuration, disks: string, quorum = 'majority'): Configuration =>
  successorOf(present, { ...PLAIN, quorum, members: membersOn(disks) });
const replaced = after(first, '1 2 3b');

function view(history: Configuration[], states: Record<string, 'complete' | 'copying' | 'behind'>): View {
  const present = history.at(-1)!;
  const standings = Object.entries(states).map(([disk, state]) => ({
    ...{
      acceptor: parseInt(disk),
      disk,
      number: present.number - Number(state === 'behind'),
      isMember: true,
      speaks: true,
    },
    ...{
      isComplete: state !== 'copying',
      copied: 0,
      logs: 0,
      holdsPrevious: false,
      lacksSpace: false,
      trouble: '',
      memberList: 0,
      zone: '',
      unwanted: [],
    },
  }));
  return { history, present, standings, proposed: undefined };
}

describe('a replacement of acceptor 3', () => {
  test.each([
    ['agreed', 'one acceptor knows of it', { 1: 'copying', 2: 'behind' }],
    ['agreed', 'the others are complete in the configuration before', { 1: 'behind', 2: 'behind', '3b': 'copying' }],
    ['closed', 'a quorum is complete, but not the new member', { 1: 'complete', 2: 'complete', '3b': 'copying' }],
    ['closed', 'the old disk answers in the place of the new one', { 1: 'complete', 2: 'complete', 3: 'complete' }],
    ['closed', 'the new member is complete, but no quorum', { 1: 'copying', 2: 'copying', '3b': 'complete' }],
    ['done', 'both are, although a member that stays is silent', { 1: 'complete', '3b': 'complete' }],
  ] as const)('is %s when %s', (stage, _, states) => {
    expect(progressOf(view([first, replaced], states)).stage).toBe(stage);
  });

  test('is not done by what acceptors say that have not heard of it', () => {
    expect(progressOf(view([first], { 1: 'complete', 2: 'complete', 3: 'complete' }), replaced).stage).toBe('agreed');
  });

  test('does not wait for a new member that a further change has replaced', () => {
    const later = view([first, replaced, after(replaced, '1 2 3c')], { 1: 'complete', 2: 'complete' });
    expect([progressOf(later, replaced).stage, progressOf(later).stage]).toEqual(['done', 'closed']);
  });

  test('holds the next change up while a quorum is still copying, and not for a member that is silent', () => {
    expect(isSettling(view([first, replaced], { 1: 'complete', 2: 'copying' }))).toBe(true);
    expect(isSettling(view([first, replaced], { 1: 'complete' }))).toBe(false);
  });

  test('is taken up again by the same command only', () => {
    const isLast = (...wish: Parameters<typeof parseChange>): boolean =>
      isLastChange(view([first, replaced], {}), parseChange(...wish));
    expect(isLast('replace', ['3'], {})).toBe(true);
    expect([
      isLast('replace', ['2'], {}),
      isLast('replace', ['3'], { address: 'other:1' }),
      isLast('replace', ['3'], { quorum: 'sizes:3,1' }),
      isLast('add', ['3'], {}),
      isLast('remove', ['4'], {}),
    ]).not.toContain(true);
  });
});

test.each([
  ['1 2 3', 'majority', [], 1],
  ['1 2 3', 'majority', [3], 0],
  ['1 2 3', 'majority', [1, 3], -1],
  ['1 2 3 4', 'sizes:3,2', [], 1],
  ['1 3 5 7 9', 'majority', [9], 1],
  ['1 2 3', 'sizes:3,1', [], 0],
])('acceptors %s with %s, of which %j are silent, survive %i more losses', (disks, quorum, silent, losses) => {
  expect(survivableLosses(after(first, disks, quorum), silent)).toBe(losses);
});

test.each([
  [{ learners: 2, copies: 2 }, 1, ['fewLearners']],
  [{ learners: 3, copies: 3 }, 2, ['fewLearners']],
  [{ learners: 4, copies: 2 }, 1, ['fewCopies']],
  [{ learners: 4, copies: 4 }, 2, []],
])(
  'growing to five acceptors with %j survives %i losses of machines, with the warnings %j',
  (holding, losses, risks) => {
    const successor = after(first, '1 2 3 4 5');
    const plan = { present: first, successor, silentNow: [], silentThen: [], fullThen: [], noLearner: false, holding };
    expect([survivableMachineLosses(plan, successor), risksOf(plan).map(({ kind }) => kind)]).toEqual([losses, risks]);
  },
);

test('a command line names several changes, and --address belongs to its own acceptor', () => {
  expect(parseChange('add', ['4'], { address: 'a:1', replace: '1=b:1,2', remove: '3' })).toEqual({
    add: [{ acceptor: 4, address: 'a:1' }],
    replace: [{ acceptor: 1, address: 'b:1' }, { acceptor: 2 }],
    remove: [3],
  });
  expect(() => parseChange('add', ['4', '5'], { address: 'a:1' })).toThrow('--address is for a single acceptor');
  expect(() => parseChange('add', ['4=host'], {})).toThrow('must be HOST:PORT');
});

test('a new member that has lost its disk is named with the command that replaces it', () => {
  const troubleOf = (history: Configuration[], disk: string): string | undefined =>
    progressOf(view(history, { 1: 'complete', [disk]: 'behind' })).members.at(-1)?.trouble;
  expect(troubleOf([first, after(first, '1 2 3 4')], '4b')).toContain('synodctl acceptor replace 4');
  // The control: the disk that was replaced may still run.
  expect(troubleOf([first, replaced], '3')).toBe('');
});

test('adding an acceptor is not taken for replacing it', () => {
  const added = view([first, after(first, '1 2 3 4')], {});
  expect((['add', 'replace'] as const).map((verb) => isLastChange(added, parseChange(verb, ['4'], {})))).toEqual([
    true,
    false,
  ]);
});

test('the quorum system that was there before is not taken for the last change', () => {
  const isLast = (present: Configuration): boolean =>
    isLastChange(view([first, present], {}), { quorum: present.quorum });
  expect([after(first, '1 2 3', 'sizes:3,1'), replaced].map(isLast)).toEqual([true, false]);
});

test('nobody is told to delete the data of an acceptor that is a member again', () => {
  const five = after(first, '1 2 3 4 5');
  const three = after(five, '1 2 3');
  const later = view([five, three, after(three, '1 2 3 4')], {});
  expect(doneLines(three, later, progressOf(later, three)).join()).toContain('stop acceptor 5 and');
});

test('the end of a change names the folders to delete, and --acceptors only if none of the first is left', () => {
  const five = after(first, '1 2 3 4 5');
  const response = (disks: string, local?: { data: string }): string => {
    const seen = view([first, five, after(five, disks)], {});
    return doneLines(seen.present, seen, progressOf(seen), local).join('\n');
  };
  expect(response('1 2 3', { data: 'd' })).toContain(
    'You can delete d/acceptor-4 and d/acceptor-5. npm start then stops acceptors 4, 5.',
  );
  expect(response('2 3 4 5', { data: 'd' })).not.toContain('delete');
  expect(response('3 4 5')).not.toContain('--acceptors');
  expect(response('4 5 6')).toMatch(/the last of those in --acceptors\.\nYou can stop acceptors 1, 2, 3/);
  expect(response('4 5 6')).not.toContain('No disk');
  expect([response('1 2 3 4 5 6'), response('1 2 3 4 5b')].map((text) => text.includes('No disk'))).toEqual([
    false,
    true,
  ]);
});

test('whoever removes the last of the first acceptors is told that a learner must know their successors', () => {
  const before = after(first, '3 4 5');
  const seen = view([first, before, after(before, '4 5 6')], {});
  expect(doneLines(seen.present, seen, progressOf(seen)).slice(1)).toEqual([
    expect.stringMatching(/^A role that starts may now find the acceptors only through a learner/),
    'You can stop acceptor 3 and delete its data.',
  ]);
});

test('a replacement gives the same advice if the history no longer has the first acceptors', () => {
  const seen = view([replaced, after(replaced, '1 2 3c')], {});
  expect(doneLines(seen.present, seen, progressOf(seen))).toEqual([
    expect.not.stringContaining('No disk'),
    expect.stringMatching(/only through a learner/),
  ]);
});

test('progress is one short line, with reasons only while nothing moves', () => {
  const linesOf = progressLines();
  const at = (nowMs: number, copied: number): string[] =>
    linesOf(
      [
        { acceptor: 1, isNew: false, state: 'complete', copied: 9, logs: 9, trouble: '' },
        { acceptor: 2, isNew: false, state: 'copying', copied, logs: 9, trouble: '' },
        { acceptor: 3, isNew: true, state: 'waiting', copied: 0, logs: 0, trouble: 'its disk is full' },
      ],
      nowMs,
    );
  expect(at(10_000, 2)).toEqual(['1 of 3 complete; acceptor 2 has copied 2 of 9 logs']);
  expect(at(14_999, 2)).toHaveLength(1);
  expect(at(15_000, 2).at(-1)).toContain('acceptor 3 does not take part yet (its disk is full)');
  expect(at(15_250, 3)).toHaveLength(1);
});

test('the plan of synodctl does not count acceptors that are cut off from the proposers', () => {
  const present = after(first, '1 2 3 4 5');
  const plan = { present, successor: after(present, '2 3 4 5'), silentNow: [], silentThen: [], fullThen: [] };
  expect(planLines({ ...plan, noLearner: false, cutOff: [2, 4] }).join('\n')).toMatch(
    /^before .*acceptors 2, 4 are out; survives no further loss\nafter .*; no quorum\n\nWarning: this change would stop/m,
  );
});

test('the plan warns of a change after which learners would hear no quorum', () => {
  const present = after(first, '1 2 3 4 5');
  const successor = after(present, '1 2 3');
  const plan = { present, successor, silentNow: [], silentThen: [], fullThen: [], noLearner: false };
  const linesIf = (heard: number[]): string =>
    planLines({ ...plan, isUnlearned: endsLearning(present, successor, [[1, 2, 3, 4, 5]], [heard]) }).join('\n');
  expect(linesIf([3, 4, 5])).toContain('nothing could be learned');
  expect(linesIf([2, 3, 4])).not.toContain('nothing could be learned');
});

test('proposers and learners are asked for new members only, and a guessed port only if a member names it', async () => {
  const at = (role: 'proposer' | 'learner', id: number, ...named: string[]): Member => ({
    place: { role, id, address: `${role}:${id}`, listening: true, isGuessed: id > 1 },
    id,
    response: { role, status: { links: named.map((address) => ({ address })) } } as unknown as MemberResponse,
  });
  const members = [at('proposer', 1, 'proposer:2'), at('proposer', 2), at('proposer', 3, 'proposer:3')];
  const asked: string[] = [];
  const checked = await checkNewcomers({ present: first, successor: replaced }, members, async ({ id }, { disk }) => {
    asked.push(`${id} for ${disk}`);
    return id === 2 ? 'no route' : '';
  });
  expect(asked).toEqual(['1 for 3b', '2 for 3b']);
  expect(checked).toEqual({
    unreached: [{ acceptor: 3, by: 'proposer 2', why: 'no route' }],
    unchecked: ['the learners (none is named in the endpoints)', 'proposer 3 (no other member names its address)'],
  });
});

test('a plan names the address of a new disk only if the change sets it: one that is carried over may be out of date', () => {
  const textWith = (place: object): string => {
    const members = membersOn('1 2 3b').map((each) => (each.acceptor === 3 ? { ...each, ...place } : each));
    return differencesOf(first, successorOf(first, { ...PLAIN, members }))[0]!.text;
  };
  expect(textWith({})).toMatch(/^acceptor 3 goes on with disk/);
  expect(textWith({ address: 'new:1', isPinned: true })).toMatch(/^acceptor 3 goes on at new:1 with disk/);
});

test('the history shows what differs between configurations, and other words for it only as a remark', () => {
  const rowOf = (disks: string, change: string, quorum = 'majority', before = [first]): string[] => {
    const next = successorOf(first, { ...PLAIN, quorum, change, members: membersOn(disks) });
    const cells = historyLines([...before, next])
      .at(-1)!
      .split(/ {2,}/);
    return [cells[3]!, ...cells.slice(7)];
  };
  expect(rowOf('1 2 3b', 'replace 3')).toEqual(['replace 3']);
  expect(rowOf('1 2 3 4 5', 'add 5, add 4')).toEqual(['add 4, add 5']);
  expect(rowOf('1 3b 4 5', 'add 4', 'sizes:3,2')).toEqual([
    'replace 3, add 4, add 5, remove 2, set the quorum system',
    '"add 4"',
  ]);
  expect(rowOf('1 2 3b', 'add 4', 'majority', [])).toEqual(['change not known', '"add 4"']);
});

describe('a change that is not agreed at once', () => {
  afterEach(() => {
    jest.useRealTimers();
  });
  const plan = { present: first, successor: replaced, silentNow: [], silentThen: [], fullThen: [], noLearner: false };

  test('is reported once after three seconds, and not after its answer', async () => {
    jest.useFakeTimers();
    const acceptors = new Acceptors({ addresses: [], timeoutMs: 60_000 });
    const seen = { ...view([first], { 1: 'complete', 2: 'complete' }), answers: [], isGuessed: false };
    const successor = successorOf(firstOf(), { ...PLAIN, members: [memberOf(1), memberOf(2), memberOf(3, 33)] });
    const look = jest.spyOn(acceptors, 'look');
    const reportsAfter = async (refusedAfterMs: number): Promise<number> => {
      const refusal = new Promise<never>((_, reject) => setTimeout(() => reject(new Error('refused')), refusedAfterMs));
      // The second look is for a member to ask.
      look.mockResolvedValueOnce(seen).mockReturnValueOnce(refusal);
      const onSlow = jest.fn();
      const ended = expect(acceptors.change({ successor }, undefined, onSlow)).rejects.toThrow('refused');
      await jest.advanceTimersByTimeAsync(60_000);
      await ended;
      return onSlow.mock.calls.length;
    };
    expect([await reportsAfter(2_999), await reportsAfter(3_001), await reportsAfter(44_000)]).toEqual([0, 1, 1]);
  });

  test('says what it waits for, and which members may be the cause', () => {
    const waits = 'waiting for the acceptors to make their new journals and to agree, which can take a minute or more';
    expect(agreeingText(plan)).toBe(waits);
    expect(agreeingText({ ...plan, fullThen: [2], silentNow: [1, 4], silentThen: [1] })).toBe(
      `${waits}; no space at acceptor 2; no answer from acceptors 1, 4`,
    );
    // The disk that is replaced is gone, but the new one answers.
    expect(agreeingText({ ...plan, silentNow: [3] })).toBe(waits);
  });
});

describe('a listener at a free port of a local cluster', () => {
  const servers: Server[] = [];
  afterEach(() => {
    for (const server of servers.splice(0)) server.forceShutdown();
  });
  const next = (present: Configuration, ...members: Configuration['members']): Configuration =>
    successorOf(present, { ...PLAIN, members });
  const second = next(firstOf(), memberOf(1), memberOf(2), memberOf(3, 33));
  const forged = next(second, memberOf(7), memberOf(8), memberOf(9));

  /** The address of an acceptor that says the same of all members of its newest configuration. */
  function listen(history: Configuration[], isComplete: boolean, onPlan = (): void => undefined): Promise<string> {
    const { number, members } = history.at(-1)!;
    const [standing, ...others] = members.map(({ acceptor, disk }) =>
      writeStanding({
        ...{ acceptor, disk, number, isMember: true, speaks: true, isComplete },
        ...{
          copied: 0,
          logs: 0,
          holdsPrevious: false,
          lacksSpace: false,
          trouble: '',
          memberList: 0,
          zone: '',
          unwanted: [],
        },
      }),
    );
    const response = { history: history.map(writeConfiguration), standing, others };
    const server = new Server();
    const get = (_: unknown, answer: sendUnaryData<GetResponse>): void => answer(null, response);
    const plan = (_: unknown, answer: sendUnaryData<never>): void => {
      onPlan();
      answer({ code: status.UNAVAILABLE, details: 'not now' });
    };
    server.addService({ get: ConfigurationServiceService.get, plan: ConfigurationServiceService.plan }, { get, plan });
    return bound(server);
  }

  function bound(server: Server): Promise<string> {
    servers.push(server);
    return new Promise((resolve) => {
      server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, port) => resolve(`127.0.0.1:${port}`));
    });
  }

  test.each([
    ['names a higher configuration', [firstOf(), second, forged]],
    ['says that the members are complete', [firstOf(), second]],
  ])('does not make a change done if it %s', async (_, told) => {
    const addresses = [await listen([firstOf(), second], false), await listen(told, true)];
    const seen = await new Acceptors({ addresses, guessed: addresses.slice(1), timeoutMs: 60_000 }).look();
    expect([seen.present.number, progressOf(seen, second).stage]).toEqual([2, 'closed']);
  });

  test.each([
    ['is not asked for a change if the secret is not for it', true, ['member']],
    ['is asked if it is', false, ['member', 'listener']],
  ])('%s', async (_, isGuessed, expected) => {
    const asked: string[] = [];
    const history = [firstOf(), second];
    const member = await listen(history, true, () => asked.push('member'));
    const listener = await listen(history, true, () => asked.push('listener'));
    const options = { addresses: [member, listener], guessed: isGuessed ? [listener] : [] };
    const acceptors = new Acceptors({ ...options, timeoutMs: 60_000 });
    const hide = showSecrets((address) =>
      address === member || (!isGuessed && address === listener) ? 'word' : undefined,
    );
    const seen = await acceptors.look();
    const members = seen.present.members.map((each) => (each.acceptor === 1 ? { ...each, address: member } : each));
    jest.spyOn(acceptors, 'look').mockResolvedValue({ ...seen, present: { ...seen.present, members } });
    await expect(acceptors.plan({ remove: [3] }).finally(hide)).rejects.toThrow('not now');
    expect(asked).toEqual(expected);
  });

  test.each([
    ['is asked for each full page of logs', 1_000, 'log', 3, 2_500],
    ['is not asked again after a short page', 1, 'log', 1, 1],
    ['is no member if it lists a name that no log can have', 1, 'x'.repeat(257), 1, expect.stringContaining('list')],
  ])('%s', async (_, count, log, pages, expected) => {
    const page = { logs: Array(count).fill({ ...LearnerLog.decode(Buffer.of()), log }), more: true };
    const logs = jest.fn((_: unknown, answer: sendUnaryData<object>) => answer(null, page));
    const tell = (_: unknown, answer: sendUnaryData<object>): void =>
      answer(null, LearnerServiceStatusResponse.decode(Buffer.of()));
    const server = new Server();
    server.addService(LearnerServiceService, { status: tell, logs });
    const place = { role: 'learner', id: 20, address: await bound(server), listening: true } as const;
    const reach = { endpoints: new Endpoints([place], 'the test'), timeoutMs: 60_000 };
    const { response } = await pollMember(place, { all: true, logsMax: 2_500 }, reach);
    expect([logs.mock.calls.length, typeof response === 'string' ? response : response.logs.length]).toEqual([
      pages,
      expected,
    ]);
  });

  test('is believed by status only if another member names its address, or no other one answers', async () => {
    const { places } = await findEndpoints({}, { env: {}, listens: async () => true });
    const at = (id: number, configuration: Configuration) => {
      const status = { process: { configuration: writeConfiguration(configuration) }, links: [] };
      return { place: places[id - 1]!, id, response: { role: 'acceptor', status } as unknown as MemberResponse };
    };
    const withFourth = next(firstOf(), memberOf(1), memberOf(2), { ...memberOf(4), address: '127.0.0.1:7104' });
    const third = next(withFourth, memberOf(1), memberOf(2), memberOf(5));
    expect(findLatestConfiguration([at(1, second), at(4, forged)])?.number).toBe(2);
    expect(findLatestConfiguration([at(1, withFourth), at(4, third)])?.number).toBe(3);
    expect(findLatestConfiguration([at(4, third)])?.number).toBe(3);
  });
});
