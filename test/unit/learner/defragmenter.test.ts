/** Goal: a file shrinks by itself only when that is worth it, and a failure is no reason to hurry. Method: a manual clock, and a replica whose file is said to have some size. */
import { expect, jest, test } from '@jest/globals';
import { Defragmenter } from '../../../services/learner/trim/defragmenter.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING as timing } from '#shared/base/timing.ts';
import { schedulerOn } from '../../support/learner-ports.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { silentLog } from '../../support/silent-log.ts';

const MIB = 1024 * 1024;

test('a file shrinks once most of it, and much, has been free for a minute; on a full disk with one warning', async () => {
  const clock = new ManualClock();
  const replica = await openMemoryReplica(new MemoryDisk(), { identity: { cluster: 'c', learner: '1', disk: 'd' } });
  const use = jest.spyOn(replica, 'fileUse', 'get');
  const shrink = jest.spyOn(replica, 'shrink').mockRejectedValue(new SynodError('RESOURCE_EXHAUSTED', 'full'));
  const warn = jest.fn();
  const ports = { clock, timing, scheduler: schedulerOn(setImmediate), log: { ...silentLog, warn } };
  const defragmenter = new Defragmenter({ replica, retention: { dropAll: () => undefined } }, ports);
  const triesAfter = async (seconds: number, used: number, free: number): Promise<number> => {
    use.mockReturnValue({ used: used * MIB, free: free * MIB });
    for (let second = 0; second < seconds; second++) {
      clock.advance(1_000);
      defragmenter.tick();
      await new Promise(setImmediate);
    }
    return shrink.mock.calls.length;
  };
  expect(await triesAfter(100, 1, 31)).toBe(0);
  expect(await triesAfter(50, 99, 100)).toBe(0);
  expect(await triesAfter(100, 101, 100)).toBe(0);
  expect(await triesAfter(50, 99, 100)).toBe(0);
  expect(await triesAfter(20, 99, 100)).toBe(1);
  expect(await triesAfter(60, 99, 100)).toBe(2);
  expect(warn).toHaveBeenCalledTimes(1);
});
