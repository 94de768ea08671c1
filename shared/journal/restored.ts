/**
 * Writes an acceptor's data directory for a cluster that is restored from a backup, without running the acceptor. In
 * every log, the disk looks as if it had promised a ballot above zero and trimmed all slots, whose values the restored
 * learner holds. So none of those slots can be decided again (R10).
 */
import { assert } from '#shared/base/assert.ts';
import { tombstonePages } from '#shared/base/tombstone.ts';
import { CLASSIC, type Ballot } from '#shared/paxos/ballot.ts';
import type { Disks, Remembered } from '#shared/membership/introduction.ts';
import type { Disk } from '#shared/base/disk.ts';
import type { Journal } from './port.ts';
import { encodeRecord } from '#shared/wire/codec/record.ts';
import { openJournal } from './open.ts';
import { writeRoster } from './state-files.ts';
import type { DiskOwner } from './disk-identity.ts';
import { requireUnused, identifyRestored } from './disk-identity.ts';

export interface RestoredAcceptor {
  readonly owner: DiskOwner;
  /** The disks of all acceptors, including this one. */
  readonly disks: Disks;
  /** The end of each log. All slots below it are chosen, and stored on the restored learner. */
  readonly ends: ReadonlyMap<string, number>;
  /**
   * The restored learner. The acceptor's first start waits for it, so that no list of members is chosen without it
   * (R18).
   */
  readonly holder: { readonly learner: number; readonly disk: string };
  /** The tombstones of logs that were ended. */
  readonly ended: readonly string[];
  /** The incarnation of the promised ballots: 64 random bits as 16 hex digits, which no proposer has used. */
  readonly incarnation: string;
}

/**
 * Added to the size of the records, so that they all fit into one segment. The acceptor later continues with segments
 * of its configured size.
 */
const SEGMENT_BYTES_MIN = 64 * 1024;
const SECTOR = 512;
/**
 * The start number and nonce (`draw`) that the restore records for this acceptor. No real process has this nonce, so a
 * learner with this record accepts no other disk (R5). The number is far above what any initially empty disk reaches,
 * so a wiped acceptor never looks like a later start of a restored one.
 */
const STARTS = 1_000_000;
const DRAW = 0;
/** Number of entries that are appended before waiting for their write. */
const AT_ONCE = 1_000;

/**
 * Writes the journal, roster and disk identity into an empty directory; rejects like `openDiskIdentity` if it is not
 * empty. The roster is stored as pending, so the acceptor votes only once all other disks on it have the same roster
 * (R5), and no empty or older disk can take their place. The identity is written last, because no acceptor starts on a
 * directory without one. Resolves with the record that the restored learner must keep of this acceptor.
 */
export async function writeRestored(disk: Disk, acceptor: RestoredAcceptor): Promise<Remembered> {
  const { owner, disks, ends, holder, ended, incarnation } = acceptor;
  const id = disks.get(owner.id);
  assert(id !== undefined, 'R5', () => `acceptor ${owner.id} is not on the roster that is restored`);
  await requireUnused(disk, owner.role);
  const records = [
    encodeRecord({ kind: 'learner', ...holder }),
    ...[...ends].map(([log, end]) => recordOf(log, end, incarnation)),
    ...Array.from(tombstonePages(ended), (tombstones) => encodeRecord({ kind: 'tombstones', tombstones })),
  ];
  const bytes = records.reduce((sum, record) => sum + record.length + SECTOR, 0);
  const segmentBytes = SEGMENT_BYTES_MIN + Math.ceil((2 * bytes) / SECTOR) * SECTOR;
  let fail: (error: Error) => void = () => undefined;
  const failed = new Promise<never>((_, reject) => (fail = reject));
  // Prevent an unhandled rejection. The error is reported by the `Promise.race` below.
  failed.catch(() => undefined);
  const { journal } = await openJournal(disk, {
    identity: { cluster: owner.cluster, acceptor: owner.id, disk: id },
    create: true,
    segmentBytes,
    bytesMax: 4 * segmentBytes,
    reserveBytes: segmentBytes,
    head: () => records,
    onFatal: fail,
  });
  await Promise.race([failed, append(journal, records)]);
  await writeRoster(disk, { roster: { kind: 'pending', disks }, start: STARTS, remembered: new Map() });
  await identifyRestored(disk, owner, id);
  return { start: STARTS, draw: DRAW, position: records.length - 1 };
}

/** Encodes the state of a log whose slots below `end` are all chosen and trimmed. */
function recordOf(log: string, end: number, incarnation: string): Uint8Array {
  assert(end > 0, 'R10', () => `log "${log}" ends at slot ${end}`);
  const promised: Ballot = { round: 1, proposer: 1, incarnation, kind: CLASSIC };
  const floors = { highest: end - 1, voted: undefined, watermark: end, floor: end };
  return encodeRecord({ kind: 'log', log, promised, state: 'closed', ...floors });
}

async function append(journal: Journal, records: readonly Uint8Array[]): Promise<void> {
  for (const [at, record] of records.entries()) {
    journal.append(record);
    if (at % AT_ONCE === AT_ONCE - 1) await synced(journal);
  }
  await journal.close();
}

/** Resolves when everything appended so far is durable. */
function synced(journal: Journal): Promise<void> {
  return new Promise((resolve) => {
    const look = (): void => {
      if (journal.synced < journal.newest) return;
      journal.onSynced = () => undefined;
      resolve();
    };
    journal.onSynced = look;
    look();
  });
}
