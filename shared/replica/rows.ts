/**
 * The rows that the learner's store stands on, in the order of their keys, and the keys themselves.
 *
 *   identity                            → JSON: format, cluster, learner, disk
 *   state      log number               → name, progress, fingerprint of the state machine's rows, number of sessions, version of the fingerprint
 *   batch      log number, first slot   → ballot, count, entries without their usual outcome, the batch's bytes
 *   session    log number, client       → one session as it was at `saved`
 *   checkpoint log number, k            → digest over all slots below 256 · k
 *   acceptor   id                       → start, draw, position
 *   machine    log number, key          → a row of the log's state machine
 *   leftover   log number               → nothing of this number is needed any more: its rows are being removed
 *   roster                              → the disks of the acceptors that the logs were learned from
 *   roster     1                        → JSON: the newest configuration, if it is a later one than the first
 */
import { briefBytes, INLINE_BYTES_MAX, numberAt, putNumber, putUint32, uint32At } from '../base/bytes.ts';
import type { Passed, Row } from '../machine/state-machine.ts';

/** Writes a row, or removes it if the value is undefined. */
export interface Change {
  readonly key: Uint8Array;
  readonly value: Uint8Array | undefined;
}

/** How much some changes are. */
export interface Amount {
  readonly rows: number;
  readonly keyBytes: number;
  readonly valueBytes: number;
}

/** Bytes. */
export interface SpaceLeft {
  /** What can still be written, at a guess. */
  readonly left: number;
  /** What will be added to that when the open snapshots are closed. */
  readonly pinned: number;
  /** What one command may need that deletes rows from all over the file: the old and the new pages are on disk together. */
  readonly forDeletion: number;
  /** With less than this left beyond `forDeletion`, the disk is nearly full. */
  readonly margin: number;
}

/** Bytes of the file that holds the rows. */
export interface FileUse {
  readonly used: number;
  /** What `shrink` would give back. */
  readonly free: number;
}

/** Whether less than so many margins are left beyond the space for a deletion. With 1, the disk is nearly full. */
export function isShort({ left, forDeletion, margin }: SpaceLeft, margins = 1): boolean {
  return left < forDeletion + margins * margin;
}

/**
 * Sorted rows. They are never written empty, so an empty value stands for a row that was damaged. A read of a state machine's rows throws
 * `Damage` instead of missing one whose key was. What is read may share its memory with other rows: copy what stays.
 */
export interface Rows {
  get(key: Uint8Array): Uint8Array | undefined;
  /** Rows with from ≤ key < below, ascending. Finish or leave the loop before calling anything else. */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
  /** Passes over up to `most` rows with from ≤ key < below, and counts them. */
  pass(from: Uint8Array, below: Uint8Array, most: number): Passed;
  /** Rows with from ≤ key ≤ to, descending. */
  descending(from: Uint8Array, to: Uint8Array): Iterable<Row>;
  /**
   * Applies all changes or none, after those of earlier calls. Resolves when they can be read. The values must not change afterwards. On a
   * full disk it waits, and all later calls with it; with `noSpace`, it then rejects with that error, and the changes are still applied later
   * unless their log is given up.
   */
  commit(changes: readonly Change[], noSpace?: () => Error): Promise<void>;
  /** Resolves when everything committed before is on disk. */
  flush(): Promise<void>;
  /** The rows as they are now, whatever is committed later. It needs space on disk until it is closed. */
  snapshot(): RowSnapshot;
  close(): Promise<void>;
  /** Whether there is soon no space for more. What deletes needs space, too. Undefined where nobody counts it. */
  readonly isNearlyFull?: boolean;
  /** Undefined where nobody counts it. */
  readonly space?: SpaceLeft;
  /** Whether one more transaction with both would fit now. Undefined where nobody counts it. */
  hasSpaceFor?(command: Amount, unsaved?: Amount): boolean;
  /** The log with this number was ended, or is a copy that was abandoned. While commits wait for space, its rows may go before them, and what they write to it is left out. */
  giveUp?(log: number): void;
  /**
   * Throws `StoreDamage` unless the keys of all rows are in order and a lookup finds each. Yields now and then; commits may come between.
   * Undefined where damage cannot change a key.
   */
  checkKeys?(): Generator<void, void>;
  /** Undefined where there is no file. */
  readonly fileUse?: FileUse;
  /**
   * Gives the free part of the file back to the system, while reads and commits go on. It awaits `pause` before each step. One call at a
   * time. After DATA_LOSS, nothing more may be committed; any other error has changed nothing.
   */
  shrink?(pause: () => Promise<void>): Promise<void>;
}

export interface RowSnapshot {
  get(key: Uint8Array): Uint8Array | undefined;
  /** Rows with from ≤ key < below, ascending. */
  range(from: Uint8Array, below: Uint8Array): Iterable<Row>;
  pass(from: Uint8Array, below: Uint8Array, most: number): Passed;
  /** Whether it takes space that the disk cannot spare. Undefined where nobody counts it. */
  isTooCostly?(): boolean;
  close(): void;
}

/** The first byte of a key. The numbers are part of the format: never change one. */
export const KINDS = {
  identity: 0,
  state: 1,
  batch: 2,
  session: 3,
  checkpoint: 4,
  acceptor: 5,
  machine: 6,
  leftover: 7,
  roster: 8,
} as const;

/** The kinds of rows that make up the contents of a log. Its progress is in its state row. */
export const CONTENT_KINDS: readonly number[] = [KINDS.batch, KINDS.session, KINDS.checkpoint, KINDS.machine];

export function nameOfKind(kind: number): string {
  return Object.entries(KINDS).find(([, number]) => number === kind)?.[0] ?? `kind ${kind}`;
}

/** Kind and log number stand before the rest of a key. */
export const PREFIX_BYTES = 5;

export const keys = {
  identity: (): Uint8Array => Uint8Array.of(KINDS.identity),
  state: (log: number): Uint8Array => key(KINDS.state, log, 0),
  batch: (log: number, slot: number): Uint8Array => key(KINDS.batch, log, 8, slot),
  checkpoint: (log: number, k: number): Uint8Array => key(KINDS.checkpoint, log, 8, k),
  acceptor: (id: number): Uint8Array => key(KINDS.acceptor, 0, 8, id),
  roster: (): Uint8Array => key(KINDS.roster, 0, 0),
  configuration: (): Uint8Array => key(KINDS.roster, 1, 0),
  leftover: (log: number): Uint8Array => key(KINDS.leftover, log, 0),
  session: (log: number, client: string): Uint8Array => {
    const bytes = key(KINDS.session, log, 16);
    for (let i = 0; i < 16; i++) bytes[PREFIX_BYTES + i] = Number.parseInt(client.slice(2 * i, 2 * i + 2), 16);
    return bytes;
  },
  machine: (log: number, rest: Uint8Array): Uint8Array => keys.content(KINDS.machine, log, rest),
  /** The key of a row that has `rest` after kind and log number. */
  content: (kind: number, log: number, rest: Uint8Array): Uint8Array => {
    const bytes = key(kind, log, rest.length);
    bytes.set(rest, PREFIX_BYTES);
    return bytes;
  },
  /** All rows of one kind: [first, below). */
  states: (): [Uint8Array, Uint8Array] => [Uint8Array.of(KINDS.state), Uint8Array.of(KINDS.state + 1)],
  acceptors: (): [Uint8Array, Uint8Array] => [Uint8Array.of(KINDS.acceptor), Uint8Array.of(KINDS.acceptor + 1)],
  leftovers: (): [Uint8Array, Uint8Array] => [Uint8Array.of(KINDS.leftover), Uint8Array.of(KINDS.leftover + 1)],
  /** All rows of one kind of one log. */
  ofLog: (kind: number, log: number): [Uint8Array, Uint8Array] => [key(kind, log, 0), key(kind, log + 1, 0)],
  sessions: (log: number): [Uint8Array, Uint8Array] => keys.ofLog(KINDS.session, log),
  machines: (log: number): [Uint8Array, Uint8Array] => keys.ofLog(KINDS.machine, log),
};

/** The second number in the key of a batch, checkpoint or acceptor. */
export function numberInKey(bytes: Uint8Array): number {
  return numberAt(bytes, PREFIX_BYTES);
}

/** The log number in a key. */
export function logInKey(bytes: Uint8Array): number {
  return uint32At(bytes, 1);
}

/** The changes that give up all rows of a log. From then on, the others can be removed in any order. */
export function discarding(log: number): Change[] {
  return [
    { key: keys.state(log), value: undefined },
    { key: keys.leftover(log), value: Uint8Array.of(1) },
  ];
}

/** Also of logs whose rows are damaged or being removed: numbers are never used again while rows of them may exist. */
export function lastNumberIn(rows: Rows): number {
  const used = [...rows.range(...keys.states()), ...rows.range(...keys.leftovers())];
  // The key of a state row may have changed on disk.
  for (const kind of CONTENT_KINDS) {
    const [row] = rows.descending(Uint8Array.of(kind), Uint8Array.of(kind + 1));
    if (row !== undefined) used.push(row);
  }
  return used.reduce((last, row) => Math.max(last, logInKey(row.key)), 0);
}

function key(kind: number, log: number, tail: number, n = 0): Uint8Array {
  const length = PREFIX_BYTES + tail;
  const bytes = length <= INLINE_BYTES_MAX ? new Uint8Array(length) : briefBytes(length);
  bytes[0] = kind;
  putUint32(bytes, 1, log);
  if (n > 0) putNumber(bytes, PREFIX_BYTES, n);
  return bytes;
}
