/** Goal: the view "members" judges quorums, losses and lag rightly. Method: cases that were worked out by hand. */
import { expect, test } from '@jest/globals';
import { expiryOf } from '../../../services/console/server/members/certificates.ts';
import { quoted } from '../../../services/console/server/members/change.ts';
import { standingOf } from '../../../services/console/server/members/picture.ts';
import { lossesNow, quorumsOf } from '../../../services/console/server/members/quorums.ts';
import type { Standing } from '../../../services/console/server/members/quorums.ts';
import { rowOf } from '../../../services/console/server/members/rows.ts';
import { quorumSystem } from '../../../shared/paxos/quorum/setting.ts';
import type { Member } from '../../../shared/view/member.ts';
import { JournalStatus } from '../../../shared/wire/gen/synod/v1/acceptor.ts';
import { AcceptorServiceStatusResponse } from '../../../shared/wire/gen/synod/v1/acceptor_service.ts';
import { Process } from '../../../shared/wire/gen/synod/v1/common.ts';
import { LearnerLog } from '../../../shared/wire/gen/synod/v1/learner.ts';
import { LearnerServiceStatusResponse } from '../../../shared/wire/gen/synod/v1/learner_service.ts';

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

test('a long list is cut and counted, and keeps the one quorum that is available', () => {
  const [phase2] = quorumsOf(standing('majority', 7, [1, 2, 3])).phases;
  expect([phase2?.quorums.length, phase2?.more, phase2?.verdict.text.en]).toEqual([12, 23, '1 of 35 available']);
  expect(phase2?.quorums.at(-1)).toEqual({ ids: [4, 5, 6, 7], lacks: [] });
});

function learner(id: number, applied: Record<string, number>): Member {
  const logs = Object.entries(applied).map(([log, slots]) => ({ ...LearnerLog.decode(NOTHING), log, applied: slots }));
  const place = { role: 'learner', id, address: '', listening: true } as const;
  return { place, id, said: { role: 'learner', status: LearnerServiceStatusResponse.decode(NOTHING), logs } };
}

test('a learner lags by its worst log, also by one that it has never heard of', () => {
  const all = [learner(1, { a: 50, b: 2_000 }), learner(2, { a: 10, b: 1_999 }), learner(3, { a: 50 })];
  const rows = all.map((each) => rowOf(each, all)).map(({ lag, state }) => [lag?.slots, lag?.log, state.text.en]);
  expect(rows).toEqual([
    [0, '', 'ready'],
    [40, 'a', 'ready'],
    [2_000, 'b', 'lags'],
  ]);
});

function acceptor(id: number, hasRoom: boolean, quorumSetting = 'majority'): Member {
  const status = {
    ...AcceptorServiceStatusResponse.decode(NOTHING),
    speaks: true,
    process: { ...Process.decode(NOTHING), quorumSetting },
    journal: { ...JournalStatus.decode(NOTHING), bytes: 9, bytesMax: 10, hasRoom },
  };
  return {
    place: { role: 'acceptor', id, address: '', listening: true },
    id,
    said: { role: 'acceptor', status, logs: [] },
  };
}

test('a full journal shows in its row and in the quorums, and members that differ in their quorums give none', () => {
  const all = [acceptor(1, true), acceptor(2, false), { ...acceptor(3, true), said: 'down' }];
  expect(all.map((each) => rowOf(each, all).state.text.en)).toEqual(['nearly full', 'journal full', 'down']);
  expect(standingOf(all)).toMatchObject({ out: [3], full: [2] });
  expect(standingOf([acceptor(1, true), acceptor(2, true), acceptor(3, true, 'sizes:3,1')])).toBeUndefined();
});

test('a certificate warns in its last 14 days', () => {
  expect([14, 13.9, 0].map((days) => expiryOf(days * 86_400_000, 0).health)).toEqual(['good', 'warn', 'bad']);
});

test('the name of a log cannot break out of the command that is shown', () => {
  expect(quoted("a'; rm $x")).toBe(String.raw`'a'\''; rm $x'`);
});
