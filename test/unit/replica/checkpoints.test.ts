/**
 * Goal: checkpoints by bytes follow from the log alone, and begin only with the entry that asks for them (R11). Method: the same entries
 * through replicas in memory, cut and restarted in different ways.
 */
import { expect, test } from '@jest/globals';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { sessionOpening } from '#shared/machine/machines.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { Prng } from '../../support/prng.ts';
import { IDENTITY, batchesOf, clientOf, command, copyOf, open, sweepAll, takeCopy } from './support.ts';

const SLOTS = 600;
const BEGINS = 300;

const openOn = (disk: MemoryDisk, bytes = 5_000): Promise<Replica> =>
  openMemoryReplica(disk, { identity: IDENTITY, checkpoints: { bytes }, saveSlots: 70 });

/** A log with values of up to 1,000 bytes, and this entry in the slot `BEGINS`. */
function logWith(opening: Entry): Entry[] {
  const prng = new Prng(1);
  return Array.from({ length: SLOTS }, (_, slot): Entry => {
    if (slot === 0 || slot === BEGINS) return slot === 0 ? open(1) : opening;
    return { ...command(1, 0, slot, slot - 1), payload: new Uint8Array(prng.below(1_000)) } as Entry;
  });
}
const ENTRIES = logWith(sessionOpening(clientOf(2)));

async function replicaWith(entries: readonly Entry[], bytes?: number): Promise<Replica> {
  const replica = await openOn(new MemoryDisk(), bytes);
  await applyAll(
    replica,
    batchesOf('x', entries, () => SLOTS),
  );
  return replica;
}

/** Every digest that the replica knows, by its slot. */
function digestsIn(replica: Replica): Map<number, string> {
  const slots = Array.from({ length: SLOTS }, (_, at) => at + 1);
  return new Map(
    slots.flatMap((slot) => {
      const digest = replica.digestAt('x', slot);
      return digest === undefined ? [] : [[slot, digest.toHex()] as const];
    }),
  );
}

test.each([1, 2, 3])(
  'the digests are the same wherever batches were cut, and after crashes (seed %i)',
  async (seed) => {
    const [prng, disk] = [new Prng(seed), new MemoryDisk()];
    let replica = await openOn(disk);
    for (const batch of batchesOf('x', ENTRIES, () => 1 + prng.below(10 * seed))) {
      await applyAll(replica, [batch]);
      if (!prng.chance(0.3)) continue;
      disk.crash();
      replica = await openOn(disk);
    }
    const expected = digestsIn(await replicaWith(ENTRIES));
    expect(digestsIn(replica)).toEqual(expected);
    expect(expected.size).toBeGreaterThan(25);
    expect([...expected.keys()]).toEqual(expect.arrayContaining([256, BEGINS + 1, 512]));
  },
);

test('a copy that is taken between two checkpoints goes on with the same digests', async () => {
  const replica = await openOn(new MemoryDisk());
  await takeCopy(replica, copyOf(await replicaWith(ENTRIES.slice(0, 404)), 'x'));
  await applyAll(
    replica,
    batchesOf('x', ENTRIES, () => 7, 404),
  );
  expect(digestsIn(replica)).toEqual(digestsIn(await replicaWith(ENTRIES)));
});

test('a log of an earlier release keeps its digests, however large its values are', async () => {
  const old = logWith({ kind: 'open-session', client: clientOf(2), beginsFingerprint: true });
  const digests = digestsIn(await replicaWith(old));
  expect([...digests.keys()]).toEqual([256, 512, SLOTS]);
  expect(digests).toEqual(digestsIn(await replicaWith(old, Infinity)));
  expect(digestsIn(await replicaWith(ENTRIES)).get(256)).toBe(digests.get(256));
});

test('entries can be dropped up to the last checkpoint, and the log is still whole after a restart', async () => {
  const disk = new MemoryDisk();
  const replica = await openOn(disk);
  await applyAll(
    replica,
    batchesOf('x', ENTRIES, () => 9),
  );
  replica.retain('x', { below: SLOTS });
  await sweepAll(replica);
  await replica.close();
  const again = await openOn(disk);
  atOnce(again.check());
  expect([...again.stopped()]).toEqual([]);
  expect(again.progress('x')?.first).toBeGreaterThan(SLOTS - 20);
  expect(digestsIn(again)).toEqual(digestsIn(await replicaWith(ENTRIES)));
});
