/** What a store keeps about itself, in one row that every command may change. */
import { copyOf } from '../../base/bytes.ts';
import { ByteReader, ByteWriter } from '../../machine/bytes.ts';
import type { ReadableRows, WritableRows } from '../../machine/state-machine.ts';
import type { Place } from '../events.ts';
import { readMark, rowKeys, writeMark } from './rows.ts';
import type { Mark } from './rows.ts';

/** A mark whose deletions do not all have their rows yet. */
export interface Unsettled extends Mark {
  /** The number of deletions that have their rows. */
  settled: number;
  /** The deletions of all keys below this one have their rows. */
  next: Uint8Array;
}

export interface Head {
  /** Of the last change of a key. An empty store is at 1. */
  revision: number;
  /** What was replaced before this revision cannot be read; −1 before the first compaction. */
  compacted: number;
  /** The compaction whose events are all gone; −1 for none. */
  swept: number;
  /** Where the next sweep begins. */
  sweepAt: Place;
  /** The greatest round of a ballot that an entry named. */
  round: number;
  /** Milliseconds, of no particular day. Leases run on it. */
  clock: number;
  /** How much of the clock the next advance may count at most. Milliseconds. */
  stepMax: number;
  /** Leases that were granted or renewed by commands that did not move the clock. */
  unmoved: number;
  /** The deadline of the first `due` row; Infinity without one. Undefined: not known, as up to version 8. */
  due: number | undefined;
  /** Bytes of all keys and values, old ones too. */
  bytes: number;
  /** Members that raised the alarm that there is no space. */
  full: number;
  /** Whether long keys count as several (`long-keys.ts`). Until then, the row is as earlier versions wrote it. */
  hasLongKeys: boolean;
  /** Whether a key was ever too long for one row (`trie.ts`). */
  hasTrie: boolean;
  /** Which bank of rows is live, and whether the other one has rows that are to be removed (`banks.ts`). */
  isUpper: boolean;
  hasLeftovers: boolean;
  /** The last revision with a `deleted` row, and the last with a mark; 0 for none. */
  deletedAt: number;
  markedAt: number;
  /** In the order of their places. */
  marks: Unsettled[];
}

/** The least that an advance may count. Milliseconds. */
export const STEP_MS = 1_000;

/** Among the flags of the row. */
const KNOWS_DUE = 16;

/** What a store without that row has: revision 1, no compaction, and the least `stepMax`. */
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
