/** Variants of a text file, as different editors and shells save it. The input is a clean text with a final newline. */

type Variant = readonly [name: string, save: (text: string) => Buffer];

/** Variants that must be read the same as the clean text. */
export const ORDINARY: readonly Variant[] = [
  ['a byte-order mark', (text) => Buffer.from(`\uFEFF${text}`)],
  ['CR LF', (text) => Buffer.from(text.replaceAll('\n', '\r\n'))],
  ['no last newline', (text) => Buffer.from(text.slice(0, -1))],
  ['several last newlines', (text) => Buffer.from(`${text}\n\r\n`)],
];

/** Variants that must be rejected with the message `NO_UTF8`. */
export const OTHER_ENCODINGS: readonly Variant[] = [
  ['UTF-16', (text) => Buffer.from(`\uFEFF${text}`, 'utf16le')],
  ['UTF-16 without a mark', (text) => Buffer.from(text, 'utf16le').swap16()],
  ['Latin-1', (text) => Buffer.from(`# é\n${text}`, 'latin1')],
];

export const NO_UTF8 = 'it is not text in UTF-8: if it is in UTF-16 or Latin-1, save it as UTF-8';
