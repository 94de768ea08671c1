/** One number for all keys and values of a revision: equal at all learners, whatever is compacted or swept. */
import { RowSum } from '../machine/row-sum.ts';
import type { ReadableRows } from '../machine/state-machine.ts';
import { Refusal } from './errors.ts';
import { boundsOf, eachKey, PAUSE_BYTES, withValue } from './reading.ts';
import type { Found, Readable } from './reading.ts';
import { writeKey } from './rows.ts';
import type { Steps } from './steps.ts';

const ZERO = Uint8Array.of(0);

/** `wanted`: 0 for the present revision. Throws a Refusal for one that cannot be read. */
export function* hashAt(
  rows: ReadableRows,
  now: Readable,
  wanted: bigint,
): Steps<{ readonly hash: number; readonly revision: number }> {
  if (wanted > now.revision) throw new Refusal('mvcc: required revision is a future revision');
  const revision = wanted <= 0n ? now.revision : Number(wanted);
  if (revision < now.compacted) throw new Refusal('mvcc: required revision has been compacted');
  // People compare what this answers with what it answered before an upgrade.
  const sum = new RowSum(1);
  const found: Found[] = [];
  const keys = eachKey(rows, now, boundsOf(ZERO, ZERO), revision, (each) => found.push(each));
  // A page of them at a time: a store may have more than fit into memory.
  for (let isLast = false; !isLast;) {
    isLast = keys.next().done === true;
    let bytes = 0;
    for (const each of found.splice(0)) {
      sum.add({ key: each.key, value: writeKey(each.state) });
      sum.add({ key: each.key, value: withValue(rows, each).value });
      bytes += each.state.size;
      if (bytes < PAUSE_BYTES) continue;
      bytes = 0;
      yield;
    }
    yield;
  }
  return { hash: (sum.high ^ sum.low) >>> 0, revision };
}
