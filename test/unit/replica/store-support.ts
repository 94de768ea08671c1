/** Logs of stores, with commands of the present version and of version 9, for the tests of a replica. */
import { applyAll, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';
import type { MemoryDisk } from '../../../services/local/embedded/memory-replica.ts';
import { encodeCommand, encodeRequest } from '#shared/kv/command.ts';
import type { Change } from '#shared/kv/command.ts';
import { storeLog } from '#shared/kv/log.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { sessionOpening } from '#shared/machine/machines.ts';
import { keys } from '#shared/replica/keys.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';
import { DeleteRangeRequest, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { Command as OldCommand } from '#shared/wire/gen-store/synod/store/upgrade/v1/command.ts';
import { IDENTITY, batchesOf, checked, clientOf, command } from './support.ts';

export const STORE = storeLog(1);

export const openOn = (disk: MemoryDisk): Promise<Replica> => openMemoryReplica(disk, { identity: IDENTITY });

export const put = (key: string, value = key): Change => ({
  $case: 'put',
  value: PutRequest.create({ key: Buffer.from(key), value: Buffer.from(value) }),
});

export const puts = (prefix: string, count: number): Change[] =>
  Array.from({ length: count }, (_, at) => put(`${prefix}${1_000_000 + at}`));

export const deleteRange = (from: string, below: string): Change => ({
  $case: 'deleteRange',
  value: DeleteRangeRequest.create({ key: Buffer.from(from), rangeEnd: Buffer.from(below) }),
});

export const newCommand = (...changes: Change[]): Uint8Array =>
  encodeCommand(
    {},
    changes.map((request) => encodeRequest({ request })),
  );

export const oldCommand = (...changes: Change[]): Uint8Array =>
  OldCommand.encode(
    OldCommand.fromPartial({ version: 9, requests: changes.map((request) => ({ request })) } as never),
  ).finish();

/** A log that opens a session in slot 0, and has these commands from slot 1 on. */
export const logOf = (...commands: Uint8Array[]): Entry[] => [
  sessionOpening(clientOf(1)),
  ...commands.map((payload, at) => ({ ...command(1, 0, at + 1, at), payload }) as Entry),
];

/** One batch with the entries that the replica lacks, or none. */
export const restOf = (replica: Replica, entries: readonly Entry[], log = STORE): ChosenBatch[] =>
  batchesOf(log, entries, () => entries.length, replica.progress(log)?.next);

/** Opens a replica, and applies the entries that it lacks. */
export async function replicaWith(disk: MemoryDisk, entries: readonly Entry[]): Promise<Replica> {
  const replica = await openOn(disk);
  await applyAll(replica, restOf(replica, entries));
  return replica;
}

/** What must be equal at all learners. The replica checks all its rows first, and must find no fault. */
export function stateOf(replica: Replica): unknown {
  atOnce(replica.check());
  const [stopped] = replica.stopped();
  if (stopped !== undefined) throw new Error(stopped.reason);
  const { next } = replica.progress(STORE) ?? {};
  return { next, revision: replica.storeRevision(STORE), digest: replica.endDigest(STORE)?.toHex() };
}

/** The keys and their values at the present revision. */
export function contentsOf(replica: Replica): string[] {
  const { index, events } = replica.openStore(STORE).live;
  const found: string[] = [];
  index.scan({ from: '', below: '~' }, Infinity, (key, entry) => {
    if (!index.isDeleted(entry))
      found.push(`${key}=${Buffer.from(events.require(index.stateOf(entry)).value).toString()}`);
  });
  return found;
}

/** How many rows of this kind the disk has. The replica that was open on it can no longer write. */
export const countRows = (disk: MemoryDisk, kind: number): number =>
  [...checked(disk.rows()).sizes(...keys.ofKind(kind))].length;
