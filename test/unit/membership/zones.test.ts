// Goal: trimmed values survive each zone that the acceptors survive (R10), and the risk of losing a zone is named rightly.
import { expect, test } from '@jest/globals';
import { storeLog } from '#shared/kv/log.ts';
import { applyChange, MEMBER_ROLES, NO_MEMBERS } from '#shared/membership/member-list.ts';
import { findZoneRisk, listZones, makeHolderRule } from '#shared/membership/zones.ts';
import { countMissing, findHeldSlot, ruleOfLog } from '#shared/paxos/acceptor/holders.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';

/** The layout has a word each for acceptors, proposers and learners. Each letter is the zone of one member, and `-` stands for none. */
function clusterOf(layout: string) {
  const zones = layout.split(' ').map((word) => word.split(''));
  const add = MEMBER_ROLES.flatMap((role, at) =>
    zones[at]!.map((zone, n) => ({ role, id: n + 1, address: '', zone: zone.replace('-', ''), isPinned: false })),
  );
  const [acceptor = [], proposer = [], learner = []] = zones.map((each) => each.map((_, n) => n + 1));
  return {
    list: applyChange(NO_MEMBERS, { add }),
    voters: { ids: acceptor, quorum: quorumSystem('majority', acceptor) },
    working: { acceptor, proposer, learner, holders: [learner] },
  };
}

test.each([
  ['three zones', 'abc abc abc', '12 13 23'],
  ['three zones, two learners in one', 'abc abc aab', '13 23'],
  ['two zones and a witness', 'abw ab aabb', '13 23 14 24'],
  ['five acceptors, three learners in one zone', 'aabbc ab aaab', '124 134 234'],
  ['all learners in one zone', 'abc abc aaa', '12 13 23'],
  ['two learners in a zone that the acceptors do not survive', 'aab ab aab', '12 13 23'],
  ['no zones', '--- -- ---', '12 13 23'],
  ['a learner without a zone', 'abc ab aa-', '13 23'],
])('the smallest sets of learners that let acceptors trim, with %s', (_, layout, expected) => {
  const { list, voters, working } = clusterOf(layout);
  const rule = makeHolderRule(list, voters, 1);
  // Learner 9 is not listed, and must never help.
  const sets = [...working.learner, 9].reduce<number[][]>(
    (all, id) => [...all, ...all.map((set) => [...set, id])],
    [[]],
  );
  const enough = sets.filter(
    (set) =>
      findHeldSlot(
        rule,
        set.map((learner) => ({ learner, slot: 7 })),
      ) === 7,
  );
  expect(sets.filter((set) => countMissing(rule, set) === 0)).toEqual(enough);
  const smallest = enough.filter(
    (set) => !enough.some((other) => other !== set && other.every((id) => set.includes(id))),
  );
  expect(smallest.map((set) => set.join('')).join(' ')).toBe(expected);
});

test('the floor follows the best learner outside a zone, however far those inside are ahead', () => {
  const { list, voters } = clusterOf('abw ab aabb');
  const holdings = [90, 80, 5, 7].map((slot, at) => ({ learner: at + 1, slot }));
  expect(findHeldSlot(makeHolderRule(list, voters, 1), holdings)).toBe(7);
});

test.each([
  ['three zones', 'abc abc abc', {}, {}],
  ['two zones and a witness', 'abw ab ab', {}, {}],
  ['two zones', 'aab ab ab', {}, { a: 'quorum' }],
  ['all proposers in one zone', 'abc bb abc', {}, { b: 'proposer' }],
  ['all learners in one zone', 'abc abc aaa', {}, { a: 'learner' }],
  ['the witness down', 'abw ab ab', { acceptor: [1, 2] }, { a: 'quorum', b: 'quorum' }],
  [
    'a log that only one zone holds',
    'abw ab aab',
    {
      holders: [
        [1, 2, 3],
        [1, 2],
      ],
    },
    { a: 'data' },
  ],
  ['no zones', '--- - -', {}, {}],
])('the zones at risk, with %s', (_, layout, now, expected) => {
  const { list, voters, working } = clusterOf(layout);
  const risks = listZones(list).map((zone) => [zone, findZoneRisk(zone, list, voters, { ...working, ...now })]);
  expect(Object.fromEntries(risks)).toEqual(expected);
});

test('only the learners of its group hold a store, in their own zones, and until its move is finished', () => {
  const { list, voters } = clusterOf('abc abc aabab');
  const add = list.members
    .filter(({ role, id }) => role === 'learner' && id > 3)
    .map((each) => ({ ...each, group: 'large' }));
  const place = [['large'], ['default', 'large']].map((groups, at) => ({ log: storeLog(at + 2), groups }));
  const rule = makeHolderRule(applyChange(list, { add, place }), voters, 1);
  const logsHeldBy = (...learners: number[]): string[] =>
    ['plain', storeLog(1), storeLog(2), storeLog(3)].filter(
      (log) => countMissing(ruleOfLog(rule, log), learners) === 0,
    );
  expect(logsHeldBy(1, 3)).toEqual(['plain', storeLog(1), storeLog(3)]);
  expect(logsHeldBy(4, 5)).toEqual(['plain', storeLog(2)]);
  expect(logsHeldBy(1, 2, 5)).toEqual(['plain']);
});
