/**
 * A journal is trimmed from its beginning only, so votes that must stay would keep everything behind them. They are written again at its
 * end. This file decides which.
 */
import { LIMITS } from '../../shared/base/limits.ts';
import type { Journal } from '../../shared/journal/port.ts';
import type { LogRecord } from '../../shared/paxos/acceptor/log.ts';
import { RECORD_BYTES, TRIM_RESERVE } from '../../shared/paxos/acceptor/output.ts';
import type { AcceptorState } from '../../shared/paxos/acceptor/state.ts';
import type { AcceptorEvent } from '../../shared/paxos/acceptor/types.ts';
import { SECTOR_BYTES, type Weight } from '../../shared/paxos/acceptor/vote-index.ts';
import { RELIEF_BYTES, type JournalSpace } from './space.ts';

/** A log with no more than this is moved as a whole, whatever that frees. */
const SMALL_BYTES = 8 * 1024 * 1024;
/** Limits for what is moved at once: number of logs, and bytes in total. */
const MOVED_LOGS = 256;
const MOVED_BYTES = 32 * 1024 * 1024;
/** What a record takes beside its values, among many that are written together. */
const PACKED_BYTES = 128;

/** The votes of a log whose pieces begin below a position. Not a range of slots: those of one piece may be spread among all others. */
interface Move {
  readonly log: LogRecord;
  readonly below: number;
}

type Compacted = Pick<Journal, 'wantsTrim' | 'pinnedBelow' | 'newest' | 'entryBytesMax' | 'queuedBytes'>;

/** What to write again now. */
export function rewritesFor(state: AcceptorState, journal: Compacted, space: JournalSpace): AcceptorEvent[] {
  const moves = journal.wantsTrim ? movesOf(state, journal, space) : [];
  return moves.map(({ log, below }) => ({ kind: 'rewrite', log: log.name, below, reserve: RELIEF_BYTES }));
}

function movesOf(state: AcceptorState, journal: Compacted, space: JournalSpace): Move[] {
  const logs = [...state.logs.values()];
  const below = journal.pinnedBelow;
  const written = { bytes: state.totals.written, records: journal.newest + 1 };
  const room = space.room - TRIM_RESERVE;
  // What is moved frees nothing until it is synced. More than half a segment could wait for room that only its own trim makes.
  const atOnce = journal.entryBytesMax - journal.queuedBytes;
  const pinning = logs.filter(({ index }) => (index.oldest ?? below) < below);
  const moves: Move[] = [];
  let bytes = 0;
  for (const log of pinning) {
    if (log.rewriting || !isSmall(log)) continue;
    if (log.index.bytes + (log.highest + 2 - log.floor) * RECORD_BYTES > room) return moves;
    if (moves.length >= MOVED_LOGS || (bytes += log.index.bytes) > MOVED_BYTES) return moves;
    moves.push({ log, below: written.records });
  }
  const large = pinning.filter((log) => !isSmall(log));
  if (!isWorthMoving(large, logs, written, space.isTight(state) ? 1 / 4 : 1 / 2)) return moves;
  const parts = oldestParts(large, below, Math.min(MOVED_BYTES, atOnce, room - RELIEF_BYTES) - bytes);
  return [...moves, ...parts].slice(0, MOVED_LOGS);
}

/** An idle log keeps its last few slots permanently, because learners agree only at checkpoints. */
function isSmall(log: LogRecord): boolean {
  return log.index.bytes <= SMALL_BYTES && log.highest + 1 - log.floor <= LIMITS.batchValuesMax;
}

/**
 * Whether moving these logs frees at least this fraction of what it writes. So nothing is moved in a journal that is full of votes that are still
 * needed, as while the learners are away, and nothing is moved in circles. A crowded journal would be full before half could be freed.
 */
function isWorthMoving(
  large: readonly LogRecord[],
  all: readonly LogRecord[],
  written: Weight,
  least: number,
): boolean {
  let [cost, freed] = [0, 0];
  for (const { name, index } of large) {
    cost += index.bytes + index.records * (PACKED_BYTES + name.length);
    const before = index.before ?? written;
    freed = Math.max(freed, written.bytes - before.bytes + (written.records - before.records) * SECTOR_BYTES);
  }
  for (const { index } of all) freed -= index.weight;
  return freed >= least * cost;
}

/** The oldest votes of all these logs first: then a segment is free after a segment's worth was written, however large the logs are. */
function oldestParts(logs: readonly LogRecord[], below: number, bytesMax: number): Move[] {
  const pieces = logs.flatMap((log) => log.index.below(below).map((piece) => ({ log, piece })));
  const moves = new Map<LogRecord, Move>();
  let bytes = 0;
  for (const { log, piece } of pieces.sort((a, b) => a.piece.first - b.piece.first)) {
    if ((bytes += costOf(piece)) > bytesMax) break;
    if (!log.rewriting) moves.set(log, { log, below: piece.first + 1 });
  }
  return [...moves.values()];
}

/** The most that these votes take when they are written again, unless later votes have split them. */
function costOf({ bytes, records }: Weight): number {
  return bytes + records * RECORD_BYTES;
}
