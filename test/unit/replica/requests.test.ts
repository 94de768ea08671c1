/** The rows of request ids: they outlast restarts and copies, leave the disk once they have expired, and are missed if they are lost. */
import { expect, test } from '@jest/globals';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { machineLog } from '#shared/machine/machines.ts';
import { requestTag } from '#shared/machine/requests.ts';
import { KINDS, numberInKey } from '#shared/replica/keys.ts';
import { batchesOf, command, copyOf, IDENTITY, open, takeCopy } from './support.ts';

const LOG = machineLog('echo');
const echo = { check: (bytes) => bytes, read: (bytes) => bytes, apply: (bytes) => bytes.subarray(1) };
const openOn = (disk: MemoryDisk) =>
  openMemoryReplica(disk, { identity: IDENTITY, machineOf: () => echo, saveSlots: 8 });
const tagOf = (slot: number): Uint8Array => requestTag(`request ${slot}`, Uint8Array.of(slot));

/** The slots 1 to 44 hold requests, and each lets those expire that lie more than 20 slots back. The sessions are saved at slot 40. */
const ENTRIES = Array.from({ length: 45 }, (_, slot) =>
  slot === 0 ? open(1) : { ...command(1, 0, slot), request: { tag: tagOf(slot), forgetBelow: Math.max(0, slot - 20) } },
);

async function filled(): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  const replica = await openOn(disk);
  await applyAll(
    replica,
    batchesOf(LOG, ENTRIES, () => 4),
  );
  while (replica.sweep(5)) await replica.save();
  await replica.close();
  return disk;
}

test('a restart and a copy know the ids that have not expired, with their results', async () => {
  const [restarted, copied] = [await openOn(await filled()), await openOn(new MemoryDisk())];
  await takeCopy(copied, copyOf(restarted, LOG));
  for (const replica of [restarted, copied]) {
    atOnce(replica.check());
    expect([23, 24, 39, 44].map((slot) => replica.findRequest(LOG, tagOf(slot))?.slot)).toEqual([
      undefined,
      24,
      39,
      44,
    ]);
    expect([24, 44].map((slot) => [...replica.resultOfRequest(LOG, slot)])).toEqual([[24], [44]]);
  }
});

test('the rows of ids that had expired at the last save are gone', async () => {
  const slots: number[] = [];
  (await filled()).damage((key, value) => (key[0] === KINDS.request && slots.push(numberInKey(key)), value));
  expect([Math.min(...slots), Math.max(...slots), slots.length]).toEqual([19, 44, 26]);
});

test.each([
  ['lost', 30, undefined],
  ['lost', 43, undefined],
  ['damaged', 30, new Uint8Array(0)],
])('a row that is %s in slot %i stops the log, at a load and in the check of the disk', async (_, slot, found) => {
  for (const notice of ['load', 'check']) {
    const disk = await filled();
    disk.damage((key, value) => (key[0] === KINDS.request && numberInKey(key) === slot ? found : value));
    const replica = await openOn(disk);
    atOnce(replica[notice](LOG));
    expect([...replica.stopped()]).toMatchObject([{ isDamaged: true, reason: expect.stringContaining('request') }]);
  }
});
