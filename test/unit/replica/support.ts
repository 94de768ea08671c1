/** Entries, logs and stores for the tests of the learner's replica. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { seal } from '#shared/replica/checksums.ts';
import type { CopiedRow, CopyHeader } from '#shared/replica/copies.ts';
import type { Change, DiskView } from '#shared/replica/disk.ts';
import { RowView } from '#shared/replica/rows.ts';
import { Batch } from '#shared/base/batch.ts';
import { Prng } from '../../support/prng.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Entry } from '#shared/machine/entry.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch, StoredEntry, ReplicaIdentity } from '#shared/replica/types.ts';
import { openReplica, readReplica } from '#shared/replica/lmdb/open.ts';
import { atOnce } from '#shared/kv/steps.ts';
import { MemoryDisk, openMemoryReplica } from '../../../services/local/embedded/memory-replica.ts';

export const BALLOT: Ballot = { round: 3, proposer: 2, incarnation: '00ff00ff00ff00ff', kind: CLASSIC };
export const IDENTITY: ReplicaIdentity = { cluster: 'c1', learner: 'l1', disk: 'd1' };
export const EVERYTHING = { slots: 1_000_000, bytes: 1e9 };

export const clientOf = (n: number): string => n.toString(16).padStart(32, '0');
export const open = (client: number): Entry => ({ kind: 'open-session', client: clientOf(client) });
export const command = (client: number, session: number, sequence: number, acknowledged = 0): Entry => ({
  kind: 'command',
  client: clientOf(client),
  session,
  sequence,
  acknowledged,
  payload: Uint8Array.of(client, sequence & 255),
});

/** A log of five clients, with duplicates and refusals among its entries. */
export function someLog(length: number, seed = 1): Entry[] {
  const prng = new Prng(seed);
  const entries: Entry[] = [0, 1, 2, 3, 4].map(open);
  const sequences = [0, 0, 0, 0, 0];
  while (entries.length < length) {
    const client = prng.below(5);
    const latest = sequences[client] ?? 0;
    const draw = prng.next();
    if (draw < 0.02) entries.push({ kind: 'no-op' });
    else if (draw < 0.04) entries.push(open(client));
    else if (draw < 0.14 && latest > 0)
      entries.push(command(client, client, 1 + prng.below(latest))); // a retry, some of them acknowledged before
    else {
      sequences[client] = latest + 1;
      entries.push(command(client, client, latest + 1, Math.max(0, latest - 20)));
    }
  }
  return entries;
}

/** The entries of a log from one slot on, cut into batches of the sizes that `size` gives. */
export function batchesOf(log: string, entries: readonly Entry[], size: () => number, from = 0): ChosenBatch[] {
  const out: ChosenBatch[] = [];
  for (let at = from; at < entries.length;) {
    const values = entries.slice(at, at + size()).map(encodeEntry);
    out.push({ log, first: at, ballot: BALLOT, batch: Batch.of(values) });
    at += values.length;
  }
  return out;
}

/** Where the tests keep a store: on disk or in memory, with the same calls. */
export interface Home {
  open(options?: { identity?: ReplicaIdentity; cacheBytesMax?: number; saveSlots?: number }): Promise<Replica>;
  /** Rejects where `synodctl cluster restore` could not read the store. Only what is on disk can be read from outside. */
  readByOthers(): Promise<void>;
  remove(): Promise<void>;
}

export const HOMES: readonly { readonly name: string; readonly make: () => Promise<Home> }[] = [
  {
    name: 'LMDB',
    make: async () => {
      const folder = await mkdtemp(join(tmpdir(), 'synod-store-'));
      return {
        open: (options) => openReplica({ directory: folder, identity: IDENTITY, ...options }),
        readByOthers: async () => (await readReplica(folder)).close(),
        remove: () => rm(folder, { recursive: true }),
      };
    },
  },
  {
    name: 'memory',
    make: () => {
      const disk = new MemoryDisk();
      return Promise.resolve({
        open: (options) => openMemoryReplica(disk, { identity: IDENTITY, ...options }),
        readByOthers: () => Promise.resolve(),
        remove: () => Promise.resolve(),
      });
    },
  },
];

/** What a reader can see of a log: every entry with its outcome, and the session table. */
export function seen(
  store: Replica,
  log: string,
  from = 0,
): { entries: StoredEntry[]; sessions: string; next: number } {
  const sessions = atOnce(store.sessionsAtLeast(log, 0));
  return {
    entries: store.read(log, from, EVERYTHING).map((e) => ({ ...e, bytes: Uint8Array.from(e.bytes) })),
    sessions: Buffer.from(sessions?.bytes ?? new Uint8Array(0)).toString('hex'),
    next: sessions?.next ?? -1,
  };
}

/** A digest of the whole log, block by block and at its end. */
export function digests(store: Replica, log: string): string[] {
  const next = store.progress(log)?.next ?? 0;
  const all: (Uint8Array | undefined)[] = [];
  for (let slot = 256; slot <= next; slot += 256) all.push(store.digestAt(log, slot));
  return [...all, store.digestAt(log, next)].map((d) => (d === undefined ? 'none' : Buffer.from(d).toString('hex')));
}

export interface WholeCopy {
  readonly header: CopyHeader;
  readonly rows: readonly CopiedRow[];
}

export function copyOf(replica: Replica, log: string): WholeCopy {
  const copy = replica.copyOut(log);
  try {
    return { header: copy.header, rows: [...copy.rows()] };
  } finally {
    copy.close();
  }
}

/** Takes a copy as a learner does, and resolves when it is durable. */
export async function takeCopy(replica: Replica, { header, rows }: WholeCopy): Promise<void> {
  const copy = replica.copyIn(header);
  try {
    copy.add(rows);
    atOnce(replica.complete(copy));
    replica.adopt(copy);
  } finally {
    replica.abandon(copy);
  }
  await replica.save();
}

export async function sweepAll(replica: Replica): Promise<void> {
  while (replica.sweep(1_000)) await replica.save();
}

/** The changes with their checksums, to be written to a disk behind its replica. */
export function sealed(changes: readonly Change[]): Change[] {
  return changes.map(({ key, value }) => ({ key, value: value && seal(key, value) }));
}

/** The rows of a disk, with their checksums checked. */
export const checked = (disk: DiskView): RowView => new RowView(disk, []);
