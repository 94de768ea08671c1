/** Goal: the view "members" judges quorums, losses and lag rightly. Method: cases that were worked out by hand. */
import { expect, test } from '@jest/globals';
import { expiryOf } from '../../../services/console/server/members/certificates.ts';
import { previewOf } from '../../../services/console/server/members/change.ts';
import { moveOf } from '../../../services/console/server/members/move.ts';
import { findMemberDetail, buildMembersView, standingOf } from '../../../services/console/server/members/view.ts';
import type { Survey } from '../../../services/console/server/members/view.ts';
import { lossesNow, quorumsOf } from '../../../services/console/server/members/quorums.ts';
import type { Standing } from '../../../services/console/server/members/quorums.ts';
import { Live } from '../../../services/console/server/overview/live.ts';
import { successorOf } from '#shared/membership/configuration.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import type { Member } from '#shared/ops/member.ts';
import { JournalStatus } from '#shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceStatusResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { Process } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceStatusResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { Leading, ProposerLog } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposerServiceStatusResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { readName, shellName, shellText, showName } from '#shared/ops/text.ts';
import { firstOf, nextOf } from '../../support/configurations.ts';

function standing(setting: string, size: number, out: number[] = [], full: number[] = []): Standing {
  const ids = Array.from({ length: size }, (_, at) => at + 1);
  return { system: quorumSystem(setting, ids), ids, out, full };
}

/** Decodes to a message with all its defaults. */
const NOTHING = new Uint8Array(0);
const WEIGHTED = 'weighted:1=2,2=1,3=1,4=1:3,3';

test.each([
  ['majority', 5, [], 'good', 'any 2 of them'],
  ['majority', 5, [4], 'good', 'any one of them'],
  ['majority', 3, [2], 'warn', 'cannot spare acceptor 1 or 3'],
  ['majority', 3, [1, 2], 'bad', 'No quorum'],
  ['sizes:3,2', 4, [1, 2], 'warn', 'no leader can be elected'],
  ['grid:2x2', 4, [1], 'warn', 'cannot spare acceptor 2, 3 or 4'],
  ['grid:2x2', 4, [1, 3], 'warn', 'no leader can be elected'],
  ['grid:2x2', 4, [1, 2], 'bad', 'No quorum'],
  [WEIGHTED, 4, [4], 'warn', 'cannot spare acceptor 1.'],
  ['sets:1+2,1+3/1', 3, [], 'warn', 'cannot spare acceptor 1.'],
])('%s of %i without %j is %s: %s', (setting, size, out, health, words) => {
  const { verdict } = quorumsOf(standing(setting, size, out));
  expect([verdict.health, verdict.text.en]).toEqual([health, expect.stringContaining(words)]);
  expect(quorumsOf(standing(setting, size), out).verdict).toEqual(verdict);
});

test('each system says who chooses, who elects, and who makes a fast quorum', () => {
  const rules = (setting: string, size: number): string[] =>
    quorumsOf(standing(setting, size)).phases.map(({ rule }) => rule.en);
  expect(rules('majority', 5)).toEqual(['any 3 of 5', 'any 3 of 5', 'any 4 of 5']);
  expect(rules('sizes:3,2', 4)).toEqual(['any 2 of 4', 'any 3 of 4', 'any 3 of 4']);
  expect(rules('grid:2x3', 6).slice(0, 2)).toEqual(['a whole column', 'one of each column']);
  expect(rules('weighted:1=2,2=1,3=1,4=1:4,2', 4).slice(0, 2)).toEqual(['a weight of 2 of 5', 'a weight of 4 of 5']);
  expect(rules('sets:1+2,1+3/1', 3)[2]).toBe('this system has no fast quorums');
});

test('a full acceptor still elects, and does not choose', () => {
  const { phases } = quorumsOf(standing('majority', 3, [1], [2]));
  expect(phases.map(({ verdict }) => verdict.health)).toEqual(['bad', 'good', 'unknown']);
});

test('further losses are told apart by what is left', () => {
  const [one] = lossesNow(standing('grid:2x2', 4, [1]));
  expect(one?.ways).toEqual([
    { ids: [2], health: 'bad' },
    { ids: [3], health: 'warn' },
    { ids: [4], health: 'bad' },
  ]);
});

test.each([
  [1, 'warn', 'not on a second learner'],
  [2, 'good', 'the loss of any one of them'],
  [3, 'good', 'the loss of any 2 of them'],
])('five acceptors with trimmed values on %i learners are %s: %s', (copies, health, words) => {
  const { verdict } = quorumsOf({ ...standing('majority', 5), copies });
  expect([verdict.health, verdict.text.en]).toEqual([health, expect.stringContaining(words)]);
});

test('a long list is cut and counted, and keeps the one quorum that is available', () => {
  const [phase2] = quorumsOf(standing('majority', 7, [1, 2, 3])).phases;
  expect([phase2?.quorums.length, phase2?.more, phase2?.verdict.text.en]).toEqual([
    12,
    23,
    '1 of 35 quorums available',
  ]);
  expect(phase2?.quorums.at(-1)).toEqual({ ids: [4, 5, 6, 7], lacks: [] });
});

/** After the members have said the same for some seconds. */
function lookAt(...members: Member[]): Survey {
  const live = new Live();
  for (let ms = 0; ms < 6_000; ms += 1_000) live.look(members, new Map(), ms);
  return { ...live.look(members, new Map(), 6_000), view: undefined, certificates: undefined };
}

function learner(id: number, applied: Record<string, number>): Member {
  const logs = Object.entries(applied).map(([log, slots]) => ({ ...LearnerLog.decode(NOTHING), log, applied: slots }));
  const place = { role: 'learner', id, address: '', listening: true } as const;
  return { place, id, response: { role: 'learner', status: LearnerServiceStatusResponse.decode(NOTHING), logs } };
}

test('a learner lags as in the overview, also in a log that it has never heard of', () => {
  const all = [learner(1, { a: 50, b: 2_000 }), learner(2, { a: 10, b: 1_999 }), learner(3, { a: 50 })];
  expect(buildMembersView(lookAt(...all)).members.map(({ lag }) => [lag?.slots, lag?.log])).toEqual([
    [0, ''],
    [41, 'a'],
    [2_000, 'b'],
  ]);
});

function acceptor(id: number, hasRoom: boolean, quorumSetting = 'majority', syncUs = 500): Member {
  const status = {
    ...AcceptorServiceStatusResponse.decode(NOTHING),
    speaks: true,
    process: { ...Process.decode(NOTHING), quorumSetting },
    journal: { ...JournalStatus.decode(NOTHING), bytes: 9, bytesMax: 10, hasRoom, syncUs },
  };
  return {
    place: { role: 'acceptor', id, address: '', listening: true },
    id,
    response: { role: 'acceptor', status, logs: [] },
  };
}

test('a full journal shows in its row and in the quorums, and members that differ in their quorums give none', () => {
  const look = lookAt(acceptor(1, true), acceptor(2, false), { ...acceptor(3, true), response: 'down' });
  const { members, remarks, verdict } = buildMembersView(look);
  expect(members.map(({ journal }) => journal?.health)).toEqual(['warn', 'bad', undefined]);
  expect(remarks.map(({ text }) => text.en)).toEqual([expect.stringMatching(/^Acceptor 1 has a nearly full journal/)]);
  expect(verdict).toMatchObject({ health: 'bad', title: look.overview.verdict.title });
  expect(standingOf(look)).toMatchObject({ out: [3], full: [2] });
  expect(standingOf(lookAt(acceptor(1, true), acceptor(2, true), acceptor(3, true, 'sizes:3,1')))).toBeUndefined();
});

test('states and problems are those of the overview, and a slow disk shows its sync time', () => {
  const look = lookAt(acceptor(1, true), acceptor(2, true, 'majority', 300_000), {
    ...acceptor(3, true),
    response: 'down',
  });
  const { members, problems } = buildMembersView(look);
  expect(members.map(({ state }) => state.health)).toEqual(['good', 'warn', 'bad']);
  expect(members.map(({ state }) => state.text)).toEqual(look.overview.members.map(({ word }) => word));
  expect(problems.shown.map(({ member }) => member?.id)).toEqual([3, 2]);
  expect(findMemberDetail(look, 'acceptor-2')).toMatchObject({ syncMs: 300, problems: [{ health: 'warn' }] });
});

test.each([
  ['a member that refuses the console is not called unreachable', true, 'acceptor 3 denies access'],
  ['one that fails otherwise is (control)', false, 'acceptor 3 does not answer'],
])('%s', (_, deniesCaller, title) => {
  const look = lookAt(acceptor(1, true), acceptor(2, true), { ...acceptor(3, true), response: 'why', deniesCaller });
  expect(buildMembersView(look).problems.shown.map((problem) => problem.title.en)).toEqual([title]);
});

test('a member has its problem on its own page, however many others come before it', () => {
  const down = [1, 2, 3, 4, 5, 6].map((id) => ({ ...learner(id, {}), response: 'down' }));
  const look = lookAt(...down, acceptor(1, true), acceptor(2, false), acceptor(3, true));
  expect(findMemberDetail(look, 'acceptor-2')?.problems).toHaveLength(1);
  expect(standingOf(look)).toMatchObject({ out: [], full: [2] });
  const { shown, total } = buildMembersView(look).problems;
  expect([shown.length, total]).toEqual([6, 7]);
});

function proposer(id: number, ...led: string[]): Member {
  const logs = led.map((log) => ({
    ...ProposerLog.decode(NOTHING),
    log,
    leading: Leading.LEADING_LEADS,
    watermark: 4,
  }));
  const status = { ...ProposerServiceStatusResponse.decode(NOTHING), led: led.length };
  return {
    place: { role: 'proposer', id, address: '', listening: true },
    id,
    response: { role: 'proposer', status, logs },
  };
}

test('acceptors that answer the console, and that no proposer reaches, are out', () => {
  const acceptors = [1, 2, 3].map((id) => acceptor(id, true));
  expect(standingOf(lookAt(...acceptors))?.out).toEqual([]);
  expect(standingOf(lookAt(...acceptors, proposer(1)))?.out).toEqual([1, 2, 3]);
});

test('the headline is that of the overview, also where the quorums are whole', () => {
  const { verdict, quorums } = buildMembersView(
    lookAt(...[1, 2, 3].map((id) => acceptor(id, true, 'majority', 300_000))),
  );
  expect([verdict.title.en, quorums?.verdict.health]).toEqual([
    'Clients can read and write, but there are 3 problems',
    'good',
  ]);
});

test('the history of the configuration is told in both languages', () => {
  const first = firstOf([1, 2, 3]);
  const present = nextOf(first, [1, 2, 4]);
  const view = { history: [first, present], present, standings: [], proposed: undefined };
  expect(buildMembersView({ ...lookAt(), view }).history[0]?.change).toEqual({
    en: 'add 4, remove 3',
    zh: '添加接受者 4，移除接受者 3',
  });
});

test('the preview of a change counts those out that answer, and that no proposer reaches', () => {
  const on = (...disks: string[]) => ({
    ...{ quorum: 'majority', by: '', change: '', atMs: 0 },
    members: disks.map((disk) => ({ acceptor: parseInt(disk), disk, address: `${disk}:1`, isPinned: false })),
  });
  const present = { ...on('1', '2', '3', '4', '5'), number: 1, id: 'first', previous: '' };
  const previewWith = (out: number[], ...disks: string[]) => {
    const plan = {
      present,
      successor: successorOf(present, on(...disks)),
      silentNow: [],
      silentThen: [],
      fullThen: [],
      noLearner: false,
      cutOff: out,
    };
    const { before, after, risks } = previewOf(plan, { verb: 'remove', id: 1 });
    return [before.survivesNow.health, after.survivesNow.health, ...risks.map(({ text }) => text.en)];
  };
  expect(previewWith([], '2', '3', '4', '5')).toEqual(['good', 'good', expect.stringContaining('fewer losses')]);
  expect(previewWith([2], '2', '3', '4', '5')).toEqual(['good', 'warn', expect.stringContaining('one more acceptor')]);
  expect(previewWith([2, 4], '2', '3', '4', '5')).toEqual(['warn', 'bad', expect.stringContaining('stop the cluster')]);
  expect(previewWith([2, 4], '1', '2b', '3', '4', '5')).toEqual(['warn', 'good']);
});

test('a learner does not lag in a log that has ended, and that a proposer still lists', () => {
  const lagWith = (applied: Record<string, number>): number | undefined =>
    buildMembersView(lookAt(learner(1, applied), proposer(1, 'a'))).members[0]?.lag?.slots;
  expect([lagWith({}), lagWith({ a: 1 })]).toEqual([0, 3]);
});

test('a spare under the id of a member has a page of its own', () => {
  const own = acceptor(1, true);
  const look = lookAt({ ...own, place: { ...own.place, address: 'new:1' }, standby: 'lost' }, own);
  expect([
    findMemberDetail(look, 'acceptor-1')?.standby,
    findMemberDetail(look, 'acceptor-1', 'new:1')?.standby,
  ]).toEqual([undefined, 'lost']);
});

test('a log that two proposers claim is counted once', () => {
  const logs = Array.from({ length: 9 }, (_, at) => `log-${at}`);
  expect(buildMembersView(lookAt(proposer(1, ...logs), proposer(2, 'log-0'))).leaders.total).toBe(9);
});

test('the preview of a move says that a log has no leader only if all proposers answer', () => {
  const wordsWith = (other: Member): string => {
    const { changes, risks } = moveOf(lookAt(proposer(1), other, learner(1, { a: 1 })), { log: 'a', to: 1 });
    return [...changes, ...risks.map(({ text }) => text)].map(({ en }) => en).join(' ');
  };
  expect(wordsWith(proposer(2))).toContain('The log has no leader.');
  const silent = wordsWith({ ...proposer(2), response: 'timed out' });
  expect(silent).not.toContain('The log has no leader.');
  expect(silent).toContain('Proposer 2 does not answer, and may be the leader.');
});

test('the command of a move does not let a name with a dash pass for an option', () => {
  const commands = ['a', '-x'].map((log) => moveOf(lookAt(proposer(1, log), proposer(2)), { log, to: 2 }).command);
  expect(commands).toEqual(['synodctl leader move a 2', 'synodctl leader move -- -x 2']);
});

test('the preview of a move is red while no learner answers', () => {
  const isRed = (one: Member): boolean =>
    moveOf(lookAt(proposer(1, 'a'), proposer(2), one), { log: 'a', to: 2 }).risks.some(
      ({ health, text }) => health === 'bad' && text.en.includes('no learner'),
    );
  expect([learner(1, { a: 4 }), { ...learner(1, {}), response: 'down' }].map(isRed)).toEqual([false, true]);
});

test('a certificate warns in its last 14 days', () => {
  expect([14, 13.9, 0].map((days) => expiryOf(days * 86_400_000, 0).health)).toEqual(['good', 'warn', 'bad']);
});

test('the name of a log cannot break out of the command that is shown', () => {
  expect(shellText("a'; rm $x")).toBe(String.raw`'a'\''; rm $x'`);
});

test.each(['orders', 'a b ', 'orders\0', '\uFEFFa', 'a\u{E0001}', '"a"', String.raw`"a\u0000"`, '7'])(
  'the log %j can be named as a command shows it',
  (name) => {
    const word = shellName(name).replaceAll(/^'|'$/g, '');
    expect([word, readName(word)]).toEqual([expect.stringMatching(/^[ -~]+$/), name]);
  },
);

test('the form in a table names a log with control characters, and other names with quotes stand for themselves', () => {
  const given = [showName('orders\0'), '"base64:x"', '" a"'];
  expect(given.map(readName)).toEqual(['orders\0', '"base64:x"', '" a"']);
});

test.each([
  [[3, 4, 5], 'No disk that has left is needed any more.'],
  [[4, 5, 6], 'only through a learner'],
])('after a change from acceptors 1, 2, 3 to %j, the console says: %s', (ids, advice) => {
  const first = firstOf([1, 2, 3]);
  const present = nextOf(first, ids);
  const standings = present.members.map(({ acceptor, disk }) => ({
    ...{ acceptor, disk, number: 2, isMember: true, speaks: true, isComplete: true },
    ...{ copied: 0, logs: 0, holdsPrevious: false, lacksSpace: false, trouble: '' },
  }));
  const view = { history: [first, present], present, standings, proposed: undefined };
  expect(buildMembersView({ ...lookAt(), view }).progress?.verdict.text.en).toContain(advice);
});

test.each([
  ['has finished', true, 'unknown', []],
  ['still copies', false, 'agreed', [expect.stringContaining('is under way')]],
])('after a change, the only acceptor that answers %s', (_, isComplete, stage, remarks) => {
  const first = firstOf([1, 2, 3]);
  const present = nextOf(first, [1, 2, 4]);
  const standings = present.members.slice(0, 1).map(({ acceptor, disk }) => ({
    ...{ acceptor, disk, number: 2, isMember: true, speaks: true, isComplete },
    ...{ copied: 0, logs: 0, holdsPrevious: false, lacksSpace: false, trouble: '' },
    ...{ memberList: 0, zone: '', unwanted: [] },
  }));
  const picture = buildMembersView({
    ...lookAt(),
    view: { history: [first, present], present, standings, proposed: undefined },
  });
  expect([picture.progress?.stage, picture.remarks.map(({ text }) => text.en)]).toEqual([stage, remarks]);
});

test('a learner does not lag in a store of another group', () => {
  const log = 'synod.machine.store.2';
  const other = learner(2, {});
  const { response } = other;
  if (typeof response !== 'string' && response.role === 'learner') response.status.group = 'blue';
  const { members } = buildMembersView(lookAt(learner(1, { [log]: 9 }), other, learner(3, {})));
  expect(members.map(({ lag }) => lag?.slots)).toEqual([0, 0, 9]);
});
