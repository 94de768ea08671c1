/**
 * The keys of a replica's rows. Each begins with its kind. In most, the number that the log has in this replica
 * follows.
 *
 *   identity                           JSON: format, cluster, learner, disk
 *   progress    log                    the log's name and positions (`progress.ts`)
 *   batch       log, first slot        chosen entries (`record.ts`)
 *   session     log, client            one session, as of the slot `saved`
 *   checkpoint  log, block, [offset]   the digest of all slots below 256 · block + offset (`digest.ts`)
 *   acceptor    id                     the acceptor's last known start and journal position (`known-acceptors.ts`)
 *   machine     log, key               a row of the log's state machine
 *   leftover    log                    marks a discarded log number, whose rows are being removed
 *   roster      0, 1 or 2              the disks of the acceptors; the newest configuration; the newest list of members
 *   store       log, key               a row of the log's store (`shared/kv/rows.ts`)
 *   request     log, slot              a request id, and the result of its command (`request-rows.ts`)
 */
import { briefBytes, INLINE_BYTES_MAX, numberAt, putNumber, putUint32, uint32At } from '#shared/base/bytes.ts';
import { decodeText } from '#shared/base/text.ts';

/** The first byte of each kind of key. These numbers are part of the on-disk format and must not change. */
export const KINDS = {
  identity: 0,
  progress: 1,
  batch: 2,
  session: 3,
  checkpoint: 4,
  acceptor: 5,
  machine: 6,
  leftover: 7,
  roster: 8,
  store: 9,
  request: 10,
} as const;

/** The kinds of rows that make up the contents of a log. */
export const CONTENT_KINDS: readonly number[] = [
  KINDS.batch,
  KINDS.session,
  KINDS.checkpoint,
  KINDS.machine,
  KINDS.store,
  KINDS.request,
];

/** The length of a key's prefix: one byte for the kind, and four for the log's number. */
export const PREFIX_BYTES = 5;

/** The keys with from ≤ key < below. */
export type KeySpan = readonly [from: Uint8Array, below: Uint8Array];

export const keys = {
  identity: (): Uint8Array => Uint8Array.of(KINDS.identity),
  progress: (log: number): Uint8Array => newKey(KINDS.progress, log, 0),
  batch: (log: number, slot: number): Uint8Array => numberedKey(KINDS.batch, log, slot),
  session: (log: number, client: string): Uint8Array => keys.content(KINDS.session, log, Uint8Array.fromHex(client)),
  checkpoint: (log: number, slot: number, blockSlots: number): Uint8Array => {
    const offset = slot % blockSlots;
    const key = numberedKey(KINDS.checkpoint, log, (slot - offset) / blockSlots);
    return offset === 0 ? key : Uint8Array.of(...key, offset >> 8, offset & 255);
  },
  request: (log: number, slot: number): Uint8Array => numberedKey(KINDS.request, log, slot),
  acceptor: (id: number): Uint8Array => numberedKey(KINDS.acceptor, 0, id),
  leftover: (log: number): Uint8Array => newKey(KINDS.leftover, log, 0),
  roster: (): Uint8Array => newKey(KINDS.roster, 0, 0),
  configuration: (): Uint8Array => newKey(KINDS.roster, 1, 0),
  members: (): Uint8Array => newKey(KINDS.roster, 2, 0),
  /** Builds the key that consists of the kind, the log's number and `rest`. */
  content: (kind: number, log: number, rest: Uint8Array): Uint8Array => {
    const key = newKey(kind, log, rest.length);
    key.set(rest, PREFIX_BYTES);
    return key;
  },
  ofKind: (kind: number): KeySpan => [Uint8Array.of(kind), Uint8Array.of(kind + 1)],
  ofLog: (kind: number, log: number): KeySpan => [newKey(kind, log, 0), newKey(kind, log + 1, 0)],
};

export function logInKey(key: Uint8Array): number {
  return uint32At(key, 1);
}

/**
 * Reads the number after a key's prefix: the slot of a batch or request, the block of a checkpoint, or an acceptor's
 * id.
 */
export function numberInKey(key: Uint8Array): number {
  return numberAt(key, PREFIX_BYTES);
}

export function nameOfKind(kind: number): string {
  return Object.entries(KINDS).find(([, number]) => number === kind)?.[0] ?? `kind ${kind}`;
}

/** Describes a row for an error message. The key is shown as text if it is printable, and otherwise in hex. */
export function describeRow(key: Uint8Array): string {
  if (key[0] === KINDS.batch && key.length === PREFIX_BYTES + 8) return `batch at slot ${numberInKey(key)}`;
  const rest = key.slice(PREFIX_BYTES);
  const text = decodeText(rest);
  return `${nameOfKind(key[0] ?? 0)} ${/^[\x20-\x7e]+$/.test(text) ? JSON.stringify(text) : `0x${rest.toHex()}`}`;
}

function numberedKey(kind: number, log: number, number: number): Uint8Array {
  const key = newKey(kind, log, 8);
  putNumber(key, PREFIX_BYTES, number);
  return key;
}

function newKey(kind: number, log: number, restBytes: number): Uint8Array {
  const length = PREFIX_BYTES + restBytes;
  const key = length <= INLINE_BYTES_MAX ? new Uint8Array(length) : briefBytes(length);
  key[0] = kind;
  putUint32(key, 1, log);
  return key;
}
