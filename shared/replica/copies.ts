/**
 * Copies of whole logs between replicas. The replica that takes one keeps its rows under a new number, where nobody reads them, until
 * all are there and their digest is right. Then they become the log at once.
 */
import { bytesEqual } from '../base/batch.ts';
import { copyOf, joined, partOf } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { KEY_BYTES_MAX } from '../machine/state-machine.ts';
import type { Row } from '../machine/state-machine.ts';
import { checksumIn, seal } from './checksums.ts';
import { Contents, LogSnapshot } from './contents.ts';
import { asDamage } from './damage.ts';
import { keys, KINDS, nameOfKind, PREFIX_BYTES } from './keys.ts';
import { decodeProgress, encodeProgress } from './progress.ts';
import type { Progress } from './progress.ts';
import { StoredLog } from './stored-log.ts';
import type { LogContext } from './stored-log.ts';

/** The layout of the rows in a copy or a backup. Each layout includes the earlier ones. */
export const COPY_LAYOUT = 3;

/** A message has a limit on its fields, so a part has at most this many rows, however short they are. */
const PART_ROWS_MAX = 10_000;

export interface CopyHeader {
  readonly log: string;
  /** The copy holds the state after all slots below. */
  readonly next: number;
  /** It covers all entries and outcomes, the sessions and the rows at `next`. It is empty if the rows were changed on their way. */
  readonly digest: Uint8Array;
}

/** A row of a log. Its key lacks the kind, and the number that the log has in its replica. */
export interface CopiedRow extends Row {
  readonly kind: number;
  /** The value goes on in the next row. */
  readonly more: boolean;
}

/** A copy that is being given. Close it soon. */
export class CopyOut {
  readonly header: CopyHeader;
  readonly #log: StoredLog;
  readonly #snapshot: LogSnapshot;

  constructor(log: StoredLog, { rows, checkpoints }: LogContext) {
    this.header = { log: log.progress.name, next: log.progress.next, digest: log.digest() };
    this.#log = log;
    this.#snapshot = new LogSnapshot(rows, log.progress, checkpoints.slots);
  }

  /** The progress comes first. Damage is handled as in any other read of the log. */
  *rows(): Generator<CopiedRow, void> {
    yield { kind: KINDS.progress, key: new Uint8Array(0), value: encodeProgress(this.#snapshot.progress), more: false };
    try {
      for (const { key, value } of this.#snapshot.rows())
        yield { kind: key[0] as number, key: partOf(key, PREFIX_BYTES), value, more: false };
    } catch (error) {
      throw this.#log.onReadError(error);
    }
  }

  /** See `DiskSnapshot`. */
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

/** A copy that is being taken. Its methods throw DATA_LOSS if it is not whole and right. `Replica.adopt` or `abandon` ends it. */
export class CopyIn {
  readonly header: CopyHeader;
  /** The number that the log gets in this replica. */
  readonly number: number;
  /** The copy, once `verify` has found it right. */
  log: StoredLog | undefined;
  isAdopted = false;
  readonly #context: LogContext;
  /** The log here, if the copy must have the same history. */
  readonly #sameAs: Progress | undefined;
  #checked: { readonly progress: Progress; readonly contents: Contents } | undefined;
  /** The pieces of the value that is arriving. */
  readonly #pieces: Uint8Array[] = [];

  constructor(header: CopyHeader, number: number, context: LogContext, sameAs: Progress | undefined) {
    this.header = header;
    this.number = number;
    this.#context = context;
    this.#sameAs = sameAs;
  }

  /** Writes rows, which the replica's next save brings to the disk. */
  add(rows: readonly CopiedRow[]): void {
    this.#context.saver.assertSound();
    for (const row of rows)
      // A view of a piece would keep its whole message in memory.
      if (row.more) this.#pieces.push(copyOf(row.value));
      else
        this.#addWhole(
          this.#pieces.length === 0 ? row : { ...row, value: joined([...this.#pieces.splice(0), row.value]) },
        );
  }

  /** Call it after the last rows. It pauses while a large session table is loaded. */
  *verify(): Generator<void, StoredLog> {
    const { progress, contents } = this.#requireProgress();
    this.#check(() => contents.finish());
    progress.bytes = contents.bytes;
    // What goes wrong with the copy must not be reported as a fault of the log that is here.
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

  /** Nobody knows which of two histories is right, so neither may take the place of the other (R11). */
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

  /** The giver has not noticed its damage. It may still serve the log, which therefore must not count as lost. */
  #fault(what: string): SynodError {
    return new SynodError('DATA_LOSS', `the copy of log "${this.header.log}" ${what}`);
  }
}
