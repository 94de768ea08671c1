/**
 * Copies whole logs between replicas. The receiving replica writes the rows under a new log number, where no reader
 * sees them. Once all have arrived and their digest matches, they replace the log atomically.
 */
import { bytesEqual } from '#shared/base/batch.ts';
import { copyOf, joined, partOf } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { checksumIn, seal } from './checksums.ts';
import { Contents, LogSnapshot } from './contents.ts';
import { asDamage } from './damage.ts';
import { keys, KINDS, nameOfKind, PREFIX_BYTES } from './keys.ts';
import { decodeProgress, encodeProgress } from './progress.ts';
import type { Progress } from './progress.ts';
import { StoredLog } from './stored-log.ts';
import type { LogContext } from './stored-log.ts';

/** The version of the row layout in a copy or a backup. Each version includes the earlier ones. */
export const COPY_LAYOUT = 3;

/** Maximum rows in one part, however short they are, because the number of fields in a message is limited. */
const PART_ROWS_MAX = 10_000;

export interface CopyHeader {
  readonly log: string;
  /** The copy holds the state after applying all slots below this one. */
  readonly next: number;
  /**
   * The digest of all entries and outcomes, the sessions and the rows at `next`. It is empty, and not verified, if the
   * rows were deliberately rewritten on their way.
   */
  readonly digest: Uint8Array;
}

/** A row in a copy. Its key omits the prefix, which is the row's kind and the log's number in the source replica. */
export interface CopiedRow extends Row {
  readonly kind: number;
  /** True if the value continues in the next row. */
  readonly more: boolean;
}

/** The sending side of a copy. Close it soon, because it holds a disk snapshot. */
export class CopyOut {
  readonly header: CopyHeader;
  readonly #log: StoredLog;
  readonly #snapshot: LogSnapshot;

  constructor(log: StoredLog, { rows, checkpoints }: LogContext) {
    this.header = { log: log.progress.name, next: log.progress.next, digest: log.digest() };
    this.#log = log;
    this.#snapshot = new LogSnapshot(rows, log.progress, checkpoints.slots);
  }

  /**
   * Iterates over the log's rows, beginning with its progress row. A corrupt row is handled as in any other read of the
   * log.
   */
  *rows(): Generator<CopiedRow, void> {
    yield { kind: KINDS.progress, key: new Uint8Array(0), value: encodeProgress(this.#snapshot.progress), more: false };
    try {
      for (const { key, value } of this.#snapshot.rows())
        yield { kind: key[0] as number, key: partOf(key, PREFIX_BYTES), value, more: false };
    } catch (error) {
      throw this.#log.onReadError(error);
    }
  }

  /** Whether the open snapshot is about to fill the disk; see `DiskSnapshot`. */
  isTooCostly(): boolean {
    return this.#snapshot.disk.isTooCostly();
  }

  close(): void {
    this.#snapshot.disk.close();
  }
}

/** Groups rows into parts of about this many bytes. A longer value is cut into several rows. */
export function* inParts(rows: Iterable<CopiedRow>, bytes: number): Iterable<CopiedRow[]> {
  let [part, size]: [CopiedRow[], number] = [[], 0];
  for (const row of rows)
    for (let at = 0; at < row.value.length; at += bytes) {
      const value = row.value.length <= bytes ? row.value : row.value.subarray(at, at + bytes);
      part.push(value === row.value ? row : { ...row, value, more: at + bytes < row.value.length });
      if ((size += row.key.length + value.length) < bytes && part.length < PART_ROWS_MAX) continue;
      yield part;
      [part, size] = [[], 0];
    }
  if (part.length > 0) yield part;
}

/**
 * The receiving side of a copy. Its methods throw DATA_LOSS if the copy is incomplete or corrupt. Finish it with
 * `Replica.adopt` or `Replica.abandon`.
 */
export class CopyIn {
  readonly header: CopyHeader;
  /** The number that the log gets in this replica. */
  readonly number: number;
  /** The copied log, set once `verify` has succeeded. */
  log: StoredLog | undefined;
  isAdopted = false;
  readonly #context: LogContext;
  /** The progress of the local log, if the copy's checkpoints must match those of that log. */
  readonly #sameAs: Progress | undefined;
  #checked: { readonly progress: Progress; readonly contents: Contents } | undefined;
  /** The pieces received so far of a value that is split over several rows. */
  readonly #pieces: Uint8Array[] = [];

  constructor(header: CopyHeader, number: number, context: LogContext, sameAs: Progress | undefined) {
    this.header = header;
    this.number = number;
    this.#context = context;
    this.#sameAs = sameAs;
  }

  /** Writes received rows. They reach the disk with the replica's next save. */
  add(rows: readonly CopiedRow[]): void {
    this.#context.saver.assertSound();
    for (const row of rows)
      // Copy the piece, because a view would keep its whole message in memory.
      if (row.more) this.#pieces.push(copyOf(row.value));
      else
        this.#addWhole(
          this.#pieces.length === 0 ? row : { ...row, value: joined([...this.#pieces.splice(0), row.value]) },
        );
  }

  /** Checks the copy's completeness and digest, after the last `add`. Yields while it loads a large session table. */
  *verify(): Generator<void, StoredLog> {
    const { progress, contents } = this.#requireProgress();
    this.#check(() => contents.finish());
    progress.bytes = contents.bytes;
    // Suppress events until the copy is adopted, so that a fault in the copy is not reported as a fault of the local
    // log.
    const log = new StoredLog(progress, {
      ...this.#context,
      emit: (event) => this.isAdopted && this.#context.emit(event),
    });
    yield* log.load();
    const { digest: named, next } = this.header;
    const digest = log.stopped === undefined ? log.digest() : undefined;
    if (digest !== undefined && (named.length === 0 || bytesEqual(digest, named))) return (this.log = log);
    log.close();
    const found = digest === undefined ? 'cannot be read' : `has ${digest.subarray(0, 8).toHex()}`;
    const wanted = `was to have digest ${named.subarray(0, 8).toHex()} at slot ${next}`;
    throw this.#fault(`${wanted} and ${found}. It was dropped; take it from another learner`);
  }

  #addWhole({ kind, key: rest, value }: CopiedRow): void {
    const { rows, checkpoints } = this.#context;
    if (rest.length > KEY_BYTES_MAX)
      throw this.#fault(`has a key of ${rest.length} bytes; the limit is ${KEY_BYTES_MAX}`);
    if (value.length === 0) throw this.#fault(`has a damaged row (${nameOfKind(kind)})`);
    if (kind === KINDS.progress && this.#checked === undefined) {
      const progress = decodeProgress(this.number, value, checkpoints.slots);
      if (progress?.name === this.header.log && progress.next === this.header.next && progress.saved <= progress.next)
        this.#checked = { progress, contents: new Contents(progress, checkpoints.slots) };
      return void this.#requireProgress();
    }
    if (kind === KINDS.checkpoint) this.#requireSameHistory(rest, value);
    const key = keys.content(kind, this.number, rest);
    const sealed = seal(key, value);
    const { contents } = this.#requireProgress();
    this.#check(() => contents.add({ key, value, checksum: checksumIn(key, sealed) }));
    rows.putSealed(key, sealed);
  }

  #requireProgress(): { readonly progress: Progress; readonly contents: Contents } {
    if (this.#checked === undefined) throw this.#fault(`does not say that it ends at slot ${this.header.next}`);
    return this.#checked;
  }

  /**
   * R11: refuse a copy whose checkpoint differs from the local one. Which history is right is unknown, so neither may
   * replace the other.
   */
  #requireSameHistory(rest: Uint8Array, digest: Uint8Array): void {
    const own = this.#sameAs && this.#context.rows.get(keys.content(KINDS.checkpoint, this.#sameAs.number, rest));
    if (own?.length === digest.length && !bytesEqual(own, digest))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the copy of log "${this.header.log}" has other digests than the log here, so it is not taken (R11). See docs/run/alerts.md#synoddigestmismatch`,
      );
  }

  #check(check: () => void): void {
    try {
      check();
    } catch (error) {
      throw this.#fault(asDamage(this.header.log, error).what);
    }
  }

  /**
   * Builds the error for a bad copy. The sender has not noticed the damage and may still serve the log, so the log must
   * not count as lost.
   */
  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the copy of log "${this.header.log}" ${what}`);
  }
}
