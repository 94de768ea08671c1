/** Goal: a faulty member cannot grow what learners read whole. Method: commands that no learner would gather, on a store in memory. */
import { expect, test } from '@jest/globals';
import { AlarmRequest_AlarmAction as Action } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { Request } from '../../../shared/wire/gen-store/synod/store/v1/store.ts';
import { TestStore } from '../../support/store.ts';

const of = ($case: string, value: unknown): Request => Request.fromPartial({ request: { $case, value } } as never);
const times = (count: number, make: (id: bigint) => Request): Request[] =>
  Array.from({ length: count }, (_, at) => make(BigInt(at + 1)));
const noSpace = (id: bigint): Request => of('noSpace', id);

function applying(requests: Request[]): () => void {
  return () => new TestStore().apply({ requests });
}

test('alarms beyond all that clients and learners can raise stop the log', () => {
  expect(applying(times(200, noSpace))).not.toThrow();
  expect(applying(times(3_000, noSpace))).toThrow('list of alarms');
});

test('so do more questions for alarms than a learner gathers', () => {
  const asking = (count: number): Request[] => [
    ...times(100, noSpace),
    ...times(count, () => of('alarm', { action: Action.GET })),
  ];
  expect(applying(asking(1_024))).not.toThrow();
  expect(applying(asking(5_001))).toThrow('500000 alarms');
});

test('so do more members, or larger ones, than clients and learners can add', () => {
  const longest = Array.from({ length: 16 }, () => '语'.repeat(300));
  expect(applying(times(300, (ID) => of('publish', { ID, name: 'x', peerURLs: longest })))).not.toThrow();
  expect(applying(times(3_000, (ID) => of('publish', { ID, name: 'x' })))).toThrow('list of members');
  expect(applying(times(9, (ID) => of('publish', { ID, name: 'x'.repeat(1e6) })))).toThrow('list of members');
});
