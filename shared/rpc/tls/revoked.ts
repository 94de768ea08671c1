/**
 * Synod's revocation list: `Revoked:` lines in the CA file, which other PEM parsers skip (RFC 7468, section 2). The
 * list thus reaches everyone who has that file, and unlike a CRL it has no expiry date that could stop a cluster.
 */
import type { X509Certificate } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import { namesIn } from './identity.ts';

/** The fields of a certificate by which it can be revoked, named as in `PeerCertificate`. */
export interface CertificateIds {
  readonly subjectaltname?: string | undefined;
  /** The serial number in hex. */
  readonly serialNumber: string;
}

const LINE = /^Revoked: +(?:(?<id>spiffe:\/\/[a-z0-9._-]+(?:\/[\w.-]+)+)|serial +(?<serial>[\dA-Fa-f][\dA-Fa-f:]*))$/;
/**
 * Matches any line that looks like an attempted revocation, to catch typos. Base64 lines never match, because they have
 * no colon or space.
 */
const LOOKS_LIKE_REVOCATION = /^revoke\w*[:\s]/i;

/** The line that revokes all certificates with this SPIFFE id. */
export function idLine(id: string): string {
  return `Revoked: ${id}`;
}

/** The line that revokes the certificate with this serial number. */
export function serialLine(serial: string): string {
  return `Revoked: serial ${serial
    .toUpperCase()
    .replaceAll(':', '')
    .replace(/^0+(?=.)/, '')}`;
}

/**
 * Returns the revocations in a file's text, normalized as by `idLine` and `serialLine`. Malformed lines are skipped.
 */
export function validRevocations(text: string): string[] {
  return linesOf(text).flatMap((line) => {
    const { id, serial } = LINE.exec(line)?.groups ?? {};
    if (id !== undefined) return [idLine(id)];
    return serial === undefined ? [] : [serialLine(serial)];
  });
}

/** Returns the revocations in a file's text. Throws FAILED_PRECONDITION for a malformed line. */
export function revokedIn(text: string, file: string): string[] {
  const at = linesOf(text).findIndex((line) => LOOKS_LIKE_REVOCATION.test(line) && !LINE.test(line));
  if (at < 0) return validRevocations(text);
  throw new SynodError(
    'FAILED_PRECONDITION',
    `line ${at + 1} of ${file} is malformed: write "Revoked: spiffe://CLUSTER/ROLE/NAME" or "Revoked: serial HEX", or begin a comment with #`,
  );
}

/**
 * Splits text into trimmed lines, without the byte order marks that Windows editors add. The pattern is for text read
 * as Latin-1; in UTF-8, `trim` removes them.
 */
function linesOf(text: string): string[] {
  return text.split('\n').map((line) => line.replace(/^\xEF\xBB\xBF/, '').trim());
}

export function certificateIds({ subjectAltName, serialNumber }: X509Certificate): CertificateIds {
  return { subjectaltname: subjectAltName, serialNumber };
}

export function isRevoked(list: ReadonlySet<string>, { subjectaltname = '', serialNumber }: CertificateIds): boolean {
  if (list.has(serialLine(serialNumber))) return true;
  return namesIn(subjectaltname).some(({ kind, value }) => kind === 'URI' && list.has(idLine(value)));
}
