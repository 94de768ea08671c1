/** Normalizes PEM files that were edited or concatenated by hand. */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';

/**
 * Matches an END line that runs into the next block, as when a file without a final newline was concatenated with
 * another.
 */
const UNENDED = /-----END [A-Z0-9 ]+-----(?=[^\r\n])/g;

/**
 * Returns the text of a PEM file with each BEGIN and END marker alone on its line. OpenSSL silently skips a block
 * otherwise. Throws FAILED_PRECONDITION, with `name` in the message, if the file is not text.
 */
export function pemText(bytes: Uint8Array, name: string): string {
  try {
    const lines = decodeFile(bytes).replaceAll(UNENDED, '$&\n').split('\n');
    // `trim` also removes carriage returns, and the byte order marks of concatenated files.
    return lines.map((line) => line.trim()).join('\n');
  } catch (error) {
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${name} cannot be read as PEM: ${messageOf(error)}; if it is in DER, convert it with openssl x509 -inform der, or a key with openssl pkey -inform der`,
    );
  }
}
