/**
 * How much of each log the learners keep: a state machine, so that all of them keep the same, also those that were away meanwhile.
 *
 *   {"trim":"orders","below":1000}                       the slots below are gone for good
 *   {"keep":"orders","slots":100000,"bytes":1048576}     only the latest ones; without limits, everything from now on
 *   {"end":"orders"}                                     the whole log is gone for good, and its name is not used again
 *
 * What it says takes effect in the background (`shared/node/learner/node.ts`, `ended.ts`). Of an ended log, a row with its tombstone stays.
 */
import { LIMITS, RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { SynodError } from '../base/errors.ts';
import { decodeText } from '../base/text.ts';
import { tombstoneOf } from '../base/tombstone.ts';
import { putHex, toHex } from './bytes.ts';
import {
  decodeJson,
  encodeJson,
  encodeText,
  optionalText,
  pageOf,
  parseObject,
  refusal,
  requireFields,
  requireSound,
  textOrNone,
  wholeNumber,
} from './json.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';
import { STORE_LOG_PREFIX } from './stores.ts';

export type RetentionCommand =
  | { readonly trim: string; readonly below: number }
  | { readonly keep: string; readonly slots?: number; readonly bytes?: number }
  | { readonly end: string };

/** What is kept of a log: the slots from `below` on, and of these the latest so many slots and bytes. */
export interface Retention {
  readonly below: number;
  readonly slots?: number;
  readonly bytes?: number;
  /** Nothing is kept. */
  readonly ended?: boolean;
}

/** A question is {"after":"name"} or {}. */
export interface RetentionList {
  readonly logs: readonly ({ readonly log: string } & Retention)[];
  readonly more: boolean;
  /** How many logs were ended. */
  readonly ended: number;
}

const LIST_MAX = 1_000;

export const retention: StateMachine = {
  version: 3,

  check(bytes, version) {
    const command = readCommand(bytes);
    requireFields(bytes, ['end'], ['trim', 'below'], ['keep', 'slots', 'bytes']);
    requireSound('end' in command ? command.end : 'trim' in command ? command.trim : command.keep);
    // Version 3 ends the logs of stores, too.
    if ('end' in command && version < (command.end.startsWith(STORE_LOG_PREFIX) ? 3 : 2))
      throw new SynodError(
        'UNAVAILABLE',
        'logs cannot be ended yet: a learner runs an earlier version of Synod, or was not heard since this learner started. Update and start all learners first',
      );
    return encodeJson(command);
  },

  apply(bytes, rows) {
    const command = readCommand(bytes);
    if ('end' in command) endLog(command.end, rows);
    const log = 'end' in command ? command.end : 'trim' in command ? command.trim : command.keep;
    if ('end' in command || rows.get(endedKey(log)) !== undefined)
      return encodeJson({ below: 0, ended: true } satisfies Retention);
    const key = encodeText(log);
    const row = rows.get(key);
    const before: Retention = row === undefined ? { below: 0 } : (decodeJson(row) as Retention);
    const after: Retention =
      'trim' in command
        ? { ...before, below: Math.max(before.below, command.below) }
        : { below: before.below, ...limitsOf(command) };
    rows.set(key, encodeJson(after));
    return encodeJson(after);
  },

  read(bytes, rows) {
    requireFields(bytes, ['after']);
    const { page, more } = pageOf(rows, '', optionalText(parseObject(bytes)['after']), LIST_MAX);
    // Ended logs come after all others.
    const kept = page.filter(({ key }) => isLimit(key));
    const logs = kept.map(({ key, value }) => ({ log: decodeText(key), ...(decodeJson(value) as Retention) }));
    return encodeJson({
      logs,
      more: more && kept.length === page.length,
      ended: endedIn(rows),
    } satisfies RetentionList);
  },
};

/** No name of a log begins with this byte in UTF-8. */
const ENDED_BYTE = 0xff;
const COUNT_KEY = Uint8Array.of(ENDED_BYTE);

/** The key of the row that an ended log leaves behind. */
export function endedKey(log: string): Uint8Array {
  const key = new Uint8Array(17);
  putHex(key, 1, tombstoneOf(log));
  key[0] = ENDED_BYTE;
  return key;
}

/** The tombstone in such a key; undefined for the key of any other row. */
export function tombstoneIn(key: Uint8Array): string | undefined {
  return key[0] === ENDED_BYTE && key.length > COUNT_KEY.length ? toHex(key.subarray(1)) : undefined;
}

/** Whether a row says how much is kept of a log. The others are about ended logs. */
export function isLimit(key: Uint8Array): boolean {
  return key[0] !== ENDED_BYTE;
}

/** Limits come before all other rows. */
export function hasLimits(rows: ReadableRows): boolean {
  for (const { key } of rows.range(new Uint8Array(0))) return isLimit(key);
  return false;
}

function endedIn(rows: ReadableRows): number {
  const row = rows.get(COUNT_KEY);
  return row === undefined ? 0 : (decodeJson(row) as { ended: number }).ended;
}

/** The log that a command ends, if it is one that does. */
export function endedBy(command: Uint8Array): string | undefined {
  return textOrNone(parseObject(command)['end']);
}

/** What a command that took effect has changed: of which log, and what is kept of it now. */
export function changeOf(command: Uint8Array, result: Uint8Array): { readonly log: string; readonly kept: Retention } {
  const { end, trim, keep } = parseObject(command);
  return { log: textOrNone(end) ?? textOrNone(trim) ?? textOrNone(keep) ?? '', kept: decodeJson(result) as Retention };
}

function endLog(log: string, rows: WritableRows): void {
  const tombstone = endedKey(log);
  if (rows.get(tombstone) !== undefined) return;
  rows.delete(encodeText(log));
  rows.set(tombstone, Uint8Array.of(1));
  rows.set(COUNT_KEY, encodeJson({ ended: endedIn(rows) + 1 }));
}

function readCommand(bytes: Uint8Array): RetentionCommand {
  const { trim, below, keep, slots, bytes: size, end } = parseObject(bytes);
  // Learners end the log of a store that was deleted; they refuse that to clients.
  if (typeof end === 'string') return { end: end.startsWith(STORE_LOG_PREFIX) ? end : checkLog(end) };
  if (typeof trim === 'string') {
    const slot = wholeNumber(below, 0);
    if (slot === undefined) throw refusal(bytes, '"trim" needs a slot in "below"');
    return { trim: checkLog(trim), below: slot };
  }
  if (typeof keep === 'string')
    return { keep: checkLog(keep), ...limitsOf({ slots: wholeNumber(slots, 1), bytes: wholeNumber(size, 1) }) };
  throw refusal(bytes, 'a command has a field "trim", "keep" or "end"');
}

function limitsOf({ slots, bytes }: { readonly slots?: number | undefined; readonly bytes?: number | undefined }) {
  return { ...(slots === undefined ? {} : { slots }), ...(bytes === undefined ? {} : { bytes }) };
}

function checkLog(log: string): string {
  const { length } = encodeText(log);
  if (length === 0 || length > LIMITS.logNameBytesMax)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the name of a log has ${String(length)} bytes; 1 to ${String(LIMITS.logNameBytesMax)} are allowed`,
    );
  if (log.startsWith(RESERVED_LOG_PREFIX))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `log "${log}" belongs to Synod itself: it can be neither trimmed nor ended`,
    );
  return log;
}
