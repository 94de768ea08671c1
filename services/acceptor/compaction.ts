/**
 * Journal compaction. A journal can only be trimmed from its beginning, so one old vote that is still needed would keep
 * every later segment on disk. Such votes are "moved": written again at the end of the journal. This file selects them.
 */
import { LIMITS } from '#shared/base/limits.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { LogRecord } from '#shared/paxos/acceptor/log.ts';
import { RECORD_BYTES, TRIM_RESERVE } from '#shared/paxos/acceptor/output.ts';
import type { AcceptorState } from '#shared/paxos/acceptor/state.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/types.ts';
import { SECTOR_BYTES, type Weight } from '#shared/paxos/acceptor/vote-index.ts';
import { RELIEF_BYTES, type JournalSpace } from './space.ts';

/** A log with at most this many bytes of votes is moved as a whole, however little space that frees. */
const SMALL_BYTES = 8 * 1024 * 1024;
/** Maximum number of logs, and of bytes in total, that one round of compaction moves. */
const MOVED_LOGS = 256;
const MOVED_BYTES = 32 * 1024 * 1024;
/** Estimated overhead of one vote record, in bytes, when many records share a journal write. */
const PACKED_BYTES = 128;

/**
 * Selects the votes of `log` whose index pieces (runs of journal positions) begin below position `below`. It is not a
 * range of slots, because the slots of one piece may interleave with those of any other.
 */
interface Move {
  readonly log: LogRecord;
  readonly below: number;
}

type Compacted = Pick<Journal, 'wantsTrim' | 'pinnedBelow' | 'newest' | 'entryBytesMax' | 'queuedBytes'>;

/** Returns a `rewrite` event for each log whose votes should be moved now; none unless the journal asks for a trim. */
export function rewritesFor(state: AcceptorState, journal: Compacted, space: JournalSpace): AcceptorEvent[] {
  const moves = journal.wantsTrim ? selectMoves(state, journal, space) : [];
  return moves.map(({ log, below }) => ({ kind: 'rewrite', log: log.name, below, reserve: RELIEF_BYTES }));
}

function selectMoves(state: AcceptorState, journal: Compacted, space: JournalSpace): Move[] {
  const logs = [...state.logs.values()];
  const below = journal.pinnedBelow;
  const written = { bytes: state.totals.written, records: journal.newest + 1 };
  const room = space.room - TRIM_RESERVE;
  // Moved votes free no space until they are synced. A move of more than half a segment could deadlock, waiting for
  // space that only the trim after that same move would free.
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

/**
 * Whether a log is cheap enough to move as a whole. This is typical of an idle log, which keeps its last few slots
 * permanently because learners compare digests only at checkpoints.
 */
function isSmall(log: LogRecord): boolean {
  return log.index.bytes <= SMALL_BYTES && log.highest + 1 - log.floor <= LIMITS.batchValuesMax;
}

/**
 * Whether moving the `large` logs would free at least `least` times the bytes that it writes. The check prevents
 * rewriting the same votes in circles when the journal is full of votes that are still needed, as while the learners
 * are down. The caller lowers `least` for a crowded journal, which would fill up before half could be freed.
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

/**
 * Selects up to `bytesMax` of votes, oldest first across all these logs. Rewriting one segment's worth then frees one
 * segment, however large the logs are.
 */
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

/** Upper bound of the bytes needed to rewrite these votes, unless later votes have split their ranges. */
function costOf({ bytes, records }: Weight): number {
  return bytes + records * RECORD_BYTES;
}
