/**
 * Every learner builds the answers to the requests of a command, so they have a limit. It counts before anything
 * changes, by the sizes that the rows of keys name.
 */
import { compareBytes } from '../../base/batch.ts';
import { partitionPoint } from '../../base/search.ts';
import type { ReadableRows, WritableRows } from '../../machine/state-machine.ts';
import { RangeRequest_SortTarget as Target } from '../../wire/gen-store/etcd/rpc.ts';
import type { PutRequest, RangeRequest, RequestOp } from '../../wire/gen-store/etcd/rpc.ts';
import { boundsOf } from '../bounds.ts';
import type { Bounds } from '../bounds.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import { deletionsOf } from './deletions.ts';
import type { Extents } from './deletions.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { ATOMIC_VERSION, hasManyMarks, MARK_ABOVE } from './marks.ts';
import { eachKey, sizeOfKey, stateOf } from './reading.ts';
import type { AnswerRows, Found } from './reading.ts';
import type { Work } from './work.ts';

/** Of one request, and of all requests of a command. */
const BYTES_MAX = 16 * 1024 * 1024;
const COMMAND_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Rows that a transaction, and all of a command, may look at before it changes anything: those of all its ranges,
 * whether they are answered or counted. Up to version 8, also those of its deletions, and of keys that were deleted
 * before.
 */
const ROWS_MAX = 100_000;
const COMMAND_ROWS_MAX = 200_000;
/**
 * One that is looked up takes as long as so many that are read in order, and as one more for each so many bytes of a
 * large value.
 */
const LOOKUP = 10;
const ROW_BYTES = 1024;
const ROW_BYTES_BEFORE_3 = 4 * 1024;
/**
 * What each operation may look at whatever the others of the command do, so that nobody can have ordinary ones refused.
 * The budget of the command limits these rows (`work.ts`).
 */
const FREE = 4 * LOOKUP;
/** Rows between two pauses, where each range is too short for a pause of its own. */
const PAUSE_ROWS = 2_500;

/**
 * Keys that one command may delete without marks: all its changes are in memory until its end, some kilobytes for each
 * key. A single short key counts only for others.
 */
const DELETED_MAX = 20_000;

/** What a request needs of what its command has. */
interface Size {
  /** Of its answer. */
  readonly bytes: number;
  /** Keys that it deletes; long ones count as several. */
  readonly deleted: number;
  /** Rows that its ranges look at because it puts them itself: they are not there yet when the others are counted. */
  readonly ownRows?: number;
}

export class Answers {
  #deleted = 0;
  #bytes = 0;
  #rows = 0;
  #sincePause = 0;
  readonly #work: Work;
  readonly #rowBytes: number;
  /** Rows that a deletion may look at. It goes through its range twice. */
  readonly #deletionRowsMax: number;
  /**
   * Whether the keys of revoked leases count, and `ownRows`. Commands of version 1 must keep the results that they had.
   */
  readonly countsAll: boolean;
  readonly version: number;
  /** A deletion of more keys, by their weights, leaves a mark. */
  readonly markAbove: number;

  constructor(version: number, work: Work, markAbove = MARK_ABOVE) {
    this.version = version;
    this.markAbove = markAbove;
    this.#work = work;
    this.#deletionRowsMax = version >= 3 ? ROWS_MAX : Infinity;
    this.#rowBytes = version >= 3 ? ROW_BYTES : ROW_BYTES_BEFORE_3;
    this.countsAll = version >= 2;
  }

  /** Whether many rows were looked at since this was last true. */
  isTimeToPause(): boolean {
    if (this.#sincePause < PAUSE_ROWS) return false;
    this.#sincePause = 0;
    return true;
  }

  /** Throws a Refusal if there is no room. */
  take({ bytes, deleted, ownRows: own = 0 }: Size): void {
    const ownRows = this.countsAll ? own : 0;
    if (bytes > BYTES_MAX || deleted > DELETED_MAX || ownRows > ROWS_MAX) throw new Refusal('request is too large');
    if (ownRows > 0 && this.#rows + ownRows > COMMAND_ROWS_MAX) throw new Refusal('too many requests');
    const areTooMany = deleted > 1 && this.#deleted + deleted > DELETED_MAX;
    if (areTooMany || this.#bytes + bytes > COMMAND_BYTES_MAX) throw new Refusal('too many requests');
    this.#work.expect(bytes, deleted, ownRows);
    this.#rows += ownRows;
    this.#bytes += bytes;
    this.#deleted += deleted;
  }

  /**
   * The same for the operations of a request. If their deletions are to leave marks, it returns what it has counted of
   * them. `looked`: the rows, from `limited` or `counted`.
   */
  *takeFor(rows: ReadableRows, looked: AnswerRows, head: Head, ops: readonly RequestOp[]): Steps<Extents | undefined> {
    if (this.version < ATOMIC_VERSION || !ops.some(({ request }) => request?.$case === 'requestDeleteRange')) {
      this.take(yield* sizeOf(looked, head, ops));
      return undefined;
    }
    const others = ops.filter(({ request }) => request?.$case !== 'requestDeleteRange');
    const size = yield* sizeOf(looked, head, others);
    const { weight, bytes, extents } = yield* deletionsOf(rows, head, ops);
    const isLarge = weight > this.markAbove || size.bytes + bytes > BYTES_MAX;
    if (isLarge && hasManyMarks(head)) throw new Refusal('too many requests');
    this.take(isLarge ? size : { ...size, bytes: size.bytes + bytes, deleted: weight });
    return isLarge ? extents : undefined;
  }

  /** The same rows for a transaction of so many operations, until too many were looked at; then it throws a Refusal. */
  limited(rows: ReadableRows, ops: number): AnswerRows {
    let looked = 0;
    const look = (cost: number): void => {
      looked += cost;
      this.#sincePause += cost;
      if (looked > ROWS_MAX) throw new Refusal('request is too large');
      if (looked <= ops * FREE) return;
      this.#rows += cost;
      if (this.#rows > COMMAND_ROWS_MAX) throw new Refusal('too many requests');
    };
    const limited: AnswerRows = {
      isTimeToPause: () => rows.isTimeToPause?.() === true,
      expectValue: (bytes) => {
        this.#work.expectValue(bytes);
      },
      get: (key) => {
        look(LOOKUP);
        const value = rows.get(key);
        look(Math.floor((value?.length ?? 0) / this.#rowBytes));
        return value;
      },
      *range(from, below) {
        for (const row of rows.range(from, below)) {
          look(1);
          yield row;
        }
      },
    };
    if (this.version < ATOMIC_VERSION) return limited;
    // Only the keys that it finds count, not those that were deleted.
    const hold = (): void => {
      look(1);
    };
    return { ...limited, range: (from, below) => rows.range(from, below), hold };
  }

  /**
   * The same rows for a deletion, which throw a Refusal if it, or those before it in the command, looked at too
   * many. To be used for reading before the first change. From version 9 on, only its keys have a limit.
   */
  counted(rows: WritableRows): WritableRows {
    if (this.version >= ATOMIC_VERSION) return rows;
    let looked = 0;
    const look = (): void => {
      looked++;
      this.#sincePause++;
      if (looked <= FREE) return;
      if (looked > this.#deletionRowsMax) throw new Refusal('request is too large');
      if (looked === FREE + 1 && this.#rows > COMMAND_ROWS_MAX) throw new Refusal('too many requests');
      this.#rows++;
    };
    return {
      get: (key) => rows.get(key),
      isTimeToPause: () => rows.isTimeToPause?.() === true,
      *range(from, below) {
        for (const row of rows.range(from, below)) {
          look();
          yield row;
        }
      },
      set: (key, value) => {
        rows.set(key, value);
      },
      delete: (key) => {
        rows.delete(key);
      },
    };
  }
}

/** The answer to a put, or the value that it copies. */
export function bytesOfPut(rows: ReadableRows, head: Head, { key, prevKv, ignoreValue }: PutRequest): number {
  return prevKv || ignoreValue ? sizeOfKey(key, stateOf(rows, head, key)?.size ?? 0) : 0;
}

/** The answers to these operations, at most, with the values that they copy. */
function* sizeOf(rows: AnswerRows, head: Head, ops: readonly RequestOp[]): Steps<Size> {
  const { revision } = head;
  let bytes = 0;
  let deleted = 0;
  let ownRows = 0;
  const written: Written[] = [];
  for (const { request } of ops) {
    if (request?.$case !== 'requestPut') continue;
    const { key, value, ignoreValue } = request.value;
    bytes += bytesOfPut(rows, head, request.value);
    if (!ignoreValue) written.push({ key, size: sizeOfKey(key, value.length) });
  }
  let writtenIn: ReturnType<typeof sizesWithin> | undefined;
  let keysIn: typeof writtenIn;
  for (const { request } of ops)
    if (request?.$case === 'requestRange') {
      const { countOnly, key, rangeEnd } = request.value;
      bytes += yield* sizeOfRange(rows, head, request.value);
      // It may look at what is put beside it, and answer with that.
      keysIn ??= sizesWithin(written.map((each) => ({ key: each.key, size: 1 })));
      ownRows += Math.max(0, keysIn(boundsOf(key, rangeEnd)) - FREE);
      if (!countOnly) bytes += (writtenIn ??= sizesWithin(written))(boundsOf(key, rangeEnd));
    } else if (request?.$case === 'requestDeleteRange') {
      const { key, rangeEnd, prevKv } = request.value;
      yield* eachKey(rows, head, boundsOf(key, rangeEnd), revision, (found) => {
        deleted += weightOf(head, found.key);
        if (prevKv) bytes += sizeOfKey(found.key, found.state.size);
      });
    }
  return { bytes, deleted, ownRows };
}

interface Written {
  readonly key: Uint8Array;
  readonly size: number;
}

/** Tells the size of all that is written within some bounds. */
function sizesWithin(written: Written[]): (bounds: Bounds) => number {
  written.sort((a, b) => compareBytes(a.key, b.key));
  const sums = [0];
  for (const { size } of written) sums.push((sums.at(-1) ?? 0) + size);
  const sumBelow = (key: Uint8Array): number =>
    sums[partitionPoint(written, (each) => compareBytes(each.key, key) < 0)] ?? 0;
  return ({ from, below }) =>
    Math.max(0, (below === undefined ? (sums.at(-1) ?? 0) : sumBelow(below)) - sumBelow(from));
}

function* sizeOfRange(rows: AnswerRows, head: Head, request: RangeRequest): Steps<number> {
  const now = head.revision;
  const revision = request.revision > 0n && request.revision < now ? Number(request.revision) : now;
  const sizes: number[] = [];
  // Whoever sorts by values has all of them in memory, however few are answered.
  const readsAll = request.sortTarget === Target.VALUE;
  yield* eachKey(rows, head, boundsOf(request.key, request.rangeEnd), revision, ({ key, state }: Found) => {
    rows.hold?.();
    if (!request.countOnly) sizes.push(sizeOfKey(key, request.keysOnly && !readsAll ? 0 : state.size));
  });
  // Whatever the order is by which the first ones are chosen.
  const limit = request.limit > 0n && !readsAll ? Number(request.limit) : Infinity;
  const largest = sizes.length > limit ? sizes.sort((a, b) => b - a).slice(0, limit) : sizes;
  return largest.reduce((sum, size) => sum + size, 0);
}
