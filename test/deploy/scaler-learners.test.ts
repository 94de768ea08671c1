/** Goal: the scaler removes the learners of a StatefulSet that was scaled down, and no others. */
import { expect, test } from '@jest/globals';
import { SurplusLearners } from '../../services/scaler/learners.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import { silentLog } from '../support/silent-log.ts';

const member = (role: 'proposer' | 'learner', id: number, isPinned = false) => ({
  ...{ role, id, isPinned },
  ...{ address: '', zone: '' },
});
/** An operator has added learner 9. */
const LIST = applyChange(NO_MEMBERS, {
  add: [...[1, 2, 3, 4, 5].map((id) => member('learner', id)), member('learner', 9, true), member('proposer', 7)],
});

function scaledTo(replicas: number, answer = (): Promise<void> => Promise.resolve(), groups: number[][] = []) {
  const asked: string[] = [];
  const learners = new SurplusLearners({
    readSets: () => Promise.resolve([[1, 2, 3, 4, 5].slice(0, replicas), ...groups].map((ids) => ({ ids }))),
    remove: (surplus) => {
      asked.push(surplus.map(({ role, id }) => `${role} ${id}`).join());
      return answer();
    },
    log: silentLog,
  });
  return { asked, round: (list = LIST) => learners.round(list) };
}

test.each([
  [3, ['learner 4,learner 5']],
  [5, []],
  [0, []],
])('with %i replicas, it removes %j', async (replicas, removed) => {
  const { asked, round } = scaledTo(replicas);
  await round();
  expect(asked).toEqual(removed);
});

const WITH_BLUE = applyChange(LIST, {
  add: [101, 102, 103, 104].map((id) => ({ ...member('learner', id), group: 'blue' })),
});

test.each([
  ['is left alone', [[101, 102, 103, 104]], []],
  ['is scaled down', [[101, 102, 103]], ['learner 104']],
  ['is stopped', [[]], []],
  ['is taken out of the chart', [], ['learner 101,learner 102,learner 103,learner 104']],
])('when a further group %s, with the pods %j, it removes %j', async (_, groups, removed) => {
  const { asked, round } = scaledTo(5, undefined, groups);
  await round(WITH_BLUE);
  expect(asked).toEqual(removed);
});

test('a refusal for one group does not keep it from asking for another', async () => {
  const { asked, round } = scaledTo(4, () => Promise.reject(new Error('refused')), [[101, 102, 103]]);
  await round(WITH_BLUE);
  expect(asked).toEqual(['learner 5', 'learner 104']);
});

test('it asks again after a refusal, and not while it waits for an answer', async () => {
  const { promise, reject } = Promise.withResolvers<undefined>();
  const { asked, round } = scaledTo(4, () => promise);
  const first = round();
  await round();
  reject(new Error('too few learners hold the log'));
  await first;
  expect(asked).toHaveLength(1);
  await round();
  expect(asked).toHaveLength(2);
});
