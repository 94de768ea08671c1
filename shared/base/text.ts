/** UTF-8 decoding. Node's default decoder drops a leading U+FEFF, which would make two different names equal. */
// eslint-disable-next-line no-restricted-globals
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });
// eslint-disable-next-line no-restricted-globals
const strict = new TextDecoder('utf-8', { ignoreBOM: true, fatal: true });
// eslint-disable-next-line no-restricted-globals
const ofFiles = new TextDecoder('utf-8', { fatal: true });

/** Decodes UTF-8, keeping a leading U+FEFF. Invalid bytes become U+FFFD. */
export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/**
 * Like `decodeText`, but throws TypeError for invalid UTF-8. Use it where two different inputs must not decode to the
 * same string.
 */
export function decodeSoundText(bytes: Uint8Array): string {
  return strict.decode(bytes);
}

/**
 * The text of a file that a person has saved, without its byte-order mark. Throws SyntaxError for all but UTF-8: no other
 * encoding is guessed.
 */
export function decodeFile(bytes: Uint8Array): string {
  try {
    // Reject NUL bytes. UTF-16 without a byte-order mark would otherwise pass as UTF-8 that is full of them.
    if (!bytes.includes(0)) return ofFiles.decode(bytes);
  } catch {
    // Fall through to the error below, which tells the user what to do, unlike the decoder's.
  }
  throw new SyntaxError('it is not text in UTF-8: if it is in UTF-16 or Latin-1, save it as UTF-8');
}

/**
 * Whether a name has neither a lone surrogate nor U+FFFD. Decoders replace invalid UTF-8 with U+FFFD, and encoders do
 * the same with lone surrogates, so two different names could become equal.
 */
export function isSoundText(text: string): boolean {
  return text.isWellFormed() && !text.includes('\uFFFD');
}
