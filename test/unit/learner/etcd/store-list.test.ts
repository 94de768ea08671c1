/** Goal: a deleted store whose log has not ended yet answers nothing. Method: a learner that applies the list of stores only at a barrier. */
import { expect, jest, test } from '@jest/globals';
import { listedStores, unlessDeleted } from '../../../../services/learner/etcd/store-list.ts';
import type { ReplicatedLog } from '../../../../services/learner/replicated-log.ts';
import { SynodError } from '#shared/base/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';

class Learner {
  chosen = { next: 1, stores: [{ number: 2 }] };
  /** Of the list of stores. */
  failure: SynodError | undefined;
  isStopped = false;
  #applied = this.chosen;

  readonly followed = { stopOf: () => (this.isStopped ? {} : undefined) };
  readonly replica = {
    progress: () => this.#applied,
    ask: () => {
      if (this.isStopped) throw new SynodError('FAILED_PRECONDITION', 'stopped');
      return encodeJson(this.#applied);
    },
  };
  readonly logs = {
    of: (log: string): ReplicatedLog => ({
      execute: () => Promise.resolve({ slot: 7, result: new Uint8Array(0) }),
      barrier: async () => {
        await new Promise(setImmediate);
        if (log !== STORES_LOG) return;
        if (this.failure !== undefined) throw this.failure;
        this.#applied = this.chosen;
      },
    }),
  };

  write(store: number): Promise<unknown> {
    return unlessDeleted(this as never, storeLog(store)).execute(new Uint8Array(0), { timeoutMs: 1_000 });
  }

  read(store: number): Promise<void> {
    return unlessDeleted(this as never, storeLog(store)).barrier(1_000);
  }
}

test.each([
  ['write', 'unknown'],
  ['read', 'none'],
] as const)('a learner that is behind answers no %s of a store that another one has replaced', async (ask, outcome) => {
  const learner = new Learner();
  await learner[ask](2);
  learner.chosen = { next: 3, stores: [{ number: 3 }] };
  await expect(learner[ask](2)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome });
  await learner[ask](3);
});

test.each(['RESOURCE_EXHAUSTED', 'DEADLINE_EXCEEDED', 'UNAVAILABLE'] as const)(
  'a learner whose read of the list fails with %s answers nothing',
  async (code) => {
    const learner = new Learner();
    learner.failure = new SynodError(code, 'no list');
    await expect(learner.read(2)).rejects.toMatchObject({ code, outcome: 'none' });
    await expect(learner.write(2)).rejects.toMatchObject({ code: 'UNAVAILABLE', outcome: 'unknown' });
  },
);

test('stores go on while the log that lists them is stopped', async () => {
  const learner = new Learner();
  [learner.isStopped, learner.failure] = [true, new SynodError('FAILED_PRECONDITION', 'stopped')];
  expect(await learner.write(2)).toMatchObject({ slot: 7 });
});

test('all stores of a learner read the list once for each change', () => {
  let next = 1;
  const ask = jest.fn(() => encodeJson({ stores: [{ number: next }] }));
  const store = { progress: () => ({ next }), ask };
  for (next of [1, 1, 1, 2, 2]) expect([...listedStores(store as never).keys()]).toEqual([storeLog(next)]);
  expect(ask).toHaveBeenCalledTimes(2);
});
