/** R12 for request ids and ordered sessions, in the session table and in the ages that a proposer keeps. */
import { describe, expect, test } from '@jest/globals';
import * as fc from 'fast-check';
import { RequestAges } from '../../../services/proposer/request-ages.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { decodeEntry, encodeEntry } from '#shared/machine/entry.ts';
import { sessionOpening } from '#shared/machine/machines.ts';
import { requestTag, Requests } from '#shared/machine/requests.ts';
import { Sessions } from '#shared/machine/sessions.ts';

const LIMITS = { window: 8, sessionsMax: 10, requestsMax: 3 };
const [A, B] = ['a'.repeat(32), 'b'.repeat(32)];
const tagOf = (id: string, value = 'tea') => requestTag(id, Buffer.from(value));

/** A table in which client A has session 0, and B session 1. Entries pass through their bytes. */
function opened(isOrdered = false) {
  const table = new Sessions(LIMITS);
  const apply = (entry) => table.apply(table.next, decodeEntry(encodeEntry(entry)));
  for (const client of [A, B]) apply(sessionOpening(client, isOrdered));
  const send = (client: string, sequence: number, more = {}) =>
    apply({
      kind: 'command',
      client,
      session: client === A ? 0 : 1,
      sequence,
      acknowledged: 0,
      payload: Buffer.from('tea'),
      ...more,
    });
  return { table, send };
}
const request = (id: string, forgetBelow = 0, value = 'tea') => ({ request: { tag: tagOf(id, value), forgetBelow } });

describe('request ids', () => {
  test('one takes effect once, in whichever session it comes, and never with another value', () => {
    const { send } = opened();
    expect(send(A, 1, request('x'))).toEqual({ kind: 'applied' });
    expect(send(B, 1, request('x'))).toEqual({ kind: 'duplicate', slot: 2 });
    expect(send(B, 2, request('x', 0, 'coffee'))).toEqual({ kind: 'refused', reason: 'request-id-reused' });
    expect(send(B, 3, request('y'))).toEqual({ kind: 'applied' });
  });

  test('a full table refuses new ids and still knows the old ones, until an entry lets some expire', () => {
    const { table, send } = opened();
    ['x', 'y', 'z'].forEach((id, at) => send(A, at + 1, request(id)));
    expect(send(A, 4, request('new', 2))).toEqual({ kind: 'refused', reason: 'too-many-request-ids' });
    expect(send(B, 1, request('x', 3))).toEqual({ kind: 'duplicate', slot: 2 });
    expect(send(A, 4, request('new', 3))).toEqual({ kind: 'applied' });
    expect(['x', 'y'].map((id) => table.requests.find(tagOf(id))?.slot)).toEqual([undefined, 3]);
  });

  test('an export holds them as they were at its first step, and the fingerprint covers them', () => {
    const [{ table, send }, other] = [opened(), opened()];
    send(A, 1, request('x'));
    other.send(A, 1, request('y'));
    const [fingerprint, steps] = [table.fingerprint(), table.export()];
    expect(other.table.fingerprint()).not.toEqual(fingerprint);
    steps.next();
    send(A, 2, request('later', 3));
    const copy = Sessions.import(atOnce(steps), LIMITS);
    expect(copy.requests.find(tagOf('x'))).toEqual({ slot: 2, isSameValue: true });
    expect(copy.fingerprint()).toEqual(fingerprint);
  });

  test('the table agrees with a map while it grows and shrinks, and gives its memory back', () => {
    const step = fc.record({ added: fc.nat(300), kept: fc.nat(400) });
    const property = fc.property(fc.array(step, { maxLength: 12 }), (steps) => {
      const requests = new Requests();
      let [slot, first] = [0, 0];
      for (const { added, kept } of steps) {
        requests.forget((first = Math.max(first, slot - kept)));
        for (const end = slot + added; slot < end; slot++) requests.add(tagOf(`id ${slot}`), slot);
        if (added > 0) expect(requests.bytes).toBeLessThanOrEqual(160 * (requests.size + 2));
      }
      const slots = Array.from({ length: slot + 1 }, (_, at) => at);
      const found = slots.map((at) => requests.find(tagOf(`id ${at}`))?.slot);
      expect(found).toEqual(slots.map((at) => (at >= first && at < slot ? at : undefined)));
    });
    return fc.assert(property, { seed: 95, numRuns: 20 });
  });

  test.each(['', 'x'.repeat(257), '\ud800'])('an id that is empty, too long or no text is refused', (id) => {
    expect(() => tagOf(id)).toThrow('text of 1 to 256 bytes');
  });
});

describe('an ordered session', () => {
  const EARLY = { kind: 'refused', reason: 'out-of-order' };

  test('takes a number only after the earlier ones, or once they are given up', () => {
    const { send } = opened(true);
    expect([2, 1, 3, 2, 3].map((sequence) => send(A, sequence).kind)).toEqual([
      'refused',
      'applied',
      'refused',
      'applied',
      'applied',
    ]);
    expect(send(A, 5, { acknowledged: 3 })).toEqual(EARLY);
    expect(send(A, 5, { acknowledged: 4 })).toEqual({ kind: 'applied' });
    expect(send(A, 4)).toEqual({ kind: 'refused', reason: 'below-window' });
    expect(opened().send(A, 2)).toEqual({ kind: 'applied' });
  });

  test('stays ordered in an export and in its row', () => {
    const { table, send } = opened(true);
    send(A, 1);
    const fromRows = atOnce(
      Sessions.fromRowsInSteps(
        table.next,
        -1,
        [A, B].map((each) => table.exportSession(each)!),
        LIMITS,
      ),
    );
    for (const copy of [Sessions.import(atOnce(table.export()), LIMITS), fromRows]) {
      expect([copy.lookup(A, 0, 3), copy.lookup(A, 0, 2)]).toEqual([EARLY, { kind: 'new' }]);
      expect(copy.fingerprint()).toEqual(table.fingerprint());
    }
  });
});

test('a proposer lets ids expire only after their lifetime, also if it has seen nothing but refusals', () => {
  let now = 0;
  const ages = new RequestAges({ now: () => now }, 3_000);
  ages.note('log', { kind: 'chosen', slot: 7 } as never);
  now = 1_000;
  ages.note('log', { kind: 'refused', chosenBelow: 20 } as never);
  expect([2_999, 3_000, 3_999, 4_000, 9_000].map((at) => ((now = at), ages.expiredBelow('log')))).toEqual([
    0, 8, 8, 20, 20,
  ]);
  expect(ages.expiredBelow('other')).toBe(0);
});
