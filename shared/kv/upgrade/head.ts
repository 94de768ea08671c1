/** An old store's own metadata, in one row that every command may change. */
import { copyOf } from '#shared/base/bytes.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import type { Place } from '../events.ts';
import { readMark, rowKeys, writeMark } from './rows.ts';
import type { Mark } from './rows.ts';

/** A mark (`marks.ts`) for which some deletion rows have not been written yet. */
export interface Unsettled extends Mark {
  /** The number of the mark's deletions whose rows have been written. */
  settled: number;
  /** The key at which settling continues. All deletions of lower keys have been written. */
  next: Uint8Array;
}

export interface Head {
  /** The revision of the last change of a key. An empty store is at 1. */
  revision: number;
  /** Revisions below this one cannot be read. It is −1 before the first compaction. */
  compacted: number;
  /** The revision of the last compaction whose obsolete events have all been removed, or −1. */
  swept: number;
  /** Where the next sweep begins. */
  sweepAt: Place;
  /** The highest Paxos ballot round that any command has carried. */
  round: number;
  /** The lease clock, in milliseconds since an arbitrary origin. */
  clock: number;
  /** The maximum by which the next command may advance the lease clock, in milliseconds. */
  stepMax: number;
  /** The number of leases that were granted or renewed by commands that did not advance the clock. */
  unmoved: number;
  /**
   * The deadline of the first `due` row, or Infinity if there is none. Undefined if it is not known, which is always so
   * up to version 8.
   */
  due: number | undefined;
  /** The bytes of all keys and values, including old revisions. */
  bytes: number;
  /** The number of members with an active NOSPACE alarm. */
  full: number;
  /**
   * Whether a long key counts as several in a deletion (`long-keys.ts`). While this is false, the head row keeps the
   * encoding of earlier versions.
   */
  hasLongKeys: boolean;
  /** Whether a key was ever too long for one row (`trie.ts`). */
  hasTrie: boolean;
  /** Which bank of rows is live, and whether the other one has rows that are to be removed (`banks.ts`). */
  isUpper: boolean;
  hasLeftovers: boolean;
  /** The last revision that wrote a `deleted` row, and the last that left a mark. 0 if there is none. */
  deletedAt: number;
  markedAt: number;
  /** The unsettled marks, oldest first. */
  marks: Unsettled[];
}

/** The minimum value of `stepMax`, in milliseconds. */
export const STEP_MS = 1_000;

/** The flag bit which says that the row contains `due`. */
const KNOWS_DUE = 16;

/** The encoded head of a store that has no head row yet: revision 1, no compaction, and the minimum `stepMax`. */
const FIRST_HEAD = copyOf(
  [1, 0, 0, 0, 0, 0, 0, STEP_MS, 0, 0, 0].reduce((to, n) => to.varint(n), new ByteWriter()).done(),
);

export function readHead(rows: ReadableRows): Head {
  const from = new ByteReader(rows.get(rowKeys.head) ?? FIRST_HEAD, 'the head of the store');
  let flags: number;
  return {
    revision: from.varint(),
    compacted: from.varint() - 1,
    swept: from.varint() - 1,
    sweepAt: { revision: from.varint(), sub: from.varint() },
    round: from.varint(),
    clock: from.varint(),
    stepMax: from.varint(),
    unmoved: from.varint(),
    bytes: from.varint(),
    full: from.varint(),
    hasLongKeys: ((flags = from.ended ? 0 : from.varint()) & 1) > 0,
    isUpper: (flags & 2) > 0,
    hasLeftovers: (flags & 4) > 0,
    hasTrie: (flags & 8) > 0,
    due: (flags & KNOWS_DUE) === 0 ? undefined : from.varint() || Infinity,
    deletedAt: from.ended ? 0 : from.varint(),
    markedAt: from.ended ? 0 : from.varint(),
    marks: unsettledIn(from),
  };
}

function unsettledIn(from: ByteReader): Unsettled[] {
  const marks: Unsettled[] = [];
  while (!from.ended)
    marks.push({ ...readMark(from.raw(from.varint())), settled: from.varint(), next: from.raw(from.varint()) });
  return marks;
}

export function writeHead(rows: WritableRows, head: Head): void {
  const { revision, compacted, swept, sweepAt, round, clock, stepMax, unmoved, bytes, full } = head;
  const to = new ByteWriter(64)
    .varint(revision)
    .varint(compacted + 1)
    .varint(swept + 1)
    .varint(sweepAt.revision)
    .varint(sweepAt.sub);
  to.varint(round).varint(clock).varint(stepMax).varint(unmoved).varint(bytes).varint(full);
  const flags =
    Number(head.hasLongKeys) + 2 * Number(head.isUpper) + 4 * Number(head.hasLeftovers) + 8 * Number(head.hasTrie);
  const hasDeleted = head.deletedAt + head.markedAt > 0;
  if (head.due !== undefined) to.varint(flags + KNOWS_DUE).varint(head.due === Infinity ? 0 : head.due);
  else if (flags > 0 || hasDeleted) to.varint(flags);
  if (hasDeleted) to.varint(head.deletedAt).varint(head.markedAt);
  for (const mark of head.marks) {
    const row = writeMark(mark);
    to.varint(row.length).raw(row).varint(mark.settled).varint(mark.next.length).raw(mark.next);
  }
  rows.set(rowKeys.head, to.done());
}
