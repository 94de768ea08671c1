/**
 * Revoked certificates. They are listed in the file of their authority, in lines that other readers of PEM skip (RFC 7468, section 2). So the
 * list reaches everybody who has that file, and has no date after which it stops a cluster.
 */
import type { X509Certificate } from 'node:crypto';
import { SynodError } from '../../base/errors.ts';
import { namesIn } from './identity.ts';

/** What a list can name, as `PeerCertificate` has it. */
export interface Shown {
  readonly subjectaltname?: string | undefined;
  /** Hexadecimal. */
  readonly serialNumber: string;
}

const LINE = /^Revoked: +(?:(?<id>spiffe:\/\/[a-z0-9._-]+(?:\/[\w.-]+)+)|serial +(?<serial>[\dA-Fa-f][\dA-Fa-f:]*))$/;
/** Also what was only meant to be such a line. A line of a certificate has no colon or space. */
const MEANT = /^revoke\w*[:\s]/i;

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

/** The list in the text of a file, in the form of `idLine` and `serialLine`. Malformed lines are skipped. */
export function soundLines(text: string): string[] {
  return linesOf(text).flatMap((line) => {
    const { id, serial } = LINE.exec(line)?.groups ?? {};
    if (id !== undefined) return [idLine(id)];
    return serial === undefined ? [] : [serialLine(serial)];
  });
}

/** The same, but it throws FAILED_PRECONDITION for a malformed line. */
export function revokedIn(text: string, file: string): string[] {
  const at = linesOf(text).findIndex((line) => MEANT.test(line) && !LINE.test(line));
  if (at < 0) return soundLines(text);
  throw new SynodError(
    'FAILED_PRECONDITION',
    `line ${at + 1} of ${file} is malformed: write "Revoked: spiffe://CLUSTER/ROLE/NAME" or "Revoked: serial HEX", or begin a comment with #`,
  );
}

/** Without the byte order mark that editors on Windows put first, also in joined files. Read as UTF-8, it counts as white space. */
function linesOf(text: string): string[] {
  return text.split('\n').map((line) => line.replace(/^\xEF\xBB\xBF/, '').trim());
}

export function shownOf({ subjectAltName, serialNumber }: X509Certificate): Shown {
  return { subjectaltname: subjectAltName, serialNumber };
}

export function isRevoked(list: ReadonlySet<string>, { subjectaltname = '', serialNumber }: Shown): boolean {
  if (list.has(serialLine(serialNumber))) return true;
  return namesIn(subjectaltname).some(({ kind, value }) => kind === 'URI' && list.has(idLine(value)));
}
