/** Goal: a learner raises NOSPACE before its indexes outgrow their memory. Method: one learner on a log in memory, with a small share. */
import { expect, jest, test } from '@jest/globals';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Change } from '#shared/kv/command.ts';
import { AlarmRequest_AlarmAction as Action, AlarmType } from '#shared/wire/gen-store/etcd/rpc.ts';
import { MemoryCall } from '../../../support/calls.ts';
import { ManualClock } from '../../../support/manual-clock.ts';
import { servedStore, StoreLog } from '../../../support/store-log.ts';
import { requestOf, utf8 } from '../../../support/store.ts';

test('a learner whose index has taken half of its share raises NOSPACE for memory, until keys are compacted away', async () => {
  const clock = new ManualClock();
  const { node, replica } = await new StoreLog(clock).join(1);
  node.start();
  replica.indexBytesMax = 20_000;
  const onNoSpace = jest.fn();
  const store = servedStore(node, { onNoSpace });
  const change = ($case: Change['$case'], value: object): Promise<{ revision: number }> => {
    // The learner looks at its memory only now and then.
    clock.advance(DEFAULT_TIMING.heartbeatMs);
    return store.change(new MemoryCall(), requestOf($case, value).request);
  };
  const put = (at: number): Promise<unknown> => change('put', { key: utf8(`k${at}`) });
  let count = 0;
  while (replica.indexBytes < 10_000) await put(count++);
  expect(onNoSpace).not.toHaveBeenCalled();
  await expect(put(count)).rejects.toThrow('database space exceeded');
  expect([onNoSpace.mock.calls, node.state.members.alarms]).toEqual([
    [['memory']],
    [{ memberID: 1n, alarm: AlarmType.NOSPACE }],
  ]);

  await change('deleteRange', { key: utf8('k1'), rangeEnd: utf8('l') });
  // A deleted key stays in the index until a compaction has passed the revision of its deletion.
  const { revision } = await change('deleteRange', { key: utf8('k0') });
  await change('compaction', { revision: BigInt(revision) });
  await change('alarm', { action: Action.DEACTIVATE, memberID: 1n, alarm: AlarmType.NOSPACE });
  await put(count);
  expect([onNoSpace.mock.calls.length, node.isStopped]).toEqual([1, false]);
  node.stop();
});
