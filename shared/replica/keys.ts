/**
 * The keys of a replica's rows. Each begins with its kind, and most go on with the number that their log has in this replica.
 *
 *   identity                           JSON: format, cluster, learner, disk
 *   progress    log                    the name of the log, and how far it is (`progress.ts`)
 *   batch       log, first slot        chosen entries (`record.ts`)
 *   session     log, client            one session, as of the slot `saved`
 *   checkpoint  log, block, [offset]   the digest of all slots below 256 · block + offset (`digest.ts`)
 *   acceptor    id                     what this learner knows of its starts (`known-acceptors.ts`)
 *   machine     log, key               a row of the log's state machine
 *   leftover    log                    nothing of this number is needed any more, and its rows are being removed
 *   roster      0, 1 or 2              the disks of the acceptors; the newest configuration; the newest list of members
 *   store       log, key               a row of the log's store (`shared/kv/rows.ts`)
 *   request     log, slot              a request id, and the result of its command (`request-rows.ts`)
 */
import { briefBytes, INLINE_BYTES_MAX, numberAt, putNumber, putUint32, uint32At } from '../base/bytes.ts';
import { decodeText } from '../base/text.ts';

/** The numbers are part of the format, and must not change. */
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

/** The kind and the number of the log come before the rest of a key. */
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
  /** The key that has `rest` after the kind and the log. */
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

/** The slot of a batch or a request, the block of a checkpoint, or the id of an acceptor. */
export function numberInKey(key: Uint8Array): number {
  return numberAt(key, PREFIX_BYTES);
}

export function nameOfKind(kind: number): string {
  return Object.entries(KINDS).find(([, number]) => number === kind)?.[0] ?? `kind ${kind}`;
}

/** Names a row for people, with its key as text if that is printable, and otherwise in hex digits. */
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
