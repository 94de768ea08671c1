/**
 * Named counters: a small state machine that people can use (`synodctl counter`) and read as an example. Commands,
 * queries and results are JSON, so `synodctl log` shows them as they are.
 *
 *   {"add":"tickets","by":-1,"atLeast":0}     adds, unless the result would be below `atLeast`
 *   {"set":"mode","to":2,"from":1}            sets, but only if the counter has the value `from`
 *   {"clear":"temp."}                         removes all counters whose names have this prefix
 *
 * A result is {"done":true,"value":7}: the new value, or for `clear` the number of counters removed. If `done` is
 * false, nothing changed and `value` is the current value. A counter that was never set has the value 0. One `clear`
 * removes at most 20,000 counters, and returns "more":true if some are left.
 */
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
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
  wholeNumber,
} from './json.ts';
import type { ReadableRows, StateMachine, WritableRows } from './state-machine.ts';

export type CounterCommand =
  | { readonly add: string; readonly by: number; readonly atLeast?: number }
  | { readonly set: string; readonly to: number; readonly from?: number }
  | { readonly clear: string; readonly most?: number };

/** A read-only query. `list` returns at most `limit` counters whose names have that prefix and sort after `after`. */
export type CounterQuestion =
  { readonly get: string } | { readonly list: string; readonly after?: string; readonly limit?: number };

export interface CounterResult {
  readonly done: boolean;
  readonly value: number;
  readonly more?: true;
}

export interface CounterList {
  readonly counters: readonly { readonly name: string; readonly value: number }[];
  readonly more: boolean;
}

const NAME_BYTES_MAX = 256;
const LIST_MAX = 1_000;
/**
 * Maximum number of counters that one `clear` removes. Every learner holds all changes of a command in memory until the
 * command ends, so one that is too large would exhaust the memory again after each restart.
 */
const CLEARED_MAX = 20_000;

/** Creates the state machine. `clear` yields after every `pause` counters, so that other logs are not blocked. */
export const counters = (pause = 100): StateMachine => ({
  version: 2,

  check(bytes) {
    const command = requireNames(readCommand(bytes));
    requireFields(bytes, ['add', 'by', 'atLeast'], ['set', 'to', 'from'], ['clear']);
    if (!('clear' in command)) return encodeJson(command);
    return encodeJson({ ...command, most: CLEARED_MAX });
  },

  apply(bytes, rows) {
    const command = readCommand(bytes);
    if ('clear' in command) return clear(command.clear, command.most ?? Infinity, pause, rows);
    const name = encodeText('add' in command ? command.add : command.set);
    const value = valueOf(rows.get(name));
    const next = nextValue(command, value);
    if (next === undefined) return result(false, value);
    rows.set(name, encodeJson([next]));
    return result(true, next);
  },

  read(bytes, rows) {
    const { get, list: prefix, after, limit } = parseObject(bytes);
    if (typeof get !== 'string' && typeof prefix !== 'string')
      throw refusal(bytes, 'a question has a field "get" or "list"');
    requireFields(bytes, ['get'], ['list', 'after', 'limit']);
    if (typeof get === 'string') return result(true, valueOf(rows.get(encodeText(get))));
    const count = Math.min(wholeNumber(limit, 1) ?? LIST_MAX, LIST_MAX);
    return encodeJson(list(rows, optionalText(prefix) ?? '', optionalText(after), count));
  },
});

/** Returns the counter's new value, or undefined if the command's condition does not hold. */
function nextValue(command: Exclude<CounterCommand, { clear: string }>, value: number): number | undefined {
  if ('set' in command) return command.from === undefined || command.from === value ? command.to : undefined;
  const next = value + command.by;
  // Refuse results beyond the safe integers: they would be rounded, and so depend on the order of the additions.
  return next < (command.atLeast ?? -Infinity) || !Number.isSafeInteger(next) ? undefined : next;
}

function* clear(prefix: string, most: number, pause: number, rows: WritableRows): Generator<void, Uint8Array> {
  let last: string | undefined;
  for (let count = 0; ;) {
    const { page, more } = readPage(rows, prefix, last, Math.min(pause, most - count));
    for (const { key } of page) rows.delete(key);
    count += page.length;
    if (!more) return result(true, count);
    if (count === most) return encodeJson({ done: true, value: count, more } satisfies CounterResult);
    last = decodeText(page.at(-1)?.key ?? new Uint8Array(0));
    yield;
  }
}

function list(rows: ReadableRows, prefix: string, after: string | undefined, limit: number): CounterList {
  const { page, more } = readPage(rows, prefix, after, limit);
  return {
    counters: page.map(({ key, value }) => ({ name: decodeText(key), value: valueOf(value) })),
    more,
  };
}

/** Parses a command and drops any fields that its kind does not have. Throws INVALID_ARGUMENT. */
function readCommand(bytes: Uint8Array): CounterCommand {
  const { add, by, atLeast, set, to, from, clear: prefix, most } = parseObject(bytes);
  if (typeof add === 'string') {
    const least = wholeNumber(atLeast);
    return { add: checkName(add), by: wholeNumber(by) ?? 1, ...(least === undefined ? {} : { atLeast: least }) };
  }
  if (typeof set === 'string') {
    const value = wholeNumber(to);
    const before = wholeNumber(from);
    if (value === undefined) throw refusal(bytes, '"set" needs a whole number in "to"');
    return { set: checkName(set), to: value, ...(before === undefined ? {} : { from: before }) };
  }
  if (typeof prefix === 'string') {
    const limit = wholeNumber(most, 1);
    return { clear: prefix, ...(limit === undefined ? {} : { most: limit }) };
  }
  throw refusal(bytes, 'a command has a field "add", "set" or "clear"');
}

/**
 * Validates the name in a new command, and throws INVALID_ARGUMENT. `apply` must not use these checks, because a log
 * may hold older commands that fail them.
 */
function requireNames(command: CounterCommand): CounterCommand {
  const name = 'clear' in command ? command.clear : 'add' in command ? command.add : command.set;
  requireSound(name);
  if ('clear' in command && name !== '') checkName(name);
  return command;
}

function checkName(name: string): string {
  const { length } = encodeText(name);
  if (length > 0 && length <= NAME_BYTES_MAX) return name;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `the name of a counter has ${length} bytes; 1 to ${String(NAME_BYTES_MAX)} are allowed`,
  );
}

function valueOf(row: Uint8Array | undefined): number {
  return row === undefined ? 0 : (decodeJson(row) as [number])[0];
}

function result(done: boolean, value: number): Uint8Array {
  return encodeJson({ done, value } satisfies CounterResult);
}
