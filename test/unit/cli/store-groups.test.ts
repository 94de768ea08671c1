/** Goal: `store move` refuses a group in which a store would survive fewer losses. */
import { expect, test } from '@jest/globals';
import { requireAsSafe } from '../../../services/cli/store/groups.ts';
import { applyChange, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ListedMember } from '#shared/membership/member-list.ts';
import type { Seen } from '#shared/ops/configuration/acceptors.ts';

/** Three acceptors in the zones a, b and c. Each letter is the zone of a learner. */
function move(from: string, to: string): () => void {
  const members = (role: ListedMember['role'], zones: string, first: number, group?: string): ListedMember[] =>
    [...zones].map((zone, at) => ({ role, id: first + at, address: '', zone, isPinned: false, group }));
  const add = [...members('acceptor', 'abc', 1), ...members('learner', from, 1), ...members('learner', to, 11, 'new')];
  const present = { quorum: 'majority', members: [1, 2, 3].map((acceptor) => ({ acceptor })) };
  return () =>
    requireAsSafe({ members: applyChange(NO_MEMBERS, { add }), present } as unknown as Seen, 'default', 'new');
}

test('a move must not weaken a store', () => {
  expect(move('abc', 'a')).toThrow('has fewer than 2 learners');
  expect(move('abc', 'bbb')).toThrow('has no learner outside zone b');
  for (const [from, to] of [
    ['abc', 'ab'],
    ['a', 'a'],
    ['aa', 'aaa'],
    ['', 'a'],
  ] as const)
    expect(move(from, to)).not.toThrow();
});
