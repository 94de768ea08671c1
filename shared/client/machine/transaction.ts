/** Runs one command or query of a typed machine on its rows. A refusal undoes what the command has changed. */
import { compareBytes } from '#shared/base/batch.ts';
import { decodeText } from '#shared/base/text.ts';
import { decodeJson, encodeJson, encodeText } from '#shared/machine/json.ts';
import type { ReadableRows, WritableRows } from '#shared/machine/state-machine.ts';
import { appendEvent } from './events.ts';
import type { AnyDefinition, ReadonlyTable, Schema, Table } from './types.ts';
import { BadValue, encodeValue, requireJson, validate } from './values.ts';
import type { Reply } from './values.ts';

/** The size limit of a user's key. It leaves room for the table's name, which is part of the row's key. */
const KEY_BYTES_MAX = 1_800;

/**
 * A command as it is stored in the log. It includes every input that could otherwise differ between learners, such as
 * the time.
 */
export interface LoggedCommand {
  readonly command: string;
  readonly input: unknown;
  readonly now: number;
  readonly version: number;
  /**
   * The number of events to retain. It is logged because during an upgrade the learners' modules may have different
   * limits.
   */
  readonly keep?: number | undefined;
}

export function runCommand(definition: AnyDefinition, logged: LoggedCommand, stored: WritableRows): Uint8Array {
  const { command, input, now, version, keep = Infinity } = logged;
  const { name, tables, events, commands, version: own = 1 } = definition;
  const apply = Object.hasOwn(commands, command) && version <= own ? commands[command]?.apply : undefined;
  if (apply === undefined)
    throw new Error(
      `"${command}" is a command of version ${version}, which this module of "${name}" (version ${own}) lacks. ` +
        'A new command needs `since`, and no learner may go back to an older version',
    );
  const { rows, undo } = withUndo(stored);
  const emit = (event: unknown): void => {
    if (events === undefined) throw new BadValue(`the machine "${name}" emits an event, and has no \`events\``);
    appendEvent(rows, validate(events.schema, event, 'an event'), now, keep);
  };
  const opened = Object.entries(tables).map(([table, schema]) => [table, writableTable(rows, table, schema)] as const);
  return reply((refuse) => apply({ ...Object.fromEntries(opened), now, version, refuse, emit } as never, input), undo);
}

export function runQuery(
  { tables }: AnyDefinition,
  query: (tx: never, input: never) => unknown,
  input: unknown,
  rows: ReadableRows,
): Uint8Array {
  const opened = Object.keys(tables).map((table) => [table, readonlyTable(rows, table)] as const);
  return reply((refuse) => query({ ...Object.fromEntries(opened), refuse } as never, input as never));
}

function reply(run: (refuse: (message: string) => never) => unknown, undo?: () => void): Uint8Array {
  // Remember the refusal here, so that it stands even if the user's code catches the error.
  let refused: string | undefined;
  const refuse = (message: unknown): never => {
    throw new BadValue((refused ??= String(message)));
  };
  try {
    const result = run(refuse);
    requireJson(result, 'the result');
    if (refused === undefined) return encodeJson({ result } satisfies Reply);
  } catch (error) {
    if (refused === undefined && !(error instanceof BadValue)) throw error;
    refused ??= (error as BadValue).message;
  }
  undo?.();
  return encodeJson({ refused } satisfies Reply);
}

function withUndo(stored: WritableRows): { readonly rows: WritableRows; readonly undo: () => void } {
  const earlier: (readonly [key: Uint8Array, value: Uint8Array | undefined])[] = [];
  const write = (key: Uint8Array, value: Uint8Array | undefined): void =>
    value === undefined ? stored.delete(key) : stored.set(key, value);
  const change = (key: Uint8Array, value?: Uint8Array): void => {
    earlier.push([key, stored.get(key)]);
    write(key, value);
  };
  return {
    rows: {
      get: (key) => stored.get(key),
      range: (from, below) => stored.range(from, below),
      set: change,
      delete: change,
    },
    undo: () => earlier.toReversed().forEach(([key, value]) => write(key, value)),
  };
}

function rowKey(table: string, key: unknown): Uint8Array {
  if (typeof key !== 'string' || !key.isWellFormed())
    throw new BadValue(`a key of the table ${table} must be a well-formed string`);
  const bytes = encodeText(`${table}/${key}`);
  if (bytes.length - table.length - 1 <= KEY_BYTES_MAX) return bytes;
  throw new BadValue(`a key of the table ${table} has more than ${KEY_BYTES_MAX} bytes`);
}

function readonlyTable(rows: ReadableRows, table: string): ReadonlyTable<unknown> {
  return {
    get(key) {
      const row = rows.get(rowKey(table, key));
      return row && decodeJson(row);
    },
    entries({ prefix = '', after } = {}) {
      const start = rowKey(table, prefix);
      const next = after === undefined ? start : Uint8Array.of(...rowKey(table, after), 0);
      // UTF-8 never contains the byte 0xff, so appending it gives an upper bound for all keys with the prefix.
      const found = rows.range(compareBytes(next, start) > 0 ? next : start, Uint8Array.of(...start, 0xff));
      return Iterator.from(found).map(({ key, value }) => [decodeText(key).slice(table.length + 1), decodeJson(value)]);
    },
  };
}

function writableTable(rows: WritableRows, table: string, schema: Schema): Table<unknown> {
  const what = `a value of the table ${table}`;
  return {
    ...readonlyTable(rows, table),
    set: (key, value) => rows.set(rowKey(table, key), encodeValue(validate(schema, value, what), what)),
    delete: (key) => rows.delete(rowKey(table, key)),
  };
}
