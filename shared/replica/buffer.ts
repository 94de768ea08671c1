/**
 * Rows whose latest changes are in memory only. All reads go through the buffer, so a change can be read at once; the disk follows, one
 * transaction at a time. Answers therefore do not wait for a disk that has space: what was chosen is durable at the acceptors.
 */
import { after, fnv1a } from '../base/bytes.ts';
import type { Passed, Row } from '../machine/state-machine.ts';
import { Changes, Effort, merge } from './changes.ts';
import { KeptRows } from './kept.ts';
import type { Amount, Change, Rows, RowSnapshot } from './rows.ts';
import type { Shortage } from './types.ts';

/** A look at the disk takes too long for each small command, so there is one after so many bytes of changes. */
const UNCHECKED_BYTES = 64 * 1024;
/** While so many bytes are being saved, nobody can tell what space will be left afterwards. */
const LARGE_SAVE_BYTES = 4 * 1024 * 1024;

export interface Readable extends Pick<RowBuffer, 'range' | 'pass' | 'effort'> {
  /** `hash`: `fnv1a` of the key. `mayKeep`: false for a row that nobody is likely to read again. */
  get(key: Uint8Array, hash?: number, mayKeep?: boolean): Uint8Array | undefined;
}

export class RowBuffer {
  /** Shared by all reads of rows, snapshots included. Nobody else can reset it within a step of one of them. */
  readonly effort = new Effort();
  readonly #rows: Rows;
  /** Changes since the last transaction began. */
  #fresh = new Changes();
  /** The changes of the transaction that is being committed. They are read from here until it is done. */
  #leaving = new Changes();
  /** The bytes of `#fresh` when the disk last had space for them; negative if that was before they began. */
  #checkedBytes = 0;
  readonly #kept: KeptRows;

  /** The same rows, from memory if they were read before. Only for rows that change through `put` alone. */
  readonly cached: Readable = {
    effort: this.effort,
    get: (key, hash = fnv1a(key), mayKeep = true) => {
      const change = this.#changeOf(key, hash);
      return change === undefined ? this.#kept.get(key, hash, mayKeep) : change.value;
    },
    range: (from, below) => this.range(from, below),
    pass: (from, below, most) => this.pass(from, below, most),
  };

  constructor(rows: Rows) {
    this.#rows = rows;
    this.#kept = new KeptRows(rows);
  }

  /** Approximate memory of the changes that are not committed yet, in bytes. */
  get bytes(): number {
    return this.#fresh.bytes + this.#leaving.bytes;
  }

  /** Whether the changes of a command can join the others without waiting for space. */
  takes(command: Pick<Changes, 'amount' | 'bytes'>): boolean {
    const bytes = this.#fresh.bytes + command.bytes;
    if (bytes - this.#checkedBytes < UNCHECKED_BYTES) return true;
    if (this.shortageFor(command.amount) !== undefined) return false;
    this.#checkedBytes = bytes;
    return true;
  }

  /** A save cannot be split, and one that does not fit holds up all logs. So a command that would make it too large must wait outside. */
  shortageFor(command: Amount | undefined): Shortage | undefined {
    if (command === undefined || this.#rows.hasSpaceFor?.(command, this.#fresh.amount) !== false) return undefined;
    return this.bytes >= LARGE_SAVE_BYTES || this.#rows.hasSpaceFor(command) ? 'save' : 'space';
  }

  /** Writes a row, or removes it if the value is undefined. Neither key nor value may change afterwards. */
  put(key: Uint8Array, value: Uint8Array | undefined, hash = fnv1a(key)): void {
    this.#fresh.put(key, value, hash);
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const change = this.#changeOf(key, fnv1a(key));
    return change === undefined ? this.#rows.get(key) : change.value;
  }

  /** The latest change of a row that is not on disk yet. */
  #changeOf(key: Uint8Array, hash: number): Change | undefined {
    return this.#fresh.get(key, hash) ?? this.#leaving.get(key, hash);
  }

  /** Rows with from ≤ key < below, ascending. Finish or leave the loop before anything else reads or writes. */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    const leaving = this.#leaving.over(this.#rows.range(from, below), from, below, this.effort);
    return this.#fresh.over(leaving, from, below, this.effort);
  }

  /** Passes over up to `most` rows on disk, and counts what is there now in their place. */
  pass(from: Uint8Array, below: Uint8Array, most: number): Passed {
    const layers = [this.#leaving, this.#fresh];
    const isOnDisk = (key: Uint8Array): boolean => this.#rows.get(key) !== undefined;
    return passed((end) => this.#rows.pass(from, end, most), from, below, layers, isOnDisk);
  }

  /** The last row with from ≤ key ≤ to. */
  lastUpTo(from: Uint8Array, to: Uint8Array): Row | undefined {
    const leaving = merge(this.#leaving.descending(from, to), this.#rows.descending(from, to), -1);
    for (const row of merge(this.#fresh.descending(from, to), leaving, -1)) return row;
    return undefined;
  }

  /** The rows as they are now, committed or not, whatever is written later. It needs space on disk until it is closed. */
  snapshot(): RowSnapshot {
    const disk = this.#rows.snapshot();
    // The changes that are leaving may be on disk already: they do not change it again.
    const [leaving, fresh] = [this.#leaving, this.#fresh.copy()];
    return {
      get: (key) => {
        const below = after(key);
        const change = fresh.within(key, below)[0] ?? leaving.within(key, below)[0];
        return change === undefined ? disk.get(key) : change.value;
      },
      range: (from, below) =>
        fresh.over(leaving.over(disk.range(from, below), from, below, this.effort), from, below, this.effort),
      pass: (from, below, most) =>
        passed(
          (end) => disk.pass(from, end, most),
          from,
          below,
          [leaving, fresh],
          (key) => disk.get(key) !== undefined,
        ),
      isTooCostly: () => disk.isTooCostly?.() === true,
      close: () => {
        disk.close();
      },
    };
  }

  /** Writes all changes so far in one transaction. Resolves when it is committed. Call it again only after that. */
  async commit(): Promise<void> {
    this.#checkedBytes -= this.#fresh.bytes;
    this.#leaving = this.#fresh;
    this.#fresh = new Changes();
    await this.#rows.commit(this.#leaving.all);
    this.#kept.follow(this.#leaving);
    this.#leaving = new Changes();
  }

  /** Resolves when everything committed before is on disk. */
  flush(): Promise<void> {
    return this.#rows.flush();
  }
}

/** Each change has to be looked up on disk. After so many of a layer, others have their turn. */
const CHANGED_MAX = 500;

/** The count with the changes in it. `pass`: passes over what is on disk up to a key. `layers`: the earlier ones first. */
function passed(
  pass: (end: Uint8Array) => Passed,
  from: Uint8Array,
  below: Uint8Array,
  layers: readonly Pick<Changes, 'within'>[],
  isOnDisk: (key: Uint8Array) => boolean,
): Passed {
  const end = layers.reduce((least, layer) => layer.within(from, least)[CHANGED_MAX]?.key ?? least, below);
  const { count, next = end === below ? undefined : end } = pass(end);
  const changed = new Changes();
  for (const layer of layers) for (const { key, value } of layer.within(from, next ?? end)) changed.put(key, value);
  let now = count;
  for (const { key, value } of changed.all) now += Number(value !== undefined) - Number(isOnDisk(key));
  return { count: now, next };
}
