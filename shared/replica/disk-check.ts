/** Reads a log as it is on disk, to find what changed there before somebody needs it (R16). */
import { after, partOf } from '../base/bytes.ts';
import type { Row } from '../machine/state-machine.ts';
import { Contents } from './contents.ts';
import { Damage } from './damage.ts';
import { readState } from './head.ts';
import { describeKey } from './log-rows.ts';
import { CONTENT_KINDS, keys, KINDS, nameOfKind, numberInKey, PREFIX_BYTES } from './rows.ts';
import type { Rows, RowSnapshot } from './rows.ts';

/** Bytes that are read between two pauses. */
export const CHECKED_AT_ONCE = 256 * 1024;
const PROGRESS_DAMAGED = 'has a damaged row: its progress';

/**
 * Reads every row of the log with this number. Yields now and then, so that the caller can pause. Throws `Damage`, with the name of the
 * row, if one changed, and if entries, digests or rows of the state machine are missing. Damage to entries and digests is thrown only
 * at the end, when it is known whether all above it is sound. `block`: slots between two digests.
 *
 * Only a snapshot shows that a row is missing. But the file grows by all that is written while one is open. So on a disk that is short of
 * space, the check goes on with the checksums alone.
 */
export function* checkLog(rows: Rows, log: string, number: number, block: number): Generator<void, void> {
  const snapshot = rows.snapshot();
  let isTooCostly = false;
  try {
    for (const _pause of checkSnapshot(snapshot, log, number, block)) {
      yield;
      isTooCostly = snapshot.isTooCostly?.() === true;
      if (isTooCostly) break;
    }
  } finally {
    snapshot.close();
  }
  if (isTooCostly) yield* checkSums(rows, log, number, block);
}

/** Like `rows.range`, but no cursor stays open between two rows, so the caller may pause. */
export function* inPages(rows: Pick<Rows, 'range'>, first: Uint8Array, below: Uint8Array): Generator<Row, void> {
  for (let from: Uint8Array | undefined = first; from !== undefined;) {
    const rest = rows.range(from, below);
    const page: Row[] = [];
    let left = CHECKED_AT_ONCE;
    from = undefined;
    for (const row of rest) {
      page.push(row);
      left -= row.key.length + row.value.length;
      if (left > 0) continue;
      from = after(row.key);
      break;
    }
    yield* page;
  }
}

/** As `checkLog` without a snapshot: it finds rows that changed, but not those that are missing. */
export function* checkSums(rows: Rows, log: string, number: number, block: number): Generator<void, void> {
  let what: string | undefined;
  let below = 0;
  for (const kind of [KINDS.state, ...CONTENT_KINDS]) {
    const { damaged, next } = yield* lastDamage(rows, kind, number);
    if (damaged === undefined) continue;
    what = kind === KINDS.state ? PROGRESS_DAMAGED : damagedRow(kind, damaged);
    if (kind !== KINDS.batch && kind !== KINDS.checkpoint)
      throw new Damage(log, what, kind === KINDS.state ? 0 : undefined);
    // The key of the damaged row may be what changed, so the next one says where the sound rows begin.
    below = Math.max(below, next === undefined ? Infinity : numberInKey(next) * (kind === KINDS.batch ? 1 : block));
  }
  if (what !== undefined) throw new Damage(log, what, undefined, below);
}

/** The keys of the last damaged row of a kind, and of the row after it. Keeps nothing open while it pauses. */
function* lastDamage(
  rows: Rows,
  kind: number,
  number: number,
): Generator<void, { damaged?: Uint8Array; next?: Uint8Array }> {
  let found: { damaged?: Uint8Array; next?: Uint8Array } = {};
  let left = CHECKED_AT_ONCE;
  for (const { key, value } of inPages(rows, ...keys.ofLog(kind, number))) {
    if (value.length === 0) found = { damaged: key };
    else found.next ??= key;
    left -= key.length + value.length;
    if (left > 0) continue;
    left = CHECKED_AT_ONCE;
    yield;
  }
  yield;
  return found;
}

function damagedRow(kind: number, key: Uint8Array): string {
  if (kind === KINDS.batch && key.length === keys.batch(0, 0).length)
    return `has a damaged row: batch at slot ${numberInKey(key)}`;
  return `has a damaged row: ${nameOfKind(kind)} ${describeKey(partOf(key, PREFIX_BYTES))}`;
}

/** Checks the keys of all logs: see `Rows.checkKeys`. It tells `onFailed` instead of throwing. */
export function* checkKeys(rows: Rows, onFailed: (error: Error) => void): Generator<void, void> {
  try {
    yield* rows.checkKeys?.() ?? [];
  } catch (error) {
    onFailed(error instanceof Error ? error : new Error(String(error)));
  }
}

function* checkSnapshot(
  rows: Pick<RowSnapshot, 'range'>,
  log: string,
  number: number,
  block: number,
): Generator<void, void> {
  const contents = new Contents();
  const states = [...rows.range(...keys.ofLog(KINDS.state, number))];
  for (const row of states) contents.add(KINDS.state, row);
  let left = CHECKED_AT_ONCE;
  let gap: string | undefined;
  for (const kind of CONTENT_KINDS)
    for (const { key, value } of rows.range(...keys.ofLog(kind, number))) {
      if (value.length > 0) gap = contents.add(kind, { key: partOf(key, PREFIX_BYTES), value }) ?? gap;
      else {
        gap = damagedRow(kind, key);
        if (kind !== KINDS.batch && kind !== KINDS.checkpoint) throw new Damage(log, gap);
        contents.skip(kind);
      }
      left -= key.length + value.length;
      if (left > 0) continue;
      left = CHECKED_AT_ONCE;
      yield;
    }
  for (const { value } of states) {
    const state = readState(number, value);
    if (state === undefined || state.stopped !== undefined) throw new Damage(log, PROGRESS_DAMAGED, 0);
    const missing = contents.missing(state, block);
    if (missing === undefined) return;
    const first = Math.max(state.first, contents.wholeFrom(block));
    const isRestSound = contents.missing({ ...state, first }, block) === undefined;
    throw new Damage(log, gap ?? missing, undefined, isRestSound ? first : Infinity);
  }
}
