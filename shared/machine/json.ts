/**
 * JSON helpers for the commands, queries and results of Synod's built-in state machines. JSON keeps their logs
 * readable.
 */
import { SynodError } from '#shared/base/errors.ts';
import { compareBytes } from '#shared/base/batch.ts';
import { decodeSoundText, decodeText, isSoundText } from '#shared/base/text.ts';
import type { ReadableRows, Row } from './state-machine.ts';

/**
 * Maximum number of strings, commas and opening brackets in one JSON document. Real commands have only a few, while
 * parsing a million would take a second and a hundred megabytes.
 */
const MARKS_MAX = 1_000;
const STRING_OR_MARK = /"[^"\\]*(?:\\.[^"\\]*)*"?|[,[{]/g;

/** Parses a JSON object. Throws INVALID_ARGUMENT for anything else, or if it exceeds `MARKS_MAX`. */
export function parseObject(bytes: Uint8Array): Record<string, unknown> {
  if (bytes.length > MARKS_MAX) requireFewFields(bytes);
  let value: unknown;
  try {
    value = JSON.parse(decodeSoundText(bytes));
  } catch {
    throw refusal(bytes, 'JSON is expected');
  }
  if (typeof value !== 'object' || value === null) throw refusal(bytes, 'a JSON object is expected');
  return value as Record<string, unknown>;
}

function requireFewFields(bytes: Uint8Array): void {
  const marks = decodeText(bytes).matchAll(STRING_OR_MARK);
  for (let count = 0; marks.next().done !== true; count++)
    if (count === MARKS_MAX) throw refusal(bytes, 'the JSON has too many fields');
}

/** Builds an INVALID_ARGUMENT error from the complaint `what` and the first 80 bytes that the client sent. */
export function refusal(bytes: Uint8Array, what: string): SynodError {
  const start = decodeText(bytes.subarray(0, 80));
  return new SynodError('INVALID_ARGUMENT', `${what}; this came: ${JSON.stringify(start)}`);
}

/**
 * Throws INVALID_ARGUMENT if a command or query has an unknown field, so that a misspelt condition is not silently
 * ignored. Each of `forms` lists the fields of one kind of command, beginning with the field that identifies the kind.
 * Use this only on client input, never on commands that are already in a log.
 */
export function requireFields(bytes: Uint8Array, ...forms: readonly (readonly [string, ...string[]])[]): void {
  const given = parseObject(bytes);
  const fields = forms.find(([first]) => typeof given[first] === 'string') ?? forms.flat();
  const stray = Object.keys(given).find((field) => !fields.includes(field));
  if (stray === undefined) return;
  const allowed = fields.map((field) => JSON.stringify(field)).join(', ') || 'an empty object';
  throw refusal(bytes, `the field ${JSON.stringify(stray.slice(0, 80))} is not known here, only ${allowed}`);
}

/** Validates an optional whole number of at least `min`. Throws INVALID_ARGUMENT for any other value. */
export function wholeNumber(value: unknown, min = Number.MIN_SAFE_INTEGER): number | undefined {
  if (value === undefined) return undefined;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= min) return value;
  const from = min === Number.MIN_SAFE_INTEGER ? '−(2^53 − 1)' : String(min);
  throw new SynodError('INVALID_ARGUMENT', `${JSON.stringify(value)} is not a whole number from ${from} to 2^53 − 1`);
}

/**
 * Throws INVALID_ARGUMENT for a name that is invalid UTF-8 or shows signs of a lossy conversion (see `isSoundText`).
 */
export function requireSound(text: string): void {
  if (!isSoundText(text))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `the name ${JSON.stringify(text)} is not valid UTF-8, or contains U+FFFD, the replacement character`,
    );
}

/** Validates an optional string. Throws INVALID_ARGUMENT for any other value. */
export function optionalText(value: unknown): string | undefined {
  if (value === undefined || typeof value === 'string') return value;
  throw new SynodError('INVALID_ARGUMENT', `${JSON.stringify(value)} is not a text`);
}

export function textOrNone(value: unknown): string | undefined {
  return typeof value === 'string' ? value : undefined;
}

export function encodeText(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

export function encodeJson(value: object): Uint8Array {
  return encodeText(JSON.stringify(value));
}

export function decodeJson(bytes: Uint8Array): unknown {
  return JSON.parse(decodeText(bytes));
}

/**
 * Returns at most `limit` rows whose keys begin with `prefix` and sort after `after`. `more` is true if others follow.
 */
export function readPage(
  rows: ReadableRows,
  prefix: string,
  after: string | undefined,
  limit: number,
): { readonly page: readonly Row[]; readonly more: boolean } {
  const start = encodeText(prefix);
  const next = encodeText(`${after ?? ''}\0`);
  const from = after === undefined || compareBytes(next, start) < 0 ? start : next;
  const page: Row[] = [];
  for (const row of rows.range(from)) {
    if (!start.every((byte, i) => byte === row.key[i])) break;
    if (page.length === limit) return { page, more: true };
    page.push(row);
  }
  return { page, more: false };
}
