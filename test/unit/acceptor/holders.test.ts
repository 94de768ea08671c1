// Goal: the number of learners that must hold a slot follows from the quorum system and the learners on record (R10).
import { expect, test } from '@jest/globals';
import { ListedMembers } from '../../../services/acceptor/members/listed.ts';
import { NO_MEMBERS } from '#shared/membership/member-list.ts';
import { recommendedLearners, toleratedLosses } from '#shared/paxos/quorum/losses.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';

const upTo = (count: number): number[] => Array.from({ length: count }, (_, at) => at + 1);
const list = (isFixed: boolean, ids: number[]) => ({
  isFixed,
  isAsked: true,
  isSettled: true,
  members: new Map(ids.map((id) => [id, 'host:1'])),
});

test.each([
  [3, 'majority', 1, 3],
  [4, 'majority', 1, 3],
  [5, 'majority', 2, 4],
  [7, 'majority', 3, 5],
  [5, 'sizes:4,2', 1, 3],
  [3, 'sizes:3,1', 0, 3],
])('%i acceptors with %s survive %i losses, and should have %i learners', (acceptors, setting, losses, learners) => {
  const quorum = quorumSystem(setting, upTo(acceptors));
  expect([toleratedLosses(quorum), recommendedLearners(quorum)]).toEqual([losses, learners]);
});

test.each([
  ['one more than the losses', list(true, upTo(4)), undefined, 2, [], 3],
  ['at least two', list(true, upTo(3)), undefined, 0, [], 2],
  ['all learners, if there are too few', list(true, upTo(2)), undefined, 2, [], 2],
  ['the only learner of a fixed list', list(true, [1]), undefined, 1, [1, 2], 1],
  ['two, while DNS has named only one', list(false, [1]), undefined, 1, [1], 2],
  ['one, if the operator says that DNS names no more', list(false, [1]), 1, 1, [1], 1],
  ['also the learners that DNS has dropped', list(false, [1, 2]), undefined, 2, [3], 3],
  ['not fewer because of trim.holders', list(true, upTo(4)), 1, 2, [], 3],
  ['more because of trim.holders', list(true, upTo(4)), 4, 1, [], 4],
])('before a list is chosen, holders are %s', (_, learner, holdersMin, losses, recorded, holders) => {
  const ids = upTo(losses === 2 ? 5 : 3);
  const quorum = quorumSystem(losses === 0 ? 'sizes:3,1' : 'majority', ids);
  const members = new ListedMembers(NO_MEMBERS, { learner, holdersMin }, () => recorded);
  expect(members.holderRule({ ids, quorum }).count).toBe(holders);
});
