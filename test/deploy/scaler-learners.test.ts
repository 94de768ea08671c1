/** Goal: the scaler removes the learners of a StatefulSet that was scaled down, and no others. */
import { expect, test } from '@jest/globals';
import { SurplusLearners } from '../../services/scaler/learners.ts';
import { applyChange, NO_MEMBERS } from '../../shared/membership/member-list.ts';
import { silentLog } from '../support/silent-log.ts';

const member = (role: 'proposer' | 'learner', id: number, isPinned = false) => ({
  ...{ role, id, isPinned },
  ...{ address: '', zone: '' },
});
/** An operator has added learner 9. */
const LIST = applyChange(NO_MEMBERS, {
  add: [...[1, 2, 3, 4, 5].map((id) => member('learner', id)), member('learner', 9, true), member('proposer', 7)],
});

function scaledTo(replicas: number, answer = (): Promise<void> => Promise.resolve()) {
  const asked: string[] = [];
  const learners = new SurplusLearners({
    readReplicas: () => Promise.resolve(replicas),
    remove: (surplus) => {
      asked.push(surplus.map(({ role, id }) => `${role} ${id}`).join());
      return answer();
    },
    log: silentLog,
  });
  return { asked, round: () => learners.round(LIST) };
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
