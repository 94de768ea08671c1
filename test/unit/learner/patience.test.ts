/** Goal: a read waits for as long as its caller allows, but not long after the caller has left. Method: reads that use up their time at once. */
import { expect, test } from '@jest/globals';
import { whileCallerWaits } from '../../../services/learner/grpc/patience.ts';
import { SynodError } from '../../../shared/base/errors.ts';

test.each([
  ['goes on to its deadline', { isCancelled: false, takesTime: true }, [30_000, 30_000, 10_000]],
  ['ends after one attempt if its caller has left', { isCancelled: true, takesTime: true }, [30_000]],
  ['is not repeated if it was refused at once', { isCancelled: false, takesTime: false }, [30_000]],
])('a read without a quorum %s', async (_, { isCancelled, takesTime }, expected) => {
  const call = { timeoutMs: 70_000, isCancelled };
  const attempts: number[] = [];
  const read = whileCallerWaits(call, (ms) => {
    attempts.push(ms);
    if (takesTime) call.timeoutMs -= ms;
    return Promise.reject(new SynodError('UNAVAILABLE', 'no quorum'));
  });
  await expect(read).rejects.toThrow('no quorum');
  expect(attempts).toEqual(expected);
});
