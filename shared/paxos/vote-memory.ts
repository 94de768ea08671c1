/**
 * Bounds the memory of the votes that a learner holds (R14). A log always takes the votes for its next slot, and there may be
 * 100,000 logs, so the limits for taking votes are not enough. Forgetting votes is safe: acceptors keep them, and the learner fetches them again.
 */
import type { Batch } from '../base/batch.ts';
import type { LearnerLog } from './learner-log.ts';

/** What a tally counts for without its value. It takes less, but of the heap, which is scarcer than the memory of values. */
const TALLY_BYTES = 1024;

/** The memory is measured after votes that may have taken so much of it. */
const MEASURE_AFTER_BYTES = 32 * 1024 * 1024;
const NONE: readonly LearnerLog[] = [];

export class VoteMemory {
  #unmeasuredBytes = 0;

  /** A tally was made or changed. */
  onTally(): void {
    this.#unmeasuredBytes += TALLY_BYTES;
  }

  /** The batch as tallies may hold it: in a buffer of at most twice its size. */
  keep(batch: Batch): Batch {
    this.#unmeasuredBytes += 2 * batch.bytes.length;
    return batch.kept();
  }

  /** The logs whose votes must go now. It looks at them only after many votes. */
  excess(logs: Iterable<LearnerLog>, heldBytes: number): readonly LearnerLog[] {
    if (this.#unmeasuredBytes < MEASURE_AFTER_BYTES) return NONE;
    this.#unmeasuredBytes = 0;
    return largestBeyond(logs, 2 * heldBytes);
  }
}

function largestBeyond(logs: Iterable<LearnerLog>, bytesMax: number): LearnerLog[] {
  const measured = [...logs].filter(({ tallies }) => tallies.size > 0).map((log) => ({ log, bytes: memoryOf(log) }));
  const beyond: LearnerLog[] = [];
  let sum = 0;
  for (const { log, bytes } of measured.sort((a, b) => a.bytes - b.bytes)) {
    sum += bytes;
    if (sum > bytesMax) beyond.push(log);
  }
  return beyond;
}

/** A part of a batch keeps all of its buffer. */
function memoryOf(log: LearnerLog): number {
  const buffers = new Set<ArrayBufferLike>();
  let bytes = 0;
  for (const { value: tallies } of log.tallies) {
    bytes += tallies.length * TALLY_BYTES;
    for (const { batch } of tallies) if (batch !== undefined) buffers.add(batch.bytes.buffer);
  }
  for (const { byteLength } of buffers) bytes += byteLength;
  return bytes;
}
