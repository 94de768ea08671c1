/** Goal: what is wrong with a history of a store is found, and nothing else. Method: histories that are made up, right ones and damaged ones. */
import { describe, expect, test } from '@jest/globals';
import type { StoreHistory, StoreOperation, CallResult } from '../../linear/store/history.ts';
import { judgeStore } from '../../linear/store/judge.ts';
import { Made } from './made.ts';
import { pairs } from '../../linear/store/pairs.ts';

const UNKNOWN: CallResult = { kind: 'failure', outcome: 'unknown' };
const COMPACTED: CallResult = { kind: 'refusal', reason: 'mvcc: required revision has been compacted' };
const NONE: CallResult = { kind: 'failure', outcome: 'none' };
const get = (key: string, end = '', serializable = false) => ({ do: 'get', key, end, serializable }) as const;
const put = (key: string, lease = 0) => ({ do: 'put', key, lease }) as const;

/** Some of everything, by a store that does it right. */
function made(): Made {
  const made = new Made();
  made.call(get('a', '\0'));
  made.call(put('a'));
  made.call(put('b'));
  made.call({ do: 'txn', if: 'a', version: 1, then: [put('a'), { do: 'delete', key: 'b', end: '' }], else: [] });
  made.call({ do: 'txn', if: 'a', version: 1, then: [put('a')], else: [get('a')] });
  made.call({
    do: 'swap',
    keys: [
      { key: 'a', revision: 4 },
      { key: 'c', revision: 0 },
    ],
  });
  made.call(put('d'), UNKNOWN);
  made.call({ do: 'delete', key: 'c', end: 'e' }, UNKNOWN);
  made.call({ do: 'delete', key: 'c', end: 'e' }, UNKNOWN);
  made.call(get('a', '\0'));
  made.call({ do: 'grant', lease: 7, ttl: 2 });
  made.call(put('LEASE/7', 7));
  made.call({ do: 'renew', lease: 7 });
  made.pass(2_100);
  made.end(7);
  made.call({ do: 'renew', lease: 7 });
  made.call({ do: 'grant', lease: 8, ttl: 2 });
  made.call(put('LEASE/8', 8));
  made.call({ do: 'revoke', lease: 8 });
  made.call({ do: 'get', key: 'a', end: '', back: 3 });
  made.call(get('a', '\0', true));
  made.watch('\0', '\0');
  made.watch('c', 'f', 2);
  return made;
}

/** The sentences about this history once it is damaged. */
function found(hurt: (history: StoreHistory) => void, history = made().history): string[] {
  hurt(history);
  return judgeStore(history);
}

/** Changes one operation, the last of its kind. */
function edit(
  { operations }: StoreHistory,
  kind: string,
  change: (operation: StoreOperation) => Partial<StoreOperation>,
): void {
  const at = operations.findLastIndex(({ request, told }) => request.$case === kind && told.kind === 'answer');
  const operation = operations[at] as StoreOperation;
  operations[at] = { ...operation, ...change(operation) };
}

const answered = ({ told }: StoreOperation): Extract<CallResult, { readonly kind: 'answer' }> =>
  told as Extract<CallResult, { readonly kind: 'answer' }>;

describe('the history of a store', () => {
  test('is right if the store did everything right, whatever became of calls without an answer', () => {
    expect(judgeStore(made().history)).toEqual([]);
  });

  const damages: readonly (readonly [string, (history: StoreHistory) => void, string])[] = [
    [
      'an acknowledged write that is lost',
      ({ changes }) => changes.set(2, []),
      'revision 2 changed nothing, and its call asked for 2 a=1 1 0',
    ],
    ['a revision that nobody heard of', ({ changes }) => changes.delete(3), 'what changed in revision 3'],
    [
      'a change that nobody asked for',
      (history) => {
        edit(history, 'put', () => ({ told: NONE, request: { $case: 'leaseRevoke', value: { ID: 0n } } }));
      },
      'LEASE/8=15 1 8, which nobody asked for',
    ],
    [
      'a call that took effect although its client was told that it had none',
      (history) => {
        edit(history, 'put', () => ({ told: NONE }));
      },
      'was told that it had no effect',
    ],
    [
      'a call that took effect twice',
      (history) => {
        const last = history.changes.get(6) ?? [];
        history.changes.set(13, last);
        history.watches.push({
          name: 'late',
          ...{ key: 'x', end: '' },
          heard: [{ learner: 1, atMs: 9_000, from: 13, heard: { kind: 'progress', revision: 13 } }],
        });
      },
      'one call took effect in revisions 6 and 13',
    ],
    [
      'a read of what was before an acknowledged write',
      (history) => {
        const [first] = history.operations;
        edit(history, 'range', () => ({ ...first, calledMs: 9_000, returnedMs: 9_001 }));
      },
      'was known before it began',
    ],
    [
      'a learner that goes back in time',
      (history) => {
        const { told } = history.operations[0] as StoreOperation;
        edit(history, 'range', () => ({ told }));
      },
      'was known there before it began',
    ],
    [
      'a read with another value',
      (history) => {
        edit(history, 'range', (operation) => {
          const { revision } = answered(operation);
          const { response } = answered(history.operations[0] as StoreOperation);
          return { told: { kind: 'answer', revision, response } };
        });
      },
      'learner 1 answers a range as of revision',
    ],
    [
      'a transaction that took the other way',
      (history) => {
        const [, , , , txn] = history.operations;
        const { response } = answered(txn as StoreOperation);
        if (response?.$case === 'txn') response.value.succeeded = true;
      },
      'learner 1 answers a txn as of revision 4',
    ],
    [
      'two calls with one revision',
      (history) => {
        edit(history, 'put', (operation) => ({ told: { ...answered(operation), revision: 2 } }));
      },
      'two calls were told that they made revision 2',
    ],
    [
      'a lease that ends early',
      ({ operations }) => {
        const renewal = operations.find(({ request }) => request.$case === 'leaseKeepAlive') as StoreOperation;
        const at = operations.indexOf(renewal);
        operations[at] = { ...renewal, calledMs: renewal.calledMs + 500, returnedMs: renewal.returnedMs + 500 };
      },
      'too early',
    ],
    [
      'a lease that lives again',
      (history) => {
        const [first] = history.operations.filter(({ request }) => request.$case === 'leaseKeepAlive');
        history.operations.push({ ...(first as StoreOperation), calledMs: 9_000, returnedMs: 9_001 });
      },
      'lease 7 was over, and lives again',
    ],
    ['a lease that never ends', ({ leases }) => leases.push(9n), 'lease 9 does not end'],
    [
      'a watch that misses an event',
      ({ watches }) => watches[0]?.heard.splice(2, 1),
      'tells a watch of "\\u0000", from revision 3 to 4',
    ],
    [
      'a watch that hears an event twice',
      ({ watches }) => {
        const heard = watches[0]?.heard ?? [];
        heard.splice(2, 0, heard[2] as (typeof heard)[0]);
      },
      'from revision 4 to 3: 3 b=2 1 0; there was nothing',
    ],
    [
      'progress ahead of events',
      ({ watches }) => {
        const heard = watches[0]?.heard ?? [];
        heard.splice(2, 0, { learner: 1, atMs: 9_000, from: 1, heard: { kind: 'progress', revision: 4 } });
      },
      'from revision 3 to 4: nothing; there was 3 b=2 1 0',
    ],
    [
      'a part of a revision',
      ({ watches }) => {
        const [each] = (watches[0]?.heard ?? []).filter(({ heard: { revision } }) => revision === 5);
        if (each?.heard.kind === 'events') (each.heard.events as string[]).pop();
      },
      'from revision 5 to 5: 5 a=5.0 3 0; there was 5 a=5.0 3 0, 5 c=5.1 1 0',
    ],
    [
      'a watch that is ended without a compaction',
      ({ watches }) =>
        watches[0]?.heard.push({ learner: 1, atMs: 9_000, from: 1, heard: { kind: 'compacted', revision: 20 } }),
      'for a compaction at 20',
    ],
    [
      'a refusal without a reason',
      (history) => {
        edit(history, 'range', () => ({ told: COMPACTED }));
      },
      'a range was refused: mvcc: required revision has been compacted',
    ],
    [
      'a read of what was compacted',
      ({ operations }) => {
        const told = { kind: 'answer', revision: 1, response: undefined } as const;
        const request = { $case: 'compaction', value: { revision: 11n, physical: false } } as const;
        operations.push({ learner: 1, request, calledMs: 0, returnedMs: 1, told });
      },
      'was answered after a compaction at 11',
    ],
    [
      'learners with different keys',
      ({ hashes }) => hashes.push({ learner: 1, revision: 5, hash: 1 }, { learner: 2, revision: 5, hash: 2 }),
      'learner 2 has other keys in revision 5',
    ],
    [
      'a lock that two have',
      ({ locked }) => locked.push({ lock: 'l', read: 4, replaced: 5 }),
      'two had the lock l: one read a key as of revision 4, and replaced that of revision 5',
    ],
  ];

  test.each(damages)('is refused for %s', (_, hurt, sentence) => {
    expect(found(hurt).join('\n')).toContain(sentence);
  });

  test('is refused for a deletion without an answer that took effect twice', () => {
    const made = new Made();
    for (const call of [put('a'), { do: 'delete', key: 'a', end: '' } as const, put('a')]) made.call(call, UNKNOWN);
    made.call({ do: 'delete', key: 'a', end: '' }, UNKNOWN);
    made.call(get('a'));
    expect(judgeStore(made.history)).toEqual([]);
    const once = ({ operations }: StoreHistory): unknown => operations.splice(3, 1);
    expect(found(once, made.history)).toEqual([
      'store: revision 5 deleted keys, and every call that could have done so is spent',
    ]);
  });
});

test('who has a lock came before all others in the line, and a place in line is an effect', () => {
  const { history } = new Made();
  const lock = (lease: bigint, revision: number, failed?: CallResult): void => {
    const key = Buffer.from(`l/${lease}`);
    const made = { createRevision: lease + 1n, modRevision: lease + 1n, version: 1n };
    const kv = { key, value: new Uint8Array(0), lease, ...made };
    history.changes.set(Number(lease) + 1, [{ revision: Number(lease) + 1, key: key.toString(), kv }]);
    const told = { kind: 'answer', revision, response: { $case: 'lock', value: { header: undefined, key } } } as const;
    const request = { $case: 'lock', value: { name: Buffer.from('l'), lease } } as const;
    history.operations.push({ learner: 1, request, calledMs: 0, returnedMs: 1, told: failed ?? told });
  };
  lock(1n, 2, NONE);
  lock(2n, 3);
  expect(judgeStore(history)).toEqual([
    'store: l/1 took its place in revision 2, and its client was told that it had no effect',
    'store: l/2 was told that it has the lock, and l/1 came before it',
    'store: lease 1 is over, and its key l/1 is still there',
    'store: lease 2 is over, and its key l/2 is still there',
  ]);
});

describe('pairs', () => {
  test('finds a partner for everybody if there is a way, and says who has none otherwise', () => {
    const fitting = new Map([
      [1, ['a', 'b']],
      [2, ['a']],
      [3, ['b', 'c']],
    ]);
    expect(new Map([...pairs(fitting)].sort())).toEqual(
      new Map([
        [1, 'b'],
        [2, 'a'],
        [3, 'c'],
      ]),
    );
    expect(pairs(new Map([...fitting, [4, ['a']]])).size).toBe(3);
  });
});
