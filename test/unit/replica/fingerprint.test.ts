/**
 * Goal: the present fingerprint of rows begins at the same slot at all learners, wherever each stood at its upgrade, and for any state
 * machine (R11, R16). Method: stores in memory, whose rows of progress are cut to what 0.2.0 wrote.
 */
import { expect, test } from '@jest/globals';
import { LogNumbers } from '#shared/replica/log-numbers.ts';
import { Rows } from '#shared/replica/rows.ts';
import { applyAll, MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import { Batch } from '#shared/base/batch.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { machineLog, sessionOpening } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { KINDS } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { BALLOT, IDENTITY, clientOf, command, open, copyOf, takeCopy } from './support.ts';

const LOG = machineLog('mine');
const [BEGINS, END] = [20, 40];

/** So many rows that reading all of them takes pauses. */
const machine: StateMachine = {
  check: (payload) => payload,
  read: (question) => question,
  apply: (payload, rows) => {
    for (let at = 0; at < 800; at++) rows.set(Uint8Array.of(payload[0]! % 15, at >> 8, at), payload);
    return payload;
  },
};

const ENTRIES = Array.from({ length: END }, (_, slot): Entry => {
  if (slot === 0) return open(1);
  if (slot === BEGINS || slot === 30) return sessionOpening(clientOf(slot));
  return { ...command(1, 0, slot), payload: Uint8Array.of(slot) } as Entry;
});

const openOn = (disk: MemoryDisk): Promise<Replica> =>
  openMemoryReplica(disk, { identity: IDENTITY, machineOf: () => machine, checkpoints: { slots: 8 } });

const slots = (first: number, end: number) => ({
  log: LOG,
  first,
  ballot: BALLOT,
  batch: Batch.of(ENTRIES.slice(first, end).map(encodeEntry)),
});

/** A disk that 0.2.0 left at this slot. */
async function leftAt(slot: number): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  const store = await openOn(disk);
  await applyAll(store, [slots(0, slot)]);
  await store.close();
  disk.damage((key, value) => (key[0] === KINDS.progress ? value.subarray(0, -5) : value));
  return disk;
}

const versionOn = (disk: MemoryDisk): unknown => new LogNumbers(new Rows(disk.rows())).readLogs(8)[0]?.sum.version;

function digestsOf(store: Replica): unknown[] {
  for (const _pause of store.check());
  expect([...store.stopped()]).toEqual([]);
  return [8, 16, 24, 32, 40].map((slot) => Buffer.from(store.digestAt(LOG, slot)!).toString('hex'));
}

test('learners that are upgraded at different slots have the same digests, also after restarts and in a copy', async () => {
  const all: unknown[] = [];
  for (const slot of [1, 11, BEGINS - 1]) {
    const disk = await leftAt(slot);
    const versions: unknown[] = [];
    for (const batch of [slots(slot, BEGINS), slots(BEGINS, BEGINS + slot), slots(BEGINS + slot, END)]) {
      const store = await openOn(disk);
      await applyAll(store, [batch]);
      await store.close();
      versions.push(versionOn(disk));
    }
    expect(versions).toEqual([1, 2, 2]);
    const [store, other] = [await openOn(disk), await openOn(new MemoryDisk())];
    await takeCopy(other, copyOf(store, LOG));
    all.push(digestsOf(store), digestsOf(other));
  }
  expect(all).toEqual(new Array<unknown>(6).fill(all[0]));
});

test('a crash while the rows are hashed anew leaves the old fingerprint, and the next start does it again', async () => {
  const [disk, control] = [await leftAt(11), await openOn(await leftAt(11))];
  const store = await openOn(disk);
  const steps = store.apply(slots(11, END));
  while (store.progress(LOG)!.next < BEGINS) steps.next();
  await store.close();
  expect([store.progress(LOG)?.next, versionOn(disk)]).toEqual([BEGINS, 1]);
  const again = await openOn(disk);
  await applyAll(again, [slots(BEGINS, END)]);
  await applyAll(control, [slots(11, END)]);
  expect(digestsOf(again)).toEqual(digestsOf(control));
});

test('rows that do not have the old fingerprint get no new one', async () => {
  const disk = await leftAt(BEGINS);
  disk.damage((key, value) => (key[0] === KINDS.machine && key.at(-1) === 3 ? undefined : value));
  const store = await openOn(disk);
  await applyAll(store, [slots(BEGINS, END)]);
  expect([...store.stopped()]).toMatchObject([{ slot: BEGINS, isDamaged: true }]);
});
