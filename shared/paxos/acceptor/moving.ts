/**
 * A journal is trimmed from its beginning only, so votes that must stay would keep everything behind them. They are written again at its
 * end. This file decides which.
 */
import { LIMITS } from '../../base/limits.ts';
import { ALONE_BYTES, bytesToMove, RECORD_BYTES, RELIEF_BYTES, type LogRecord } from './log.ts';
import type { Weight } from './vote-index.ts';

/** A log with no more than this is moved as a whole, whatever that frees. */
const SMALL_BYTES = 8 * 1024 * 1024;
/** Limits for what is moved at once: number of logs, and bytes in total. */
const MOVED_LOGS = 256;
const MOVED_BYTES = 32 * 1024 * 1024;
/** What a record takes beside its values, among many that are written together. */
const PACKED_BYTES = 128;

/** The votes of a log whose pieces begin below a position. Not a range of slots: those of one piece may be spread among all others. */
export interface Move {
  readonly log: LogRecord;
  readonly below: number;
}

export interface JournalState {
  /** The position below which it wants to drop everything. */
  readonly below: number;
  /** All that it has had so far. */
  readonly written: Weight;
  /** The bytes that it still takes, and those that it takes of large logs now. */
  readonly room: number;
  readonly atOnce: number;
  /** Whether the logs keep so much of it that each has only its least part. */
  readonly isCrowded: boolean;
}

/** What to write again now. */
export function movesOf(logs: readonly LogRecord[], { below, written, room, atOnce, isCrowded }: JournalState): Move[] {
  const pinning = logs.filter(({ index }) => (index.oldest ?? below) < below);
  const moves: Move[] = [];
  let bytes = 0;
  for (const log of pinning) {
    if (log.rewriting || !isSmall(log)) continue;
    if (bytesToMove(log) + RECORD_BYTES > room) return moves;
    if (moves.length >= MOVED_LOGS || (bytes += log.index.bytes) > MOVED_BYTES) return moves;
    moves.push({ log, below: written.records });
  }
  const large = pinning.filter((log) => !isSmall(log));
  if (!isWorthMoving(large, logs, written, isCrowded ? 1 / 4 : 1 / 2)) return moves;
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
    freed = Math.max(freed, written.bytes - before.bytes + (written.records - before.records) * ALONE_BYTES);
  }
  for (const { index } of all) freed -= index.bytes + index.records * ALONE_BYTES;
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
