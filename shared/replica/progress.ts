/** The row with a log's name and positions. It is saved in the same transaction as the rows that it describes. */
import { decodeText } from '#shared/base/text.ts';
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import { encodeText } from '#shared/machine/json.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import type { SumVersion } from '#shared/machine/row-sum.ts';

export interface Progress {
  readonly name: string;
  /** The log's number in this replica. A copy that replaces the log gets a new one. */
  readonly number: number;
  /** The entries from `first` up to `next` can be read. */
  first: number;
  next: number;
  /** Bytes of the stored entries. NaN after reading a row of format 1, until the replica has counted them. */
  bytes: number;
  /** The session rows reflect the entries below this slot. Loading the log replays the later ones. */
  saved: number;
  /**
   * `expired` is the greatest number of an expired session. `sessions` is the count of session rows, which format 1
   * lacks.
   */
  expired: number;
  sessions: number | undefined;
  /** The log has `requests` rows of unexpired request ids, from the slot `requestsFrom` on. */
  requestsFrom: number;
  requests: number;
  /** The slot of the last digest checkpoint. Loading the log hashes the later entries again. */
  checkpoint: number;
  /** Whether checkpoints are also taken after a number of bytes, not only after a number of slots. */
  hasByteCheckpoints: boolean;
  /** The fingerprint of the rows of the state machine or store. */
  sum: RowSum;
  /** Estimated memory of the store's index, recorded so that a learner knows the size before it loads the store. */
  indexBytes: number;
  /**
   * The id of the learner from which this log was copied, until other learners have confirmed its digest; otherwise 0.
   */
  source: number;
}

export function newProgress(name: string, number: number): Progress {
  const sessions = { saved: 0, expired: -1, sessions: 0, requestsFrom: 0, requests: 0 };
  const state = { checkpoint: 0, hasByteCheckpoints: false, sum: new RowSum(1), indexBytes: 0, source: 0 };
  return { name, number, first: 0, next: 0, bytes: 0, ...sessions, ...state };
}

export function encodeProgress(progress: Progress): Uint8Array {
  const { next, saved, expired, first, sum, bytes, sessions, checkpoint, hasByteCheckpoints, indexBytes, source } =
    progress;
  const name = encodeText(progress.name);
  const to = new ByteWriter(name.length + 64).varint(name.length).raw(name);
  for (const number of [next, saved, expired + 1, first, sum.high, sum.low, bytes]) to.varint(number);
  if (sessions === undefined) return to.done();
  for (const number of [sessions, sum.version, checkpoint, Number(hasByteCheckpoints), indexBytes, source])
    to.varint(number);
  if (progress.requests > 0) to.varint(progress.requestsFrom).varint(progress.requests);
  return to.done();
}

/**
 * Returns undefined for a corrupt row. Each format version appended fields, so a shorter row gets defaults for the
 * rest.
 */
export function decodeProgress(number: number, row: Uint8Array, blockSlots: number): Progress | undefined {
  try {
    const from = new ByteReader(row, 'the progress of a log');
    const name = decodeText(from.raw(from.varint()));
    const [next, saved, expired] = [from.varint(), from.varint(), from.varint() - 1];
    const later: number[] = [];
    while (!from.ended) later.push(from.varint());
    // Treat this log as damaged: Synod 0.1.0 had no state machines, and counted their commands as applied without
    // running them.
    if (later.length === 0 && next > 0 && name.startsWith(MACHINE_LOG_PREFIX)) return undefined;
    const [first = 0, high, low, bytes = NaN, sessions, version = 1, checkpoint = next - (next % blockSlots)] = later;
    const [byBytes, indexBytes = 0, source = 0, requestsFrom = 0, requests = 0] = later.slice(7);
    const state = { checkpoint, hasByteCheckpoints: byBytes === 1, sum: new RowSum(version as SumVersion, high, low) };
    const table = { saved, expired, sessions, requestsFrom, requests };
    return { name, number, first, next, bytes, ...table, ...state, indexBytes, source };
  } catch {
    return undefined;
  }
}
