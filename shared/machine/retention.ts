/**
 * The retention policy of each log. It is a state machine, so that all learners follow the same policy, including those
 * that were down when it was set.
 *
 *   {"trim":"orders","below":1000}                       permanently drops the slots below 1000
 *   {"keep":"orders","slots":100000,"bytes":1048576}     keeps only the latest entries; without limits, keeps all
 *   {"end":"orders"}                                     permanently deletes the log; its name cannot be reused
 *   {"end":"orders","empty":true}                        the same, even if the log never had a value
 *
 * Each command may name the state that its sender saw (`seen.ts`). The log of a user's state machine module cannot have
 * limits, but accepts a "keep" without any, which cancels an "end" that is still in flight.
 *
 * Learners carry out the policy in the background (`services/learner/trim/`). An ended log leaves a tombstone row.
 */
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { tombstoneOf } from '#shared/base/tombstone.ts';
import { putHex, toHex } from './bytes.ts';
import {
  decodeJson,
  encodeJson,
  encodeText,
  optionalText,
  readPage,
  parseObject,
  refusal,
  requireFields,
  requireSound,
  textOrNone,
  wholeNumber,
} from './json.ts';
import { nextChangeCount, refuseIfStale, parseSeen } from './seen.ts';
import type { Late, Seen } from './seen.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';
import { STORE_LOG_PREFIX } from './stores.ts';

export type RetentionCommand = Seen &
  (
    | { readonly trim: string; readonly below: number }
    | { readonly keep: string; readonly slots?: number | undefined; readonly bytes?: number | undefined }
    | { readonly end: string; readonly empty?: true }
  );

/** A log's retention policy: keep the slots from `below` on, and of those at most the latest `slots` and `bytes`. */
export interface Retention {
  readonly below: number;
  readonly slots?: number;
  readonly bytes?: number;
  /** The log was ended: all of it is deleted. */
  readonly ended?: boolean;
  /** The machine's change counter (`seen.ts`) after the last command for this log. */
  readonly changed?: number | undefined;
}

/** The result of a command: the log's current policy, even if the command was refused. */
export type RetentionResult = Retention & Partial<Late>;

/** The response to a query, which is {} or {"after":"name"}. */
export interface RetentionList {
  readonly logs: readonly ({ readonly log: string } & Retention)[];
  readonly more: boolean;
  /** How many logs were ended. */
  readonly ended: number;
  /** The machine's change counter, which a client passes as "seen" in its next command. */
  readonly changes: number;
}

/** Matches the logs of state machines from users' modules. The logs of built-in machines are never ended. */
const MODULE_LOG = /^synod\.machine\.(?!(?:counters|retention|stores)$)./s;
/**
 * Matches the reserved logs that Synod needs and that cannot be ended. A proposer's own probe log can, because the
 * proposer then takes another name.
 */
const NEEDED_LOG = /^synod\.(?:|probe|machine\.(?:counters|retention|stores))$/;
const LIST_MAX = 1_000;
/**
 * Hard limit on ended logs, because every acceptor keeps a tombstone for each in memory. Learners refuse to propose
 * more than `endedLogsMax`, except for the logs of deleted stores.
 */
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
    const late = refuseIfStale(command, before.changed, `the limits of log "${log}" were changed`);
    if (late !== undefined) return encodeJson({ ...before, ...late } satisfies RetentionResult);
    if ('end' in command) {
      endLog(log, rows);
      return encodeJson(ENDED);
    }
    const counts = readCounts(rows);
    const changed = nextChangeCount(command, counts.changes);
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
    const { page, more } = readPage(rows, '', optionalText(parseObject(bytes)['after']), LIST_MAX);
    // Tombstones sort after all policies, so the list is complete once a page contains one.
    const kept = page.filter(({ key }) => isLimit(key));
    const logs = kept.map(({ key, value }) => ({ log: decodeText(key), ...(decodeJson(value) as Retention) }));
    const { ended, changes = 0 } = readCounts(rows);
    return encodeJson({
      logs,
      more: more && kept.length === page.length,
      ended,
      changes,
    } satisfies RetentionList);
  },
};

/**
 * Whether a client's "end" command also applies to a log without values. `check` drops this field, because only the
 * learner that proposes the command needs it.
 */
export function endsEmpty(command: Uint8Array): boolean {
  return parseObject(command)['empty'] === true;
}

/** The first byte of the keys of tombstones and counts. It never occurs in UTF-8, so no log name begins with it. */
const ENDED_BYTE = 0xff;
const COUNT_KEY = Uint8Array.of(ENDED_BYTE);

/** Returns the key of the tombstone row of an ended log. */
export function endedKey(log: string): Uint8Array {
  const key = new Uint8Array(17);
  putHex(key, 1, tombstoneOf(log));
  key[0] = ENDED_BYTE;
  return key;
}

/** Extracts the tombstone from a key that `endedKey` made. Returns undefined for any other key. */
export function tombstoneIn(key: Uint8Array): string | undefined {
  return key[0] === ENDED_BYTE && key.length > COUNT_KEY.length ? toHex(key.subarray(1)) : undefined;
}

/** Whether the row with this key holds a log's retention policy, rather than a tombstone or the counts. */
export function isLimit(key: Uint8Array): boolean {
  return key[0] !== ENDED_BYTE;
}

/** Whether any log has a retention policy. Policies sort first, so only the first row is examined. */
export function hasLimits(rows: ReadableRows): boolean {
  for (const { key } of rows.range(new Uint8Array(0))) return isLimit(key);
  return false;
}

interface Counts {
  readonly ended: number;
  readonly changes?: number;
}

function readCounts(rows: ReadableRows): Counts {
  const row = rows.get(COUNT_KEY);
  return row === undefined ? { ended: 0 } : (decodeJson(row) as Counts);
}

/** Returns the log that an "end" command names, or undefined for other commands. The command may have been refused. */
export function endedBy(command: Uint8Array): string | undefined {
  return textOrNone(parseObject(command)['end']);
}

/** Returns the log that an applied command names, and that log's resulting policy. */
export function parsePolicyChange(
  command: Uint8Array,
  result: Uint8Array,
): { readonly log: string; readonly kept: Retention } {
  const { end, trim, keep } = parseObject(command);
  return { log: textOrNone(end) ?? textOrNone(trim) ?? textOrNone(keep) ?? '', kept: decodeJson(result) as Retention };
}

function endLog(log: string, rows: WritableRows): void {
  const counts = readCounts(rows);
  if (counts.ended >= ENDED_MAX) throw new Error(`a command ends a log although ${ENDED_MAX} were ended`);
  rows.delete(encodeText(log));
  rows.set(endedKey(log), Uint8Array.of(1));
  rows.set(COUNT_KEY, encodeJson({ ...counts, ended: counts.ended + 1 }));
}

function readCommand(bytes: Uint8Array): RetentionCommand {
  const given = parseObject(bytes);
  const { trim, below, keep, slots, bytes: size, end } = given;
  const seen = parseSeen(given);
  // A store's log is accepted here, because learners end it when the store is deleted. Learners refuse such a command
  // from a client.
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
