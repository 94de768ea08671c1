/** UTF-8. The decoder that Node gives by default drops a leading U+FEFF, and so takes two names for one. */
// eslint-disable-next-line no-restricted-globals
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
// eslint-disable-next-line no-restricted-globals
const strict = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });
// eslint-disable-next-line no-restricted-globals
const ofFiles = new TextDecoder('utf-8', { fatal: true });

/** The text that the bytes encode, each character of it. What is no UTF-8 becomes U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** The same, but throws TypeError for what is no UTF-8, where two different inputs must not become one text. */
export function decodeSoundText(bytes: Uint8Array): string {
  return strict.decode(bytes);
}

/**
 * The text of a file that a person has saved, without its byte-order mark. Throws SyntaxError for all but UTF-8: no other
 * encoding is guessed.
 */
export function decodeFile(bytes: Uint8Array): string {
  try {
    // Text has no NUL. Without its mark, UTF-16 would pass as UTF-8 that is full of them.
    if (!bytes.includes(0)) return ofFiles.decode(bytes);
  } catch {
    // The decoder's own message does not say what to do.
  }
  throw new SyntaxError('it is not text in UTF-8: if it is in UTF-16 or Latin-1, save it as UTF-8');
}

/**
 * Whether a name is what its sender meant. Decoders replace invalid UTF-8 by U+FFFD, and encoders half a surrogate pair: two names would
 * become the same.
 */
export function isSoundText(text: string): boolean {
  return text.isWellFormed() && !text.includes('\uFFFD');
}
