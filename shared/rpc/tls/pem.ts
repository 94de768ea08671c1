/** PEM files, as people save and join them. */
import { SynodError, messageOf } from '../../base/errors.ts';
import { decodeFile } from '../../base/text.ts';

/** Where a file without a last newline was joined to the next. */
const UNENDED = /-----END [A-Z0-9 ]+-----(?=[^\r\n])/g;

/**
 * The text of a PEM file, with nothing around the boundaries of its blocks: OpenSSL would skip such a block, and not say
 * so. Throws FAILED_PRECONDITION, which begins with `name`, for what is no text.
 */
export function pemText(bytes: Uint8Array, name: string): string {
  try {
    const lines = decodeFile(bytes).replaceAll(UNENDED, '$&\n').split('\n');
    // That includes CR, and the byte-order marks of joined files.
    return lines.map((line) => line.trim()).join('\n');
  } catch (error) {
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${name} cannot be read as PEM: ${messageOf(error)}; if it is in DER, convert it with openssl x509 -inform der, or a key with openssl pkey -inform der`,
    );
  }
}
