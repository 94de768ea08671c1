/** A store's own metadata, such as its revision and its lease clock. Every command saves it, as one row. */
import { ByteReader, ByteWriter } from '#shared/machine/bytes.ts';
import type { Place } from './events.ts';
import { COMMON, KIND, rowKey } from './rows.ts';

export interface Head {
  /** The revision of the last change of a key. Readers see no event above it. An empty store is at 1. */
  revision: number;
  /** Revisions below this one cannot be read. It is −1 before the first compaction. */
  compacted: number;
  /** The revision of the last compaction whose obsolete events have all been removed, or −1. */
  swept: number;
  /** Where the next sweep begins. No sweep has looked at a later revision. */
  sweepAt: Place;
  /** The number of the generation that clients see. */
  generation: number;
  /** Whether rows of replaced or abandoned generations are still to be swept. */
  hasLeftovers: boolean;
  /** The highest Paxos ballot round that any command has carried. Clients see it as `raftTerm`. */
  round: number;
  /** The lease clock (`lease-clock.ts`), in milliseconds since an arbitrary origin. */
  clock: number;
  /** The maximum by which the next command may advance the lease clock, in milliseconds. */
  stepMax: number;
  /** How many leases were granted or renewed by commands that did not advance the clock. */
  unmoved: number;
}

/** The minimum value of `stepMax`, in milliseconds. */
export const STEP_MS = 1_000;

export const HEAD_KEY = rowKey(COMMON, KIND.head);

export function newHead(): Head {
  const history = { revision: 1, compacted: -1, swept: -1, sweepAt: { revision: 0, sub: 0 } };
  return { ...history, generation: 1, hasLeftovers: false, round: 0, clock: 0, stepMax: STEP_MS, unmoved: 0 };
}

export function encodeHead(head: Head): Uint8Array {
  const to = new ByteWriter(64)
    .varint(head.revision)
    .varint(head.compacted + 1)
    .varint(head.swept + 1);
  to.varint(head.sweepAt.revision).varint(head.sweepAt.sub).varint(head.generation).varint(Number(head.hasLeftovers));
  return to.varint(head.round).varint(head.clock).varint(head.stepMax).varint(head.unmoved).done();
}

export function decodeHead(row: Uint8Array): Head {
  const from = new ByteReader(row, 'the head of the store');
  return {
    revision: from.varint(),
    compacted: from.varint() - 1,
    swept: from.varint() - 1,
    sweepAt: { revision: from.varint(), sub: from.varint() },
    generation: from.varint(),
    hasLeftovers: from.varint() === 1,
    round: from.varint(),
    clock: from.varint(),
    stepMax: from.varint(),
    unmoved: from.varint(),
  };
}
