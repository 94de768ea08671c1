/** Everything that a store holds in memory. It follows from the store's rows, and only commands change it. */
import { decodeJson, encodeJson } from '../machine/json.ts';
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

/** How far the installs of a store have come. */
export interface Installs {
  /** The number of the last install that began. Its generation has the next higher number. */
  last: number;
  /** That install, while it is under way. */
  staged?: Staged | undefined;
  /** The last install that was published, with its answer, in case the step is sent again. */
  published?: { readonly id: number; readonly answer: unknown };
}

export interface Staged {
  readonly replace: boolean;
  /** The time on the store's clock at which the staged leases begin. */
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
  /** All work of applying commands counts towards the same pauses, because a command may hold many requests of middle size. */
  readonly pace = new Pace();
  head: Head = newHead();
  /** What clients see. */
  live: Generation;
  /** What an install has staged so far. */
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

  /** The rows of the store itself come first, and say which generations count. Rows of others are waiting to be swept. */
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
    // The row must be the same at all learners, and the order of properties depends on when this one was loaded.
    const { last, staged, published } = this.installs;
    this.rows.set(INSTALLS_KEY, encodeJson({ last, staged, published }));
  }

  /** The replica has replaced or dropped these rows, so reads that are under way must end. */
  close(): void {
    this.#isClosed = true;
    this.isChanging = false;
  }

  /** A long read calls this after each pause. Throws a Refusal once events are gone that a reader of `place` may need. */
  requireReadable(generation: Generation, place: Place): void {
    if (this.#isClosed || generation !== this.live || this.head.sweepAt.revision >= place.revision)
      throw new Refusal('mvcc: required revision has been compacted');
  }
}

/**
 * The ranges of rows that a crash in the middle of a command may have left above the saved head. The command is applied again
 * after the start, and until then its events must not be there.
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
  // The same command may have published an install, even one that it began, and then written keys in the new generation.
  if (staged !== undefined) ranges.push(above(last + 1, staged.revision));
  return [...ranges, [rowKey(last + 2, 0), END_OF_ROWS]];
}
