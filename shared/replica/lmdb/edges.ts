/**
 * A key that changed on disk and is still in order lies where the sound one did: right beside a lookup that misses it, or at the edge of
 * a range that lacks it. Its checksum covers the key. So a read of a state machine's rows checks the rows at its edges, too (R16). Other
 * rows of a log are numbered or counted.
 */
import { toHex } from '../../machine/bytes.ts';
import { RowSum } from '../../machine/row-sum.ts';
import type { Row } from '../../machine/state-machine.ts';
import { ROWS_DIFFER } from '../contents.ts';
import { Damage } from '../damage.ts';
import { readState } from '../head.ts';
import { keys, KINDS, logInKey, PREFIX_BYTES } from '../rows.ts';

/** The rows as the read sees them. A damaged one has an empty value. */
export interface SeenRows {
  get(key: Uint8Array): Uint8Array | undefined;
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
}

/** The number of the log whose state machine has a row with this key; undefined for other keys. */
export function machineOfKey(key: Uint8Array): number | undefined {
  return key[0] === KINDS.machine && key.length >= PREFIX_BYTES ? logInKey(key) : undefined;
}

export class Edges {
  /** Damaged rows, each with a log to which it does not belong. */
  readonly #foreign = new Set<string>();

  /** Throws `Damage` if the row with this key is damaged, and may be one of the log with this number. */
  check(rows: SeenRows, log: number, key: Uint8Array): void {
    if ((rows.get(key)?.length ?? 0) > 0) return;
    const name = `${log} ${toHex(key)}`;
    const state = this.#foreign.has(name) ? undefined : rows.get(keys.state(log));
    const entry = state === undefined ? undefined : readState(log, state);
    // Without its progress, a log is new, or its rows are being removed.
    if (entry === undefined) return;
    if (machineOfKey(key) === log) throw new Damage(entry.name, 'has a damaged row in its state machine');
    // The number of the log may be what has changed in the key. Only the fingerprint tells, and damage to one log must not stop the next.
    if (!sumOf(rows, log, entry.sum).equals(entry.sum)) throw new Damage(entry.name, ROWS_DIFFER);
    this.#foreign.add(name);
  }
}

function sumOf(rows: SeenRows, log: number, { version }: RowSum): RowSum {
  const sum = new RowSum(version);
  for (const { key, value } of rows.range(...keys.machines(log))) sum.add({ key: key.subarray(PREFIX_BYTES), value });
  return sum;
}
