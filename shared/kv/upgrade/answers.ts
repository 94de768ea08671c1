/**
 * Enforces the limits on response size and rows read for commands up to version 9. Every learner built the responses to
 * those commands, so their size was limited. It is computed from the keys' metadata before anything changes.
 */
import { compareBytes } from '#shared/base/batch.ts';
import { partitionPoint } from '#shared/base/search.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { RangeRequest_SortTarget as Target } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { PutRequest, RangeRequest, RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { boundsOf } from '../bounds.ts';
import type { Bounds } from '../bounds.ts';
import { Refusal } from '../errors.ts';
import type { Steps } from '../steps.ts';
import { measureDeletions } from './deletions.ts';
import type { Extents } from './deletions.ts';
import type { Head } from './head.ts';
import { weightOf } from './long-keys.ts';
import { ATOMIC_VERSION, hasManyMarks, MARK_ABOVE } from './marks.ts';
import { eachKey, sizeOfKey, stateOf } from './reading.ts';
import type { AnswerRows, Found } from './reading.ts';
import type { Work } from './work.ts';

/** Maximum response bytes for one request, and for all requests of a command together. */
const BYTES_MAX = 16 * 1024 * 1024;
const COMMAND_BYTES_MAX = 32 * 1024 * 1024;

/**
 * Maximum rows that one transaction, and a whole command, may read before changing anything. This counts the rows of
 * all ranges, even count-only ones. Up to version 8, it also counts the rows of deletions and of already deleted keys.
 */
const ROWS_MAX = 100_000;
const COMMAND_ROWS_MAX = 200_000;
/** The cost of a point lookup, in sequentially read rows. A large value costs one more row per `ROW_BYTES`. */
const LOOKUP = 10;
const ROW_BYTES = 1024;
const ROW_BYTES_BEFORE_3 = 4 * 1024;
/**
 * The rows that each operation may read without counting against the command's limit, so that expensive requests cannot
 * get ordinary ones refused. The work budget (`work.ts`) still covers these rows.
 */
const FREE = 4 * LOOKUP;
/** Yield after this many rows, summed over ranges that are each too short to yield on their own. */
const PAUSE_ROWS = 2_500;

/**
 * Maximum keys that one command may delete without marks, because its changes stay in memory until it ends, at a few
 * kilobytes per key. A deletion of one short key counts towards the limit but is never refused.
 */
const DELETED_MAX = 20_000;

/** The resources that one request needs from its command's limits. */
interface Size {
  /** The size of the response in bytes. */
  readonly bytes: number;
  /** The number of keys that the request deletes. A long key counts as several. */
  readonly deleted: number;
  /**
   * The rows that the request's ranges will read because the request itself puts them. They do not exist yet when the
   * other rows are counted.
   */
  readonly ownRows?: number;
}

export class Answers {
  #deleted = 0;
  #bytes = 0;
  #rows = 0;
  #sincePause = 0;
  readonly #work: Work;
  readonly #rowBytes: number;
  /** Maximum rows that a deletion may read. A deletion scans its range twice. */
  readonly #deletionRowsMax: number;
  /**
   * Whether the keys of revoked leases and `ownRows` count against the limits. False for version 1, whose commands must
   * keep their original results.
   */
  readonly countsAll: boolean;
  readonly version: number;
  /** A deletion whose keys weigh more than this (see `weightOf`) leaves a mark instead of deleting them one by one. */
  readonly markAbove: number;

  constructor(version: number, work: Work, markAbove = MARK_ABOVE) {
    this.version = version;
    this.markAbove = markAbove;
    this.#work = work;
    this.#deletionRowsMax = version >= 3 ? ROWS_MAX : Infinity;
    this.#rowBytes = version >= 3 ? ROW_BYTES : ROW_BYTES_BEFORE_3;
    this.countsAll = version >= 2;
  }

  /** Whether enough rows have been read since the last true result that the caller should yield. */
  isTimeToPause(): boolean {
    if (this.#sincePause < PAUSE_ROWS) return false;
    this.#sincePause = 0;
    return true;
  }

  /** Charges a request against the limits, or throws a Refusal if it exceeds them. */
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
   * Like `take`, but computes the size from a request's operations. If its deletions are large enough to leave marks,
   * returns their extents. `looked` is the wrapper from `limited` or `counted`.
   */
  *takeFor(rows: ReadableRows, looked: AnswerRows, head: Head, ops: readonly RequestOp[]): Steps<Extents | undefined> {
    if (this.version < ATOMIC_VERSION || !ops.some(({ request }) => request?.$case === 'requestDeleteRange')) {
      this.take(yield* sizeOf(looked, head, ops));
      return undefined;
    }
    const others = ops.filter(({ request }) => request?.$case !== 'requestDeleteRange');
    const size = yield* sizeOf(looked, head, others);
    const { weight, bytes, extents } = yield* measureDeletions(rows, head, ops);
    const isLarge = weight > this.markAbove || size.bytes + bytes > BYTES_MAX;
    if (isLarge && hasManyMarks(head)) throw new Refusal('too many requests');
    this.take(isLarge ? size : { ...size, bytes: size.bytes + bytes, deleted: weight });
    return isLarge ? extents : undefined;
  }

  /** Wraps `rows` for a transaction with `ops` operations, so that reading too many rows throws a Refusal. */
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
    // From version 9 on, only keys that are found count, and not the rows of deleted keys.
    const hold = (): void => {
      look(1);
    };
    return { ...limited, range: (from, below) => rows.range(from, below), hold };
  }

  /**
   * Wraps `rows` for a deletion, so that a Refusal is thrown if it or the command has read too many rows. Use it only
   * for reads before the first change. From version 9 on, only the number of deleted keys is limited.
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

/** Returns the bytes of the previous value that a put returns (`prev_kv`) or copies (`ignore_value`). */
export function bytesOfPut(rows: ReadableRows, head: Head, { key, prevKv, ignoreValue }: PutRequest): number {
  return prevKv || ignoreValue ? sizeOfKey(key, stateOf(rows, head, key)?.size ?? 0) : 0;
}

/** Returns an upper bound on the resources that these operations need, including the values that they copy. */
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
      // The range may also read and return keys that the same request puts.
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

/** Returns a function that sums the sizes of the written keys within given bounds. */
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
  // Sorting by value holds all values in memory, however few are returned.
  const readsAll = request.sortTarget === Target.VALUE;
  yield* eachKey(rows, head, boundsOf(request.key, request.rangeEnd), revision, ({ key, state }: Found) => {
    rows.hold?.();
    if (!request.countOnly) sizes.push(sizeOfKey(key, request.keysOnly && !readsAll ? 0 : state.size));
  });
  // With a limit, assume the worst case: the sort order may select the largest keys.
  const limit = request.limit > 0n && !readsAll ? Number(request.limit) : Infinity;
  const largest = sizes.length > limit ? sizes.sort((a, b) => b - a).slice(0, limit) : sizes;
  return largest.reduce((sum, size) => sum + size, 0);
}
