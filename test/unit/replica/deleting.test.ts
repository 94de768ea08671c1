/** Goal: the deletion of a store that cannot be read names a revision that the store has not reached. Method: a learner whose log of it is stopped. */
import { expect, test } from '@jest/globals';
import { settle } from '../../../services/learner/serve/machines.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { firstRevisionAfter } from '#shared/kv/first-revision.ts';

test('also if states were installed just before, which put it ahead of the clock', async () => {
  const node = { barrier: { linearizable: () => Promise.resolve() }, followed: { stopOf: () => ({}) } };
  const list = { stores: [{ name: 'orders', number: 2, port: 10, from: 1 }], last: 2 };
  const reached = firstRevisionAfter(firstRevisionAfter(1, Date.now()), Date.now());
  const command = encodeJson({ delete: 'orders' });
  const settled = await settle(node as unknown as LearnerNode, () => Promise.resolve(list), command, 1_000, Date.now);
  expect((decodeJson(settled) as { revision: number }).revision).toBeGreaterThan(reached);
});
