/** The in-memory state of a store. It is derived from the store's rows, and only commands change it. */
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { RemainingCounts } from './counts.ts';
import { Refusal } from './errors.ts';
import type { Place } from './events.ts';
import { Generation } from './generation.ts';
import { decodeHead, HEAD_KEY, newHead } from './head.ts';
import type { Head } from './head.ts';
import { Members } from './members.ts';
import { COMMON, END_OF_ROWS, generationIn, KIND, kindIn, rowKey } from './rows.ts';
import type { StoreRows } from './rows.ts';
import { Pace } from './steps.ts';

/** The progress of a store's installs, which is saved as one JSON row. */
export interface Installs {
  /** The number of the most recently started install. Its generation has the number `last + 1`. */
  last: number;
  /** The progress of that install, until it is published or discarded. */
  staged?: Staged | undefined;
  /** The last published install and its response, kept in case the publish step is retried. */
  published?: { readonly id: number; readonly answer: unknown };
}

export interface Staged {
  readonly replace: boolean;
  /** The time on the lease clock from which the TTLs of the staged leases run. */
  readonly clock: number;
  /** How many parts and events have arrived. */
  parts: number;
  events: number;
  /** The greatest revision of a staged key. */
  revision: number;
}

const INSTALLS_KEY = rowKey(COMMON, KIND.install);

export class StoreState {
  readonly rows: StoreRows;
  readonly members: Members;
  readonly counts = new RemainingCounts();
  /**
   * Decides when applying must yield. All requests share it, because many medium-sized requests in one command add up.
   */
  readonly pace = new Pace();
  head: Head = newHead();
  /** The generation that clients see. */
  live: Generation;
  /** The generation that an install is filling, if one is in progress. */
  staged: Generation | undefined;
  installs: Installs = { last: 0 };
  /** True while a request has written events that it has not published yet. */
  isChanging = false;
  #isClosed = false;

  constructor(rows: StoreRows) {
    this.rows = rows;
    this.members = new Members(rows);
    this.live = new Generation(rows, this.head.generation);
  }

  /** An estimate of the memory that the indexes take. */
  get memoryBytes(): number {
    return this.live.memoryBytes + (this.staged?.memoryBytes ?? 0);
  }

  /**
   * Loads one row at startup. The rows of generation 0 come first, and say which generations are live and staged. Rows
   * of other generations are ignored until they are swept.
   */
  loadRow(key: Uint8Array, value: Uint8Array): void {
    const generation = generationIn(key);
    if (generation === this.live.number) this.live.loadRow(key, value);
    else if (generation === this.staged?.number) this.staged.loadRow(key, value);
    else if (generation !== COMMON) return;
    else if (kindIn(key) === KIND.head) {
      this.head = decodeHead(value);
      this.live = new Generation(this.rows, this.head.generation);
    } else if (kindIn(key) === KIND.install) {
      this.installs = decodeJson(value) as Installs;
      this.staged = this.installs.staged && new Generation(this.rows, this.installs.last + 1);
    } else this.members.loadRow(key, value);
  }

  saveInstalls(): void {
    // List the properties in a fixed order. The row must be identical at all learners, but the object's own order
    // depends on whether it was loaded from disk.
    const { last, staged, published } = this.installs;
    this.rows.set(INSTALLS_KEY, encodeJson({ last, staged, published }));
  }

  /** Call this when the replica replaces or drops the store's rows. Reads in progress then fail. */
  close(): void {
    this.#isClosed = true;
    this.isChanging = false;
  }

  /**
   * Throws a Refusal if events that a reader at `place` may need have been removed. A long read calls this after each
   * yield.
   */
  requireReadable(generation: Generation, place: Place): void {
    if (this.#isClosed || generation !== this.live || this.head.sweepAt.revision >= place.revision)
      throw new Refusal('mvcc: required revision has been compacted');
  }
}

/**
 * Returns the row ranges in which a crash during a command may have left events above the saved revision. They must be
 * deleted at startup, before that command is applied again.
 */
export function unpublishedEvents(rows: Pick<StoreRows, 'get'>): [from: Uint8Array, below: Uint8Array][] {
  const [headRow, installsRow] = [rows.get(HEAD_KEY), rows.get(INSTALLS_KEY)];
  const head = headRow === undefined ? newHead() : decodeHead(headRow);
  const { last, staged } = installsRow === undefined ? { last: 0 } : (decodeJson(installsRow) as Installs);
  const above = (generation: number, revision: number): [Uint8Array, Uint8Array] => {
    const first = Buffer.alloc(8);
    first.writeBigUInt64BE(BigInt(revision + 1));
    return [rowKey(generation, KIND.event, first), rowKey(generation, KIND.event + 1)];
  };
  const ranges = [above(head.generation, head.revision)];
  // The interrupted command may also have published an install, even one that it started itself, and then written keys
  // in the new generation.
  if (staged !== undefined) ranges.push(above(last + 1, staged.revision));
  return [...ranges, [rowKey(last + 2, 0), END_OF_ROWS]];
}
