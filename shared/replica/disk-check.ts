/** Reads a log as it is on disk, to find what changed there before somebody needs it (R16). */
import { partOf } from '../base/bytes.ts';
import { Contents } from './contents.ts';
import { Damage } from './damage.ts';
import { readState } from './head.ts';
import { describeKey } from './machine-state.ts';
import { CONTENT_KINDS, keys, KINDS, nameOfKind, PREFIX_BYTES } from './rows.ts';
import type { RowSnapshot } from './rows.ts';

/**
 * Reads every row of the log with this number. Yields the size of each, so that the caller can pause. Throws `Damage`, with the name of the
 * row, if one changed, and if entries, digests or rows of the state machine are missing. `block`: slots between two digests.
 */
export function* checkLog(rows: RowSnapshot, log: string, number: number, block: number): Generator<number, void> {
  const contents = new Contents();
  for (const kind of CONTENT_KINDS)
    for (const { key, value } of rows.range(...keys.ofLog(kind, number))) {
      const rest = partOf(key, PREFIX_BYTES);
      if (value.length === 0) throw new Damage(log, `has a damaged row: ${nameOfKind(kind)} ${describeKey(rest)}`);
      const missing = contents.add(kind, { key: rest, value });
      if (missing !== undefined) throw new Damage(log, missing);
      yield key.length + value.length;
    }
  for (const { value } of rows.range(...keys.ofLog(KINDS.state, number))) {
    const state = readState(number, value);
    if (state === undefined || state.stopped !== undefined) throw new Damage(log, 'has a damaged row: its progress', 0);
    const missing = contents.missing(state, block);
    if (missing !== undefined) throw new Damage(log, missing);
  }
}

/** Goes through the sizes of a check, and yields whenever they add up to `bytes`. */
export function* paced(sizes: Iterable<number>, bytes: number): Generator<void, void> {
  let left = bytes;
  for (const size of sizes) {
    left -= size;
    if (left > 0) continue;
    left = bytes;
    yield;
  }
}
