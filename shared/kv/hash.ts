/**
 * etcd's `HashKV`: a hash of all keys and values at a revision. It is the same at all learners, regardless of
 * compaction.
 */
import { ByteWriter } from '#shared/machine/bytes.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import { ALL_KEYS } from './bounds.ts';
import type { KeyState } from './events.ts';
import { packIds } from './leases.ts';
import type { Reader } from './reader.ts';
import { Pace } from './steps.ts';
import type { Steps } from './steps.ts';

/** Operators compare hashes across upgrades, so neither the checksum algorithm nor `encodeState` may change. */
export function* hashKeys(reader: Reader): Steps<number> {
  const sum = new RowSum(1);
  const pace = new Pace();
  for (const page of reader.pages(ALL_KEYS)) {
    for (const { state } of page) {
      const { key, value } = reader.eventOf(state);
      sum.add({ key, value: encodeState(state) });
      sum.add({ key, value });
      if (pace.isPauseAfter(state.size)) yield;
    }
    yield;
  }
  return (sum.high ^ sum.low) >>> 0;
}

function encodeState({ revision, sub, create, version, lease, size }: KeyState): Uint8Array {
  const to = new ByteWriter(32).varint(revision).varint(sub).varint(create).varint(version).varint(size);
  return (lease === 0n ? to.varint(0) : to.varint(1).raw(packIds([lease]))).done();
}
