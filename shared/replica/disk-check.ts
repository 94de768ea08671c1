/** Reads a log as it is on disk, to find what changed there before somebody needs it (R16). */
import { after, partOf } from '../base/bytes.ts';
import { Contents } from './contents.ts';
import { Damage } from './damage.ts';
import { readState } from './head.ts';
import { describeKey } from './machine-state.ts';
import { CONTENT_KINDS, keys, KINDS, nameOfKind, PREFIX_BYTES } from './rows.ts';
import type { Rows, RowSnapshot } from './rows.ts';

/** Bytes that are read between two pauses. */
const CHECKED_AT_ONCE = 256 * 1024;

/**
 * Reads every row of the log with this number. Yields now and then, so that the caller can pause. Throws `Damage`, with the name of the
 * row, if one changed, and if entries, digests or rows of the state machine are missing. Damage to entries and digests is thrown only
 * at the end, when it is known whether all above it is sound. `block`: slots between two digests.
 *
 * Only a snapshot shows that a row is missing. But the file grows by all that is written while one is open. So on a disk that is short of
 * space, the check goes on with the checksums alone, and takes a snapshot again only to judge a damaged row.
 */
export function* checkLog(rows: Rows, log: string, number: number, block: number): Generator<void, void> {
  function* checkWhole(givesWay: boolean): Generator<void, boolean> {
    const snapshot = rows.snapshot();
    try {
      for (const _pause of checkSnapshot(snapshot, log, number, block)) {
        yield;
        if (givesWay && snapshot.isTooCostly?.() === true) return false;
      }
      return true;
    } finally {
      snapshot.close();
    }
  }
  if (yield* checkWhole(true)) return;
  if (yield* hasDamagedRow(rows, number)) yield* checkWhole(false);
}

/** Keeps nothing open while it pauses. */
function* hasDamagedRow(rows: Rows, number: number): Generator<void, boolean> {
  for (const kind of [KINDS.state, ...CONTENT_KINDS]) {
    const [first, below] = keys.ofLog(kind, number);
    for (let from: Uint8Array | undefined = first; from !== undefined; yield) {
      const some = rows.range(from, below);
      let left = CHECKED_AT_ONCE;
      from = undefined;
      for (const { key, value } of some) {
        if (value.length === 0) return true;
        left -= key.length + value.length;
        if (left > 0) continue;
        from = after(key);
        break;
      }
    }
  }
  return false;
}

/** Checks the keys of all logs: see `Rows.checkKeys`. It tells `onFailed` instead of throwing. */
export function* checkKeys(rows: Rows, onFailed: (error: Error) => void): Generator<void, void> {
  try {
    yield* rows.checkKeys?.() ?? [];
  } catch (error) {
    onFailed(error instanceof Error ? error : new Error(String(error)));
  }
}

function* checkSnapshot(rows: RowSnapshot, log: string, number: number, block: number): Generator<void, void> {
  const contents = new Contents();
  let left = CHECKED_AT_ONCE;
  let gap: string | undefined;
  for (const kind of CONTENT_KINDS)
    for (const { key, value } of rows.range(...keys.ofLog(kind, number))) {
      const rest = partOf(key, PREFIX_BYTES);
      if (value.length > 0) gap = contents.add(kind, { key: rest, value }) ?? gap;
      else {
        gap = `has a damaged row: ${nameOfKind(kind)} ${describeKey(rest)}`;
        if (kind !== KINDS.batch && kind !== KINDS.checkpoint) throw new Damage(log, gap);
        contents.skip(kind);
      }
      left -= key.length + value.length;
      if (left > 0) continue;
      left = CHECKED_AT_ONCE;
      yield;
    }
  for (const { value } of rows.range(...keys.ofLog(KINDS.state, number))) {
    const state = readState(number, value);
    if (state === undefined || state.stopped !== undefined) throw new Damage(log, 'has a damaged row: its progress', 0);
    const missing = contents.missing(state, block);
    if (missing === undefined) return;
    const first = Math.max(state.first, contents.wholeFrom(block));
    const isRestSound = contents.missing({ ...state, first }, block) === undefined;
    throw new Damage(log, gap ?? missing, undefined, isRestSound ? first : Infinity);
  }
}
