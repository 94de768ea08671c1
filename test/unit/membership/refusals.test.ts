/** Goal: programs can tell by a code alone why an acceptor is a standby. */
import { expect, test } from '@jest/globals';
import { firstConfiguration, successorOf } from '#shared/membership/configuration.ts';
import { codeInCheck, explain, forCaller, standbyKind, standbyRefusal, withCode } from '#shared/membership/refusals.ts';

const first = firstConfiguration('0'.repeat(16), 'majority', new Map(), new Map([1, 2, 3].map((id) => [id, `d${id}`])));
const members = first.members.map((member) => (member.acceptor === 3 ? { ...member, disk: 'next' } : member));
const history = [first, successorOf(first, { ...first, members })];

test.each([
  [3, 'new', 'lost-disk', 'lost'],
  [3, 'd3', 'replaced-disk', 'lost'],
  [4, 'new', 'no-member', 'unlisted'],
])('acceptor %i on disk %s is a standby with the code %s', (acceptor, disk, code, kind) => {
  const refusal = standbyRefusal({ acceptor, disk }, history);
  expect([refusal.kind, standbyKind(refusal.kind)]).toEqual([code, kind]);
  expect(codeInCheck(withCode(explain({ acceptor, disk }, refusal), refusal.kind))).toBe(code);
});

test('empty disks make no standby: they may be those of a new cluster', () => {
  expect(['empty-disk', 'all-disks-empty', undefined].map(standbyKind)).toEqual([undefined, undefined, undefined]);
});

test('a caller hears the cause, and only the operator the advice', () => {
  const own = { acceptor: 3, disk: 'new' };
  const texts = [forCaller, explain].map((words) => words(own, standbyRefusal(own, history)));
  expect(texts.map((text) => text.includes('synodctl acceptor replace 3'))).toEqual([false, true]);
});
