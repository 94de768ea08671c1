/**
 * How much of each log the learners keep: a state machine, so that all of them keep the same, also those that were away meanwhile.
 *
 *   {"trim":"orders","below":1000}                       the slots below are gone for good
 *   {"keep":"orders","slots":100000,"bytes":1048576}     only the latest ones; without limits, everything from now on
 *   {"end":"orders"}                                     the whole log is gone for good, and its name is not used again
 *   {"end":"orders","empty":true}                        the same, also if the log never had a value
 *
 * Each command may name the state that its sender saw (`seen.ts`). The log of a module has no limits, but takes a "keep" without any: that
 * cancels an "end" which is still on its way.
 *
 * What it says takes effect in the background (`services/learner/node.ts`, `ended.ts`). Of an ended log, a row with its tombstone stays.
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
import { countWith, lateness, seenIn } from './seen.ts';
import type { Late, Seen } from './seen.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';
import { STORE_LOG_PREFIX } from './stores.ts';

export type RetentionCommand = Seen &
  (
    | { readonly trim: string; readonly below: number }
    | { readonly keep: string; readonly slots?: number | undefined; readonly bytes?: number | undefined }
    | { readonly end: string; readonly empty?: true }
  );

/** What is kept of a log: the slots from `below` on, and of these the latest so many slots and bytes. */
export interface Retention {
  readonly below: number;
  readonly slots?: number;
  readonly bytes?: number;
  /** Nothing is kept. */
  readonly ended?: boolean;
  /** The count of changes after the last command for this log. */
  readonly changed?: number | undefined;
}

/** What is kept of the log now, also after a command that was refused. */
export type RetentionResult = Retention & Partial<Late>;

/** A question is {"after":"name"} or {}. */
export interface RetentionList {
  readonly logs: readonly ({ readonly log: string } & Retention)[];
  readonly more: boolean;
  /** How many logs were ended. */
  readonly ended: number;
  /** For "seen". */
  readonly changes: number;
}

/** The logs of state machines from modules. Those of Synod's own machines are never ended. */
const MODULE_LOG = /^synod\.machine\.(?!(?:counters|retention|stores)$)./s;
/** Synod cannot do without these names. A proposer's probes can take another one. */
const NEEDED_LOG = /^synod\.(?:|probe|machine\.(?:counters|retention|stores))$/;
const LIST_MAX = 1_000;
/** Learners refuse to propose more than `endedLogsMax`, except for deleted stores. Every acceptor keeps a tombstone of each in memory. */
const ENDED_MAX = LIMITS.endedLogsMax + LIMITS.logsMax;
const ENDED: Retention = { below: 0, ended: true };

export const retention: StateMachine = {
  version: 8,

  check(bytes) {
    const command = readCommand(bytes);
    requireFields(bytes, ['end', 'empty', 'seen'], ['trim', 'below', 'seen'], ['keep', 'slots', 'bytes', 'seen']);
    requireSound('end' in command ? command.end : 'trim' in command ? command.trim : command.keep);
    return encodeJson({ ...command, seen: command.seen ?? null });
  },

  apply(bytes, rows) {
    const command = readCommand(bytes);
    const log = 'end' in command ? command.end : 'trim' in command ? command.trim : command.keep;
    if (rows.get(endedKey(log)) !== undefined) return encodeJson(ENDED);
    const key = encodeText(log);
    const row = rows.get(key);
    const before: Retention = row === undefined ? { below: 0 } : (decodeJson(row) as Retention);
    const late = lateness(command, before.changed, `the limits of log "${log}" were changed`);
    if (late !== undefined) return encodeJson({ ...before, ...late } satisfies RetentionResult);
    if ('end' in command) {
      endLog(log, rows);
      return encodeJson(ENDED);
    }
    const counts = countsIn(rows);
    const changed = countWith(command, counts.changes);
    if (changed !== undefined) rows.set(COUNT_KEY, encodeJson({ ...counts, changes: changed }));
    const after: Retention =
      'trim' in command
        ? { ...before, below: Math.max(before.below, command.below), changed }
        : { below: before.below, ...limitsOf(command), changed };
    rows.set(key, encodeJson(after));
    return encodeJson(after);
  },

  read(bytes, rows) {
    requireFields(bytes, ['after']);
    const { page, more } = pageOf(rows, '', optionalText(parseObject(bytes)['after']), LIST_MAX);
    // Ended logs come after all others.
    const kept = page.filter(({ key }) => isLimit(key));
    const logs = kept.map(({ key, value }) => ({ log: decodeText(key), ...(decodeJson(value) as Retention) }));
    const { ended, changes = 0 } = countsIn(rows);
    return encodeJson({
      logs,
      more: more && kept.length === page.length,
      ended,
      changes,
    } satisfies RetentionList);
  },
};

/** Whether a client's command also ends a log without values. `check` leaves that out: only the learner that proposes it needs to know. */
export function endsEmpty(command: Uint8Array): boolean {
  return parseObject(command)['empty'] === true;
}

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

/** Whether a row says how much is kept of a log. The others are tombstones and counts. */
export function isLimit(key: Uint8Array): boolean {
  return key[0] !== ENDED_BYTE;
}

/** Limits come before all other rows. */
export function hasLimits(rows: ReadableRows): boolean {
  for (const { key } of rows.range(new Uint8Array(0))) return isLimit(key);
  return false;
}

interface Counts {
  readonly ended: number;
  readonly changes?: number;
}

function countsIn(rows: ReadableRows): Counts {
  const row = rows.get(COUNT_KEY);
  return row === undefined ? { ended: 0 } : (decodeJson(row) as Counts);
}

/** The log that a command asks to end, if it is one that does. It may have come too late. */
export function endedBy(command: Uint8Array): string | undefined {
  return textOrNone(parseObject(command)['end']);
}

/** What a command that took effect has changed: of which log, and what is kept of it now. */
export function changeOf(command: Uint8Array, result: Uint8Array): { readonly log: string; readonly kept: Retention } {
  const { end, trim, keep } = parseObject(command);
  return { log: textOrNone(end) ?? textOrNone(trim) ?? textOrNone(keep) ?? '', kept: decodeJson(result) as Retention };
}

function endLog(log: string, rows: WritableRows): void {
  const counts = countsIn(rows);
  if (counts.ended >= ENDED_MAX) throw new Error(`a command ends a log although ${ENDED_MAX} were ended`);
  rows.delete(encodeText(log));
  rows.set(endedKey(log), Uint8Array.of(1));
  rows.set(COUNT_KEY, encodeJson({ ...counts, ended: counts.ended + 1 }));
}

function readCommand(bytes: Uint8Array): RetentionCommand {
  const given = parseObject(bytes);
  const { trim, below, keep, slots, bytes: size, end } = given;
  const seen = seenIn(given);
  // Learners end the log of a store that was deleted; they refuse that to clients.
  if (typeof end === 'string')
    return { end: end.startsWith(STORE_LOG_PREFIX) ? end : checkLog(end, !NEEDED_LOG.test(end)), ...seen };
  if (typeof trim === 'string') {
    const slot = wholeNumber(below, 0);
    if (slot === undefined) throw refusal(bytes, '"trim" needs a slot in "below"');
    return { trim: checkLog(trim), below: slot, ...seen };
  }
  if (typeof keep === 'string') {
    const limits = limitsOf({ slots: wholeNumber(slots, 1), bytes: wholeNumber(size, 1) });
    return { keep: checkLog(keep, isOfModule(keep) && Object.keys(limits).length === 0), ...limits, ...seen };
  }
  throw refusal(bytes, 'a command has a field "trim", "keep" or "end"');
}

function limitsOf({ slots, bytes }: { readonly slots?: number | undefined; readonly bytes?: number | undefined }) {
  return { ...(slots === undefined ? {} : { slots }), ...(bytes === undefined ? {} : { bytes }) };
}

function isOfModule(log: string): boolean {
  return MODULE_LOG.test(log) && !log.startsWith(STORE_LOG_PREFIX);
}

function checkLog(log: string, mayBeOwn = false): string {
  const { length } = encodeText(log);
  if (length === 0 || length > LIMITS.logNameBytesMax)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the name of a log has ${length} bytes; 1 to ${String(LIMITS.logNameBytesMax)} are allowed`,
    );
  if (!mayBeOwn && log.startsWith(RESERVED_LOG_PREFIX))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `log "${log}" belongs to Synod itself: it cannot be trimmed, and ended only if it is that of a state machine from a module or of a proposer's probes, or if Synod does not use its name`,
    );
  return log;
}
