/** The rows that are read when a store is opened: its identity, the progress of its logs, and its records about acceptors. */
import { SynodError, messageOf } from '../base/errors.ts';
import { decodeText } from '../base/text.ts';
import { ByteReader, ByteWriter } from '../machine/bytes.ts';
import { MACHINE_LOG_PREFIX } from '../machine/machines.ts';
import { RowSum } from '../machine/row-sum.ts';
import type { Cache } from '../machine/state-machine.ts';
import type { Configuration } from '../membership/configuration.ts';
import type { Disks, Remembered } from '../membership/introduction.ts';
import { Damage } from './damage.ts';
import type { LogProgress, Stopped, StoreIdentity } from './types.ts';
import { keys, lastNumberIn, logInKey, numberInKey } from './rows.ts';
import type { Amount, Change, Rows } from './rows.ts';

/** What is kept in memory for every log. `saved`, `expired` and `sessions` describe the session rows. */
export interface LogEntry {
  readonly name: string;
  readonly nameBytes: Uint8Array;
  readonly number: number;
  first: number;
  /** Bytes of its stored entries. NaN for a log that an older version wrote, until they are counted. */
  bytes: number;
  next: number;
  held: number;
  saved: number;
  expired: number;
  /** How many there are. Undefined for a log that an older version wrote, until it is loaded. */
  sessions: number | undefined;
  /** Of its state machine. A copy of the log has another entry, and so begins without one. */
  cache?: Cache;
  /** The fingerprint of its state machine's rows. */
  sum: RowSum;
  /** A batch is being applied, and waits within a long command. */
  isBusy: boolean;
  /** The changes of that command. */
  draft: { readonly memoryBytes: number; readonly toSave: Amount | undefined } | undefined;
  /** Where and why it is stopped. Determined again at every start: a newer version may be able to continue. */
  stopped: Stopped | undefined;
}

export function newEntry(name: string, number: number): LogEntry {
  return {
    name,
    nameBytes: new TextEncoder().encode(name),
    number,
    first: 0,
    bytes: 0,
    next: 0,
    held: 0,
    saved: 0,
    expired: -1,
    sessions: 0,
    sum: new RowSum(1),
    isBusy: false,
    draft: undefined,
    stopped: undefined,
  };
}

/** Format 1 differs only in that its rows have no checksums. */
export const FORMAT = 2;

/** The identity on disk. If there is none, writes `wanted` durably. FAILED_PRECONDITION if the store belongs to someone else. */
export async function openIdentity(rows: Rows, wanted: StoreIdentity): Promise<StoreIdentity> {
  if (wanted === LOST_IDENTITY) return wanted;
  const row = identityRow(rows);
  if (row === undefined) {
    const text = JSON.stringify({ format: FORMAT, ...wanted });
    await rows.commit([{ key: keys.identity(), value: new TextEncoder().encode(text) }]);
    await rows.flush();
    return wanted;
  }
  const parsed = parseIdentity(row);
  if (parsed === undefined)
    throw new SynodError(
      'DATA_LOSS',
      "the identity of the learner's store is damaged. Move the folder away, and the learner takes everything anew from another one. " +
        'If no other learner has the logs, use synodctl cluster restore, which can still read them',
    );
  const { format, identity } = parsed;
  if (format !== 1 && format !== FORMAT)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the learner's store has format ${String(format)}; this version of Synod reads formats 1 to ${String(FORMAT)}`,
    );
  if (identity.cluster !== wanted.cluster || identity.learner !== wanted.learner)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the learner's store belongs to learner ${identity.learner} of cluster ${identity.cluster}; ` +
        `this is learner ${wanted.learner} of cluster ${wanted.cluster}. Give it the folder of its own`,
    );
  return identity;
}

/** Stands for an identity that is damaged. Only a restore can do without it: it gives the logs a new one. */
export const LOST_IDENTITY: StoreIdentity = { cluster: '', learner: '', disk: '' };

/** The identity on disk, undefined if there is none, `LOST_IDENTITY` if it is damaged. */
export function readIdentity(rows: Rows): StoreIdentity | undefined {
  const row = identityRow(rows);
  return row === undefined ? undefined : (parseIdentity(row)?.identity ?? LOST_IDENTITY);
}

/** The identity is written first, so a store with logs and without it is damaged, not new. */
function identityRow(rows: Rows): Uint8Array | undefined {
  return rows.get(keys.identity()) ?? (lastNumberIn(rows) > 0 ? new Uint8Array(0) : undefined);
}

/** Undefined if the row is damaged. */
function parseIdentity(row: Uint8Array): { format: unknown; identity: StoreIdentity } | undefined {
  try {
    const { format, cluster, learner, disk } = JSON.parse(decodeText(row)) as Record<string, unknown>;
    const isWhole = typeof cluster === 'string' && typeof learner === 'string' && typeof disk === 'string';
    return isWhole ? { format, identity: { cluster, learner, disk } } : undefined;
  } catch {
    return undefined;
  }
}

/** Slots that can no longer be read are not applied. Nothing of a damaged log is held: no other learner could copy it (R16). */
export function progressOf({ name, first, bytes, next, held, stopped }: LogEntry): LogProgress {
  const end = stopped?.slot ?? Infinity;
  return {
    log: name,
    first,
    bytes,
    next: Math.min(next, end),
    held: stopped?.isDamaged === true ? 0 : Math.min(held, end),
  };
}

/**
 * All logs on disk, which are durable once opening the store has synced them. A log whose row is damaged is stopped. If not even its name
 * can be read, the log is unknown here, `onUnnamed` is told, and the log is copied from the other learners again.
 */
export function readLogs(
  rows: Rows,
  onUnnamed: (number: number) => void = () => undefined,
): { logs: Map<string, LogEntry>; unnamed: number[] } {
  const logs = new Map<string, LogEntry>();
  const unnamed = new Set<number>();
  for (const { key, value } of rows.range(...keys.states())) {
    const number = logInKey(key);
    const entry = readState(number, value);
    if (entry === undefined) {
      unnamed.add(number);
      onUnnamed(number);
    } else logs.set(entry.name, entry);
  }
  // A key that changed on disk may have the number of a sound log.
  for (const { number } of logs.values()) unnamed.delete(number);
  return { logs, unnamed: [...unnamed] };
}

/** A log by its row; undefined if even its name is damaged. */
export function readState(number: number, row: Uint8Array): LogEntry | undefined {
  const from = new ByteReader(row, `the state of log number ${number}`);
  let entry: LogEntry | undefined;
  try {
    entry = newEntry(decodeText(from.raw(from.varint())), number);
    entry.next = from.varint();
    entry.held = entry.next;
    entry.saved = from.varint();
    entry.expired = from.varint() - 1;
    entry.sessions = undefined;
    // Rows of older versions end here, or before the number of sessions.
    if (from.ended) {
      entry.bytes = NaN;
      if (entry.name.startsWith(MACHINE_LOG_PREFIX) && entry.next > 0)
        throw new Error('it was written by a version of Synod that did not know state machines');
      return entry;
    }
    entry.first = from.varint();
    const [high, low] = [from.varint(), from.varint()];
    entry.bytes = from.varint();
    if (from.at < row.length) entry.sessions = from.varint();
    entry.sum = new RowSum(from.at < row.length && from.varint() === 2 ? 2 : 1, high, low);
  } catch (error) {
    if (entry === undefined) return undefined;
    const { message } = new Damage(entry.name, `is damaged: ${messageOf(error)}`);
    entry.stopped = { log: entry.name, slot: 0, reason: message, isDamaged: true };
  }
  return entry;
}

/** The row with the progress of a log. It is written in the same transaction as the data that it describes. */
export function writeState(entry: LogEntry, next = entry.next, bytes = entry.bytes): Uint8Array {
  const name = entry.nameBytes;
  const to = new ByteWriter(name.length + 48).varint(name.length).raw(name);
  to.varint(next)
    .varint(entry.saved)
    .varint(entry.expired + 1);
  to.varint(entry.first).varint(entry.sum.high).varint(entry.sum.low).varint(bytes);
  // A log whose sessions are not counted has had no entry applied since an older version wrote it.
  if (entry.sessions !== undefined) to.varint(entry.sessions).varint(entry.sum.version);
  return to.done();
}

export function readAcceptors(rows: Rows): Map<number, Remembered> {
  const acceptors = new Map<number, Remembered>();
  for (const { key, value } of rows.range(...keys.acceptors())) {
    const memory = readAcceptor(value);
    if (memory !== undefined) acceptors.set(numberInKey(key), memory);
  }
  return acceptors;
}

/** A damaged row counts as none: without a record here, the acceptor is still compared with the records of others (R5). */
function readAcceptor(row: Uint8Array): Remembered | undefined {
  const from = new ByteReader(row, 'the memory of an acceptor');
  try {
    // The row of a release may hold a fourth number.
    return { start: from.varint(), draw: from.varint(), position: from.varint() - 1 };
  } catch {
    return undefined;
  }
}

export function writeAcceptor(id: number, memory: Remembered): Change {
  const to = new ByteWriter(32)
    .varint(memory.start)
    .varint(memory.draw)
    .varint(memory.position + 1);
  return { key: keys.acceptor(id), value: to.done() };
}

/** Undefined if no acceptor has welcomed this disk yet. A damaged row counts as none, and is written again at the next welcome. */
export function readRoster(rows: Pick<Rows, 'get'>): Disks | undefined {
  const row = rows.get(keys.roster());
  if (row === undefined || row.length === 0) return undefined;
  return new Map(JSON.parse(decodeText(row)) as [number, string][]);
}

export function writeRoster(disks: Disks): Uint8Array {
  return new TextEncoder().encode(JSON.stringify([...disks]));
}

/** Undefined while the first configuration is the newest. A damaged row counts as none: the acceptors name the newest one again. */
export function readLater(rows: Pick<Rows, 'get'>): Configuration | undefined {
  const row = rows.get(keys.configuration());
  return row === undefined || row.length === 0 ? undefined : (JSON.parse(decodeText(row)) as Configuration);
}

export function writeLater(configuration: Configuration): Uint8Array {
  return new TextEncoder().encode(JSON.stringify(configuration));
}
