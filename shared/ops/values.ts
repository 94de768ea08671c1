/** Reads values from arguments, files and standard input, and formats them for display. */
import { isUtf8 } from 'node:buffer';
import { constants, openSync, readFileSync, statSync } from 'node:fs';
import { Socket } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { showName, showText } from './text.ts';

const LF = 0x0a;
const CR = 0x0d;
/** The maximum length of an input line. The base64 of the largest value fits. */
const LINE_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The error for a lone CR. It could be a line end or part of a value, and a wrong guess could not be removed from the
 * log.
 */
const BARE_CR =
  'has a carriage return (CR) without a line feed (LF): end lines with LF or CR LF, or give values that contain CR in base64 (--base64)';

/** Decodes bytes as UTF-8, or returns undefined if they are not valid UTF-8. */
export function textOf(value: Uint8Array): string | undefined {
  return isUtf8(value) ? Buffer.from(value).toString('utf8') : undefined;
}

/**
 * Formats a value for one line: plain text as it is, text with control characters in quotes, and other bytes as
 * `base64:…`.
 */
export function showValue(value: Uint8Array, base64: boolean): string {
  const text = base64 ? undefined : textOf(value);
  if (text === undefined) return `${base64 ? '' : 'base64:'}${base64Of(value)}`;
  return showText(text);
}

/** A value in JSON: `value` when it is text, otherwise `value_base64`. */
export function jsonValue(value: Uint8Array, base64: boolean): { value: string } | { value_base64: string } {
  const text = base64 ? undefined : textOf(value);
  return text === undefined ? { value_base64: base64Of(value) } : { value: text };
}

/**
 * Returns the bytes of a given value, decoded from base64 if requested. Throws UsageError for invalid base64, and for a
 * command-line argument that was not UTF-8, because Node has already replaced its invalid bytes.
 */
export function parseValue(given: string | Uint8Array, base64: boolean): Uint8Array {
  if (base64) return parseBase64(Buffer.from(given).toString('latin1'));
  if (typeof given !== 'string') return given;
  if (given.includes('\ufffd'))
    throw new UsageError(
      'a VALUE on the command line must be UTF-8, other bytes do not arrive as they are: give it with --base64, or on standard input if the command reads that',
    );
  return Buffer.from(given, 'utf8');
}

function parseBase64(given: string): Uint8Array {
  const bytes = Buffer.from(given, 'base64');
  // Ignore line breaks, which the `base64` program inserts.
  if (bytes.toString('base64').replaceAll('=', '') !== given.trim().replaceAll(/[=\r\n]/g, ''))
    throw new UsageError(`${JSON.stringify(given)} is not base64 (--base64)`);
  return bytes;
}

/** Reads the file given by `--file`, which may be a pipe. Rejects with UsageError. */
export async function bytesOfFile(path: string): Promise<Buffer> {
  try {
    if (process.platform !== 'linux' || !statSync(path).isFIFO()) return readFileSync(path);
    // Read a pipe without blocking: a blocked read, even in another thread, would keep the process from exiting.
    return await buffer(new Socket({ fd: openSync(path, constants.O_RDONLY | constants.O_NONBLOCK), writable: false }));
  } catch (error) {
    throw new UsageError(`the file ${path} (--file) cannot be read: ${messageOf(error)}`);
  }
}

/** Decodes a file or line as text. Throws a UsageError that names `place` if it is not text. */
export function textAt(bytes: Uint8Array, place: string): string {
  try {
    return decodeFile(bytes);
  } catch (error) {
    throw new UsageError(`${place}: ${messageOf(error)}; give values that are no text in base64 (--base64)`);
  }
}

/** Reads the file given by `--file`, and splits it into lines as `linesOf` does. */
export async function linesOfFile(path: string): Promise<Uint8Array[]> {
  return Array.fromAsync(linesOf([await bytesOfFile(path)], showName(path)));
}

type Chunks = AsyncIterable<Uint8Array | string> | Iterable<Uint8Array>;

/**
 * Yields the input's lines as they arrive, in UTF-8, without byte-order marks or trailing empty lines. Throws
 * UsageError for a line that is not text, contains a carriage return, or is longer than any value.
 */
export async function* linesOf(input: Chunks, name = 'standard input'): AsyncGenerator<Uint8Array, void, undefined> {
  let [read, given] = [0, 0];
  for await (const line of rawLinesOf(input)) {
    const text = textAt(line, `line ${++read} of ${name}`);
    if (text.includes('\r')) throw new UsageError(`line ${read} of ${name} ${BARE_CR}`);
    if (text === '') continue;
    while (++given < read) yield new Uint8Array(0);
    yield Buffer.from(text);
  }
}

/** Splits the input at LF or CR LF, and yields the lines without those. */
async function* rawLinesOf(input: Chunks): AsyncGenerator<Uint8Array, void, undefined> {
  /** The chunks of the current, unfinished line. */
  let pieces: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of input) {
    if (bytes > LINE_BYTES_MAX) {
      const hasCr = pieces.some((piece) => piece.includes(CR));
      throw new UsageError(`a line ${hasCr ? BARE_CR : `is longer than ${LINE_BYTES_MAX} bytes`}`);
    }
    pieces.push(Buffer.from(chunk));
    bytes += chunk.length;
    if (!(pieces.at(-1)?.includes(LF) ?? false)) continue;
    const { lines, rest } = split(Buffer.concat(pieces));
    yield* lines;
    pieces = [rest];
    bytes = rest.length;
  }
  const last = Buffer.concat(pieces);
  if (last.length > 0) yield last;
}

function split(bytes: Buffer): { lines: Buffer[]; rest: Buffer } {
  const lines: Buffer[] = [];
  let from = 0;
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, from)) {
    lines.push(bytes.subarray(from, at > from && bytes[at - 1] === CR ? at - 1 : at));
    from = at + 1;
  }
  return { lines, rest: bytes.subarray(from) };
}

function base64Of(value: Uint8Array): string {
  return Buffer.from(value).toString('base64');
}

/** Formats a lease id in hex, as etcdctl does. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16).padStart(16, '0');
}

/** Parses a lease id in hex. Throws UsageError if it is invalid. */
export function readLease(given: string): bigint {
  if (/^[0-9a-f]{1,16}$/i.test(given)) return BigInt.asIntN(64, BigInt(`0x${given}`));
  throw new UsageError(
    `a lease is known by up to 16 hex digits, as lease grant prints them, not ${JSON.stringify(given)}`,
  );
}
