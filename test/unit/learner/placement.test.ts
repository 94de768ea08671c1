/** Goal: a learner drops a store of another group only when that whole group holds it (R19). Method: lists and reports by hand. */
import { expect, test } from '@jest/globals';
import { Agreement } from '../../../services/learner/compare/agreement.ts';
import { Placement } from '../../../services/learner/placement.ts';
import { storeLog } from '#shared/kv/log.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { silentLog } from '../../support/silent-log.ts';

const STORE = storeLog(2);
const APPLIED = 100;

/** Learner 1 of the default group, which has applied the store. Learners 3 and 4 are in the group `large`, and 5 is alone in its own. */
function learner() {
  let list: ClusterMembers | undefined;
  const [dropped, asked] = [[] as string[], new Set<string>()];
  const agreement = new Agreement(4);
  const node = {
    ...{ id: 1, agreement, machine: { unsettled: () => [] }, comparison: { changed: (log: string) => asked.add(log) } },
    replica: {
      known: { members: () => list },
      logsWithRows: () => (dropped.length > 0 ? [] : [{ log: STORE }]),
      progress: () => ({ next: APPLIED }),
    },
    dropStore: (log: string) => dropped.push(log),
  };
  const placement = new Placement(node as never, 'default', silentLog);
  const add = [1, 2, 3, 4, 5].map(
    (id) =>
      ({
        role: 'learner',
        id,
        address: '',
        zone: '',
        isPinned: false,
        ...(id > 2 && { group: id === 5 ? 'single' : 'large' }),
      }) as const,
  );
  const place = (number: number, ...groups: string[]): void => {
    list = { ...applyChange(NO_MEMBERS, { add, place: [{ log: STORE, groups }] }), number };
    placement.onMembers();
    placement.tick();
  };
  const report = (from: number, held: number, placedBy: number): void => {
    placement.onReport(from, { log: STORE, watermark: held, held, first: 0, source: 0, placedBy });
    placement.tick();
  };
  return { placement, agreement, place, report, dropped, asked };
}

test('a store stays until every learner of its new group has all that is applied here', () => {
  const { placement, place, report, dropped, asked } = learner();
  place(2, 'default', 'large');
  expect([placement.follows(STORE), placement.owns(STORE), asked.size]).toEqual([true, true, 0]);
  place(3, 'large');
  expect([placement.follows(STORE), placement.follows('plain'), [...asked]]).toEqual([false, true, [STORE]]);
  expect(() => placement.requireFollowed(STORE)).toThrow('held by the learners of group large');
  report(2, APPLIED, 3);
  report(3, APPLIED, 3);
  report(4, APPLIED - 1, 3);
  expect(dropped).toEqual([]);
  report(4, APPLIED, 3);
  expect(dropped).toEqual([STORE]);
});

test('a report counts only under the list that this learner has, because its sender may be dropping the store itself', () => {
  const { place, report, dropped } = learner();
  place(3, 'large');
  report(3, APPLIED, 3);
  for (const list of [0, 2, 5]) report(4, APPLIED, list);
  place(7, 'large');
  report(4, APPLIED, 7);
  expect(dropped).toEqual([]);
  report(3, APPLIED, 7);
  expect(dropped).toEqual([STORE]);
});

test.each(['gone', 'single'])('a store stays while its group has fewer than two learners: %s', (group) => {
  const { place, report, dropped } = learner();
  place(3, group);
  for (const id of [2, 3, 4, 5]) report(id, APPLIED, 3);
  expect(dropped).toEqual([]);
});

test('a learner vouches only for a store whose move is finished, and compares it within its group', () => {
  const { placement, agreement, place } = learner();
  place(4, 'large', 'default');
  expect([placement.follows(STORE), placement.placedBy(STORE)]).toEqual([true, 0]);
  place(5, 'default');
  expect(placement.placedBy(STORE)).toBe(5);
  expect([
    agreement.groupSize,
    placement.isPeer(2, STORE),
    placement.isPeer(3, STORE),
    placement.isPeer(3, 'plain'),
  ]).toEqual([2, true, false, true]);
});
