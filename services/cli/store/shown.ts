/** Parses keys and values from the command line, and formats them for output. */
import { UsageError } from '#shared/base/usage.ts';
import { pendingSignals } from '../io.ts';
import type { Io } from '../io.ts';
import { bytesOfFile, jsonValue, leaseText, parseValue, showValue, textAt, textOf } from '#shared/ops/values.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Author } from '#shared/ops/store/changes.ts';
import { showLine, showName } from '#shared/ops/text.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';

export const FORM_FLAGS = syntax()
  .option('--hex', 'read and print values as hex digits')
  .option('--base64', 'read and print values as base64');

type FormOptions = FlagsOf<typeof FORM_FLAGS>;

export type Form = 'text' | 'hex' | 'base64';

export function formOf({ hex, base64 }: FormOptions): Form {
  if (hex && base64) throw new UsageError('give --hex or --base64, not both');
  return hex ? 'hex' : base64 ? 'base64' : 'text';
}

/** Decodes a value given as text, hex or base64. Throws UsageError if it is malformed. */
export function readBytes(given: string | Uint8Array, form: Form): Uint8Array {
  if (form !== 'hex') return parseValue(given, form === 'base64');
  const digits = Buffer.from(given).toString('latin1').replaceAll(/\s/g, '');
  if (digits.length % 2 === 0 && /^[0-9a-f]*$/i.test(digits)) return Buffer.from(digits, 'hex');
  throw new UsageError(`${JSON.stringify(digits)} is not an even number of hex digits (--hex)`);
}

/**
 * Parses a key: plain text, or `base64:…`, the form in which binary keys are printed. Throws UsageError if it is
 * malformed.
 */
export function readKey(given: string): Uint8Array {
  if (given.startsWith('base64:')) return parseValue(given.slice('base64:'.length), true);
  if (given.includes('\ufffd'))
    throw new UsageError(
      'a KEY on the command line must be UTF-8, other bytes do not arrive as they are: give it as base64:…',
    );
  return parseValue(given, false);
}

/**
 * Returns the value to write: from the argument, from `--file` (`-` is stdin), or else from stdin. Nothing is trimmed.
 */
export async function givenValue(
  value: string | undefined,
  { file, ...form }: FormOptions & { readonly file?: string },
  io: Io,
): Promise<Uint8Array> {
  if (value !== undefined && file !== undefined) throw new UsageError('give a VALUE or --file, not both');
  if (value !== undefined) return readBytes(value, formOf(form));
  if (file !== undefined && file !== '-') {
    const bytes = await bytesOfFile(file);
    // The file may be a pipe whose writer was ended by Ctrl-C. Handle pending signals before using a possibly truncated
    // value.
    await pendingSignals();
    return valueIn(bytes, formOf(form), `the file ${file} (--file)`);
  }
  if (file === undefined && !io.piped)
    throw new UsageError('give a VALUE, or --file F, or the value on standard input');
  const parts = await Array.fromAsync(io.input, (part) => Buffer.from(part));
  return valueIn(Buffer.concat(parts), formOf(form), 'standard input');
}

/** Returns the input unchanged, or, with `--hex` or `--base64`, decodes it as text in that encoding. */
function valueIn(bytes: Uint8Array, form: Form, place: string): Uint8Array {
  return form === 'text' ? bytes : readBytes(textAt(bytes, place), form);
}

/** Formats a key on one line. As with other names, a key that begins or ends with a space is quoted. */
export function showKey(key: Uint8Array): string {
  const text = textOf(key);
  return text === undefined ? showBytes(key) : showName(text);
}

/** Formats a value on one line. */
export function showBytes(bytes: Uint8Array, form: Form = 'text'): string {
  return form === 'hex' ? Buffer.from(bytes).toString('hex') : showValue(bytes, form === 'base64');
}

/** Returns a JSON object with one of the fields `value`, `value_hex` or `value_base64`. */
export function jsonBytes(bytes: Uint8Array, form: Form): object {
  return form === 'hex' ? { value_hex: Buffer.from(bytes).toString('hex') } : jsonValue(bytes, form === 'base64');
}

export function jsonKey(key: Uint8Array): object {
  const text = textOf(key);
  return text === undefined ? { key_base64: Buffer.from(key).toString('base64') } : { key: text };
}

/** Returns the JSON form of a key with its value and metadata. */
export function jsonKeyValue({ key, value, ...about }: KeyValue, form: Form): object {
  const { modRevision, createRevision, version, lease } = about;
  return {
    ...jsonKey(key),
    ...jsonBytes(value, form),
    revision: Number(modRevision),
    created: Number(createRevision),
    version: Number(version),
    lease: lease === 0n ? null : leaseText(lease),
  };
}

/**
 * Prints the value of a single key. A pipe gets the raw bytes, plus a newline if the value is text that lacks one. On a
 * terminal, control characters are escaped.
 */
export function printValue(value: Uint8Array, form: Form, io: Io): void {
  const text = textOf(value);
  if (form !== 'text') io.out(showBytes(value, form));
  else if (io.pipe !== undefined) {
    io.pipe(value);
    if (text !== undefined && !text.endsWith('\n')) io.pipe(Buffer.from('\n'));
  } else if (text === undefined) io.out(showValue(value, false));
  else for (const line of text.replace(/\n$/, '').split('\n')) io.out(line.split('\t').map(showLine).join('\t'));
}

export function jsonAuthor(author: Author | undefined): object {
  if (author === undefined) return { time: null, user: null };
  return { time: new Date(author.unixMs).toISOString(), user: author.user === '' ? null : author.user };
}

/** Like `readKey`, but also throws a UsageError if the key is empty. */
export function requireKey(given: string): Uint8Array {
  const key = readKey(given);
  if (key.length === 0) throw new UsageError('the KEY is empty');
  return key;
}
