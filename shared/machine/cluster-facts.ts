/**
 * Facts about the whole cluster that must outlive the restart of all members. They are one row of the state machine
 * `stores`, which only operators may change.
 *
 *   {"backup":"expected"}     the cluster is meant to have a backup, so the lack of one is a fault
 *   {"backup":"none"}         it is no longer meant to have one
 *   {"restoredAs":"ID"}       a restore has made this cluster; clients cannot send this command
 */
import { decodeJson, encodeJson, encodeText, parseObject, refusal } from './json.ts';
import type { ReadableRows, WritableRows } from './state-machine.ts';

export interface ClusterFacts {
  readonly backup?: 'expected' | 'none';
  /** The id that the latest restore gave to the cluster. */
  readonly restoredAs?: string;
}

/** The key of the row that holds the facts. It sorts before the names of all stores. */
const KEY = encodeText('!facts');

/**
 * Returns undefined if the command concerns a store instead of a fact. Throws INVALID_ARGUMENT for an invalid "backup"
 * value.
 */
export function parseFacts(command: Uint8Array): ClusterFacts | undefined {
  const { backup, restoredAs } = parseObject(command);
  if (typeof restoredAs === 'string') return { restoredAs };
  if (backup === undefined) return undefined;
  if (backup === 'expected' || backup === 'none') return { backup };
  throw refusal(command, '"backup" is "expected" or "none"');
}

export function readFacts(rows: ReadableRows): ClusterFacts {
  const row = rows.get(KEY);
  return row === undefined ? {} : (decodeJson(row) as ClusterFacts);
}

/** Merges `change` into the stored facts, and returns the result. */
export function updateFacts(rows: WritableRows, change: ClusterFacts): ClusterFacts {
  const facts = { ...readFacts(rows), ...change };
  rows.set(KEY, encodeJson(facts));
  return facts;
}
