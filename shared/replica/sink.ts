/** Turns what applying a batch brings about into rows, for the next save. */
import type { RowBuffer } from './buffer.ts';
import { writeState } from './head.ts';
import type { LogEntry } from './head.ts';
import type { ApplySink } from './log-state.ts';
import { keys } from './rows.ts';
import type { Saver } from './saver.ts';
import type { ReplicaEvent } from './types.ts';

export function sinkOf(
  entry: LogEntry,
  buffer: RowBuffer,
  saver: Saver,
  tell: (event: ReplicaEvent) => void,
): ApplySink {
  const { name, number } = entry;
  return {
    checkpoint: (k, digest) => {
      buffer.put(keys.checkpoint(number, k), digest);
    },
    result: (slot, command, result) => {
      tell({ kind: 'result', log: name, slot, command, result });
    },
    applied: (first, next, record) => {
      // What can fail comes first: a batch that is saved without its progress looks like damage.
      const bytes = entry.bytes + record.length;
      const stateKey = keys.state(number);
      const state = writeState(entry, next, bytes);
      buffer.put(keys.batch(number, first), record);
      buffer.put(stateKey, state);
      entry.bytes = bytes;
      entry.next = next;
      saver.touch(entry);
    },
  };
}
