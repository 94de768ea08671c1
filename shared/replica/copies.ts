/**
 * Copies of whole logs between stores: the rows of a log as they are on disk at one moment. The taking store keeps them under a number of
 * their own, where nobody reads them, until all are there and their digest is right. Then they become the log at once.
 */
import { bytesEqual, compareBytes } from '../base/batch.ts';
import { partOf } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { toHex } from '../machine/bytes.ts';
import { KEY_BYTES_MAX } from '../machine/state-machine.ts';
import { Contents } from './contents.ts';
import { readState } from './head.ts';
import type { LogEntry } from './head.ts';
import { Pieces } from './pieces.ts';
import type { CopiedRow } from './pieces.ts';
import { CONTENT_KINDS, keys, KINDS, nameOfKind, PREFIX_BYTES } from './rows.ts';
import type { Change, Rows, RowSnapshot } from './rows.ts';

/**
 * The layout of the rows in a copy. Raise it when the meaning of a row changes: a learner that does not know the layout gets entries
 * instead, and applies them itself.
 */
export const COPY_LAYOUT = 2;

/** Rows of so many bytes are written for one copy at a time. */
const LARGE_ROW_BYTES = 8 * 1024 * 1024;
/** Rows in one part, however short they are: a message has a limit on its fields. */
const PART_ROWS_MAX = 10_000;

export interface CopyHeader {
  readonly log: string;
  /** The copy holds the state after all slots below. */
  readonly next: number;
  /**
   * 32 bytes that cover all entries, all outcomes, the session table and the rows of the state machine at `next`. Empty where the giver
   * cannot compute them, as without the module of the state machine.
   */
  readonly digest: Uint8Array;
}

/** A copy that is being read. */
export interface CopyOut {
  readonly header: CopyHeader;
  readonly rows: Iterable<CopiedRow>;
  /** Whether the file grows because this copy is open, and space gets short. */
  isTooCostly(): boolean;
  close(): void;
}

/** The copy of the log that has this number in the snapshot. */
export function openCopyOut(header: CopyHeader, log: number, snapshot: RowSnapshot): CopyOut {
  return {
    header,
    rows: rowsOf(log, snapshot),
    isTooCostly: () => snapshot.isTooCostly?.() === true,
    close: () => {
      snapshot.close();
    },
  };
}

function* rowsOf(log: number, snapshot: RowSnapshot): Iterable<CopiedRow> {
  for (const kind of [KINDS.state, ...CONTENT_KINDS])
    for (const { key, value } of snapshot.range(...keys.ofLog(kind, log)))
      yield { kind, key: partOf(key, PREFIX_BYTES), value, more: false };
}

/** Values of any length, in rows that fit into a message. */
function* cut(rows: Iterable<CopiedRow>, bytes: number): Iterable<CopiedRow> {
  for (const row of rows) {
    let at = 0;
    for (; row.value.length - at > bytes; at += bytes)
      yield { ...row, value: row.value.subarray(at, at + bytes), more: true };
    yield at === 0 ? row : { ...row, value: row.value.subarray(at) };
  }
}

/** The rows in lists of about so many bytes. */
export function* inParts(rows: Iterable<CopiedRow>, bytes: number): Iterable<CopiedRow[]> {
  let part: CopiedRow[] = [];
  let size = 0;
  for (const row of cut(rows, bytes)) {
    part.push(row);
    size += row.key.length + row.value.length;
    if (size < bytes && part.length < PART_ROWS_MAX) continue;
    yield part;
    part = [];
    size = 0;
  }
  if (part.length > 0) yield part;
}

export interface CopyInPorts {
  readonly rows: Rows;
  /** Slots between two digests of a log. */
  readonly block: number;
  /** The stored digest of the log that is here, by the key of its row, if the copy must have the same. */
  readonly ownDigest: (key: Uint8Array) => Uint8Array | undefined;
  /** Puts the log in the place of the one that is here. Rejects if its digest is not that of the header. */
  readonly adopt: (entry: LogEntry) => Promise<void>;
  /** Checks the keys on disk if the log here is damaged: a misplaced key that caused this would hide rows of the copy, too. */
  readonly checkKeys: () => Iterable<void>;
  /** Loads the session table of the copy, with pauses. */
  readonly load: (entry: LogEntry) => Generator<void, void>;
  /** `entry`: of the copy, if all of it came. */
  readonly onClosed: (entry: LogEntry | undefined) => void;
}

/** For each disk, the last write of a large row that any copy has asked for. */
const largeWrites = new WeakMap<Rows, Promise<void>>();

/** A copy that is being taken. Until `finish`, none of it can be read. Close it in any case. */
export class CopyIn {
  readonly #header: CopyHeader;
  readonly #number: number;
  readonly #ports: CopyInPorts;
  #state: Uint8Array | undefined;
  #entry: LogEntry | undefined;
  readonly #contents = new Contents();
  readonly #pieces = new Pieces();
  /** By kind. */
  readonly #lastKeys = new Map<number, Uint8Array>();

  /** `number`: the number that the log gets in this store. */
  constructor(header: CopyHeader, number: number, ports: CopyInPorts) {
    this.#header = header;
    this.#number = number;
    this.#ports = ports;
  }

  /**
   * Writes rows. Resolves when there is room for more. Rejects with DATA_LOSS where a row is damaged, is missing or belongs to no log, with
   * FAILED_PRECONDITION if the copy has another history than the log here, and with RESOURCE_EXHAUSTED if the rows do not fit on the disk.
   */
  add(rows: readonly CopiedRow[]): Promise<void> {
    // A row takes four times its size while it is joined and written. Only its last piece waits for a turn, so that no slow giver holds up other copies.
    const endsLargeRow = this.#pieces.bytes >= LARGE_ROW_BYTES && rows.some(({ more }) => !more);
    if (!endsLargeRow) return this.#write(rows);
    const written = Promise.resolve(largeWrites.get(this.#ports.rows)).then(() => this.#write(rows));
    largeWrites.set(
      this.#ports.rows,
      written.catch(() => undefined),
    );
    return written;
  }

  async #write(rows: readonly CopiedRow[]): Promise<void> {
    const changes: Change[] = [{ key: keys.leftover(this.#number), value: Uint8Array.of(1) }];
    for (const { kind, key, value } of this.#checked(rows))
      if (kind !== KINDS.state) changes.push({ key: keys.content(kind, this.#number, key), value });
    await this.#ports.rows.commit(changes, this.#noSpace);
  }

  /** A copy that waited for space would hold up the saves of all logs, and its own removal. */
  readonly #noSpace = (): SynodError =>
    new SynodError(
      'RESOURCE_EXHAUSTED',
      `the next rows of the copy of log "${this.#header.log}" do not fit on this learner's disk: give the disk more space`,
    );

  /** The whole rows that these pieces complete. */
  *#checked(pieces: readonly CopiedRow[]): Generator<CopiedRow, void> {
    for (const piece of pieces) {
      if (piece.key.length > KEY_BYTES_MAX)
        throw this.#fault(`has a key of ${piece.key.length} bytes; the limit is ${String(KEY_BYTES_MAX)}`);
      const row = this.#pieces.join(piece);
      if (row === undefined) continue;
      this.#check(row);
      if (row.kind === KINDS.state) this.#state = row.value;
      yield row;
    }
  }

  /** Call it after the last rows. It pauses while the keys on a damaged disk are checked, and while a large session table is loaded. Errors as `finish`. */
  *load(): Generator<void, void> {
    yield* this.#ports.checkKeys();
    yield* this.#ports.load((this.#entry ??= this.#whole()));
  }

  /** Makes the whole copy the log. If it is not complete and right, it is dropped, and this rejects with DATA_LOSS. */
  async finish(): Promise<void> {
    await this.#ports.adopt((this.#entry ??= this.#whole()));
  }

  #whole(): LogEntry {
    const { next } = this.#header;
    const entry = readState(this.#number, this.#state ?? new Uint8Array(0));
    const isTheLog = entry?.name === this.#header.log && entry.next === next && entry.saved <= next;
    if (!isTheLog || entry.stopped !== undefined) throw this.#fault(`does not say that it ends at slot ${next}`);
    const missing = this.#contents.missing(entry, this.#ports.block);
    if (missing !== undefined) throw this.#fault(missing);
    // The giver may not have counted them yet, or is removing dropped entries and sends some of those.
    entry.bytes = this.#contents.bytes;
    return entry;
  }

  /** Without `finish` before, the rows that came are removed. */
  close(): void {
    this.#ports.onClosed(this.#entry);
  }

  /** R11: nobody knows which of two histories is right, so neither may take the place of the other. */
  #requireSameHistory({ key, value }: CopiedRow): void {
    const own = this.#ports.ownDigest(key);
    // A damaged digest is empty.
    if (own?.length === value.length && !bytesEqual(own, value))
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the copy of log "${this.#header.log}" has other digests than the log here, so it is not taken (R11). See docs/run/alerts.md#synoddigestmismatch`,
      );
  }

  /** Entries and digests are numbered, so a missing one is noticed here. The digest of the log covers the other rows. */
  #check(row: CopiedRow): void {
    const { kind, value } = row;
    if (value.length === 0) throw this.#fault(`has a damaged row (${nameOfKind(kind)})`);
    if (kind === KINDS.checkpoint) this.#requireSameHistory(row);
    if (kind !== KINDS.state && !CONTENT_KINDS.includes(kind))
      throw this.#fault(`has a row of kind ${kind} that belongs to no log`);
    const missing = this.#contents.add(kind, row);
    if (missing !== undefined) throw this.#fault(missing);
    // A key that changed on the giver's disk is out of order.
    const last = this.#lastKeys.get(kind);
    if (last !== undefined && compareBytes(last, row.key) >= 0)
      throw this.#fault(`has rows (${nameOfKind(kind)}) twice, or out of order`);
    this.#lastKeys.set(kind, row.key);
  }

  #fault(what: string): SynodError {
    // The giver has not noticed its damage. It may still serve the log, which therefore must not count as lost.
    return new SynodError('DATA_LOSS', `the copy of log "${this.#header.log}" ${what}`);
  }
}

/** DATA_LOSS if the rows of a copy do not have the digest that its header names, if it names one. */
export function wrongCopyError(
  { log, next, digest: named }: CopyHeader,
  digestOf: () => Uint8Array,
): SynodError | undefined {
  let digest: Uint8Array | undefined;
  try {
    digest = digestOf();
  } catch {
    // Rows that contradict one another have no digest.
  }
  if (digest !== undefined && (named.length === 0 || bytesEqual(digest, named))) return undefined;
  const found = digest === undefined ? 'cannot be read' : `has ${toHex(digest.subarray(0, 8))}`;
  return new SynodError(
    'DATA_LOSS',
    `the copy of log "${log}" was to have digest ${toHex(named.subarray(0, 8))} at slot ${next} and ${found}. It was dropped; take it from another learner`,
  );
}
