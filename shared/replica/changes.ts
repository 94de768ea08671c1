/** Changes of rows that are not written yet, and how they change what a reader sees. */
import { compareBytes } from '../base/batch.ts';
import { after } from '../base/bytes.ts';
import { isBelow, textOfKey, withText } from '../base/key-text.ts';
import type { KeyText } from '../base/key-text.ts';
import { partitionPoint } from '../base/search.ts';
import type { Row } from '../machine/state-machine.ts';
import type { Amount, Change } from './rows.ts';

/** What a change needs in memory beyond its key and value, roughly. */
const CHANGE_BYTES = 200;

export interface TextChange extends Change {
  /** From `textOfKey`. */
  readonly text: string;
}

interface Entry extends TextChange {
  value: Uint8Array | undefined;
  /** It is in a run, and a range may hold it: so it does not change any more. */
  isSorted: boolean;
}

/** This many small rows take about 20 ms to read. */
const EFFORT_AT_ONCE = 10_000;

/** Counts what is read, in small rows. Ranges add the unsaved deletions that they pass over, which their readers do not see. */
export class Effort {
  count = 0;

  /** A key costs more than a value of its size: it is hashed and compared byte by byte. */
  add(key: Uint8Array, value: Uint8Array): void {
    this.count += 1 + (key.length >> 7) + (value.length >> 12);
  }

  /** Whether enough was read to pause. If so, the count starts again. */
  isMuch(): boolean {
    if (this.count < EFFORT_AT_ONCE) return false;
    this.count = 0;
    return true;
  }
}

/** How much longer than the next one a run is at least. */
const LONGER = 4;

/** One change for each key, the latest. */
export class Changes {
  readonly #byText = new Map<string, Entry>();
  /**
   * Runs of changes in the order of their keys, each much longer than the next: so a change moves only a few times, however often somebody puts
   * one and asks for the order again.
   */
  #runs: Entry[][] = [];
  /** Those that came since somebody asked for an order, and the one with the greatest key. */
  #unsorted: Entry[] = [];
  #greatest: Entry | undefined;
  #keyBytes = 0;
  bytes = 0;

  get amount(): Amount {
    const [rows, keyBytes] = [this.size, this.#keyBytes];
    return { rows, keyBytes, valueBytes: this.bytes - keyBytes - rows * CHANGE_BYTES };
  }

  get size(): number {
    return this.#byText.size;
  }

  /** A new list of all changes, in no particular order. */
  get all(): TextChange[] {
    return [...this.#byText.values()];
  }

  /** The changes as they are now, whatever is put later. */
  copy(): Pick<Changes, 'over' | 'within'> {
    const copy = new Changes();
    copy.#runs = this.#inOrder().map((run) => [...run]);
    return copy;
  }

  /** `text`: of the key. */
  get(text: string): Change | undefined {
    return this.#byText.get(text);
  }

  put(key: Uint8Array, value: Uint8Array | undefined, text = textOfKey(key)): void {
    const known = this.#byText.get(text);
    this.bytes += (value?.length ?? 0) - (known?.value?.length ?? 0);
    if (known === undefined) {
      const entry = { text, key, value, isSorted: false };
      this.#byText.set(text, entry);
      this.#unsorted.push(entry);
      if (this.#greatest === undefined || isBelow(this.#greatest, entry)) this.#greatest = entry;
      this.bytes += key.length + CHANGE_BYTES;
      this.#keyBytes += key.length;
    } else if (known.isSorted) this.#replace({ text, key: known.key, value, isSorted: true });
    else known.value = value;
  }

  /** These rows with the changes of from ≤ key < below as they are now, ascending. Without `below`, to the last one. */
  over(rows: Iterable<Row>, from: Uint8Array, below?: Uint8Array, effort?: Effort): Iterable<Row> {
    return this.#between(from, below).reduce<Iterable<Row>>((all, run) => merged(run, all, 1, effort), rows);
  }

  /** The changes with from ≤ key < below, ascending. */
  within(from: Uint8Array, below?: Uint8Array): readonly Change[] {
    const runs = this.#between(from, below);
    return runs.length > 1 ? runs.flat().sort(byKey) : (runs[0] ?? []);
  }

  /** Those with from ≤ key ≤ to, descending. */
  descending(from: Uint8Array, to: Uint8Array): readonly Change[] {
    return [...this.within(from, after(to))].reverse();
  }

  /** What each run has of this range, if anything. */
  #between(from: Uint8Array, below: Uint8Array | undefined): readonly Entry[][] {
    if (this.#runs.length === 0 && this.#unsorted.length === 0) return [];
    const [first, end] = [withText(from), below === undefined ? undefined : withText(below)];
    // After each command, a store looks for leases that are due. Their rows come after those of its keys, which need no order for that.
    const runs = this.#greatest === undefined || isBelow(this.#greatest, first) ? this.#runs : this.#inOrder();
    return runs
      .map((run) => run.slice(lowerBound(run, first), end === undefined ? run.length : lowerBound(run, end)))
      .filter((run) => run.length > 0);
  }

  /** Whatever goes through a range keeps the earlier one. */
  #replace(entry: Entry): void {
    this.#byText.set(entry.text, entry);
    for (const run of this.#runs) {
      const at = lowerBound(run, entry);
      if (run[at]?.text !== entry.text) continue;
      run[at] = entry;
      return;
    }
  }

  #inOrder(): readonly Entry[][] {
    if (this.#unsorted.length === 0) return this.#runs;
    let latest = this.#unsorted.sort(byKey);
    for (const entry of latest) entry.isSorted = true;
    this.#unsorted = [];
    this.#greatest = undefined;
    for (
      let run = this.#runs.at(-1);
      run !== undefined && run.length < LONGER * latest.length;
      run = this.#runs.at(-1)
    ) {
      latest = run.concat(latest).sort(byKey);
      this.#runs.pop();
    }
    this.#runs.push(latest);
    return this.#runs;
  }
}

/** No two have the same key. */
function byKey(a: Entry, b: Entry): number {
  return isBelow(a, b) ? -1 : 1;
}

/** The position of the first entry that is not below this key. */
function lowerBound(run: readonly Entry[], bound: KeyText): number {
  return partitionPoint(run, (entry) => isBelow(entry, bound));
}

/** The rows with the changes applied to them. Both are sorted: ascending for a `direction` of 1, descending for −1. */
export function merge(changes: readonly Change[], rows: Iterable<Row>, direction: 1 | -1): Iterable<Row> {
  return changes.length === 0 ? rows : merged(changes, rows, direction);
}

function* merged(changes: readonly Change[], rows: Iterable<Row>, direction: 1 | -1, effort?: Effort): Iterable<Row> {
  let at = 0;
  for (const row of rows) {
    let change = changes[at];
    let order = -1;
    while (change !== undefined && (order = direction * compareBytes(change.key, row.key)) < 0) {
      if (change.value !== undefined) yield { key: change.key, value: change.value };
      else if (effort !== undefined) effort.count++;
      change = changes[++at];
    }
    if (change === undefined || order > 0) yield row;
  }
  for (const { key, value } of changes.slice(at))
    if (value !== undefined) yield { key, value };
    else if (effort !== undefined) effort.count++;
}
