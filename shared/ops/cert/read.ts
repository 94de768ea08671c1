/** Reads certificate files, whether Synod or another tool created them. */
import { namesIn } from '#shared/rpc/tls/identity.ts';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { decodeFile } from '#shared/base/text.ts';
import { pemText } from '#shared/rpc/tls/pem.ts';
import { ipText } from './names.ts';

/** The fields of a certificate that Synod uses. */
export interface Facts {
  /** The certificate's URI, or its subject if it has no URI. */
  readonly id: string;
  readonly hosts: readonly string[];
  readonly from: Date;
  readonly until: Date;
}

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** Reads a text file. Returns undefined if it does not exist, and throws FAILED_PRECONDITION if it cannot be read. */
export function textIn(
  path: string,
  decode: (bytes: Uint8Array, name: string) => string = decodeFile,
): string | undefined {
  try {
    return decode(readFileSync(path), path);
  } catch (error) {
    if (error instanceof SynodError) throw error;
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return undefined;
    throw new SynodError('FAILED_PRECONDITION', `${path} cannot be read: ${messageOf(error)}`);
  }
}

/** Like `textIn`, for a PEM file. */
export function pemIn(path: string): string | undefined {
  return textIn(path, pemText);
}

/**
 * Returns all certificates in a PEM file, in order. Throws NOT_FOUND if the file is missing, and FAILED_PRECONDITION if
 * it has no certificate or a damaged one.
 */
export function certificatesIn(path: string): [X509Certificate, ...X509Certificate[]] {
  const text = pemIn(path);
  if (text === undefined) throw new SynodError('NOT_FOUND', `there is no file ${path}`);
  const [first, ...others] = text.match(CERTIFICATE) ?? [];
  if (first === undefined) throw new SynodError('FAILED_PRECONDITION', `${path} has no certificate in PEM form`);
  try {
    return [new X509Certificate(first), ...others.map((each) => new X509Certificate(each))];
  } catch (error) {
    throw new SynodError('FAILED_PRECONDITION', `${path} has a damaged certificate: ${messageOf(error)}`);
  }
}

export function factsOf({ subject, subjectAltName, validFrom, validTo }: X509Certificate): Facts {
  const names = namesIn(subjectAltName ?? '');
  return {
    id: names.find(({ kind }) => kind === 'URI')?.value ?? subjectText(subject),
    hosts: names.flatMap(({ kind, value }) => (kind === 'DNS' ? value : kind === 'IP Address' ? ipText(value) : [])),
    from: new Date(validFrom),
    until: new Date(validTo),
  };
}

/** Formats a subject on one line. Node puts each attribute on its own line. */
export function subjectText(subject: string): string {
  return subject.split('\n').join(', ');
}

/** Returns the trust domain in an authority's SPIFFE id, or undefined if it has no such id. */
export function clusterOf(authority: X509Certificate): string | undefined {
  return /^spiffe:\/\/([^/]+)$/.exec(factsOf(authority).id)?.[1];
}

/** Formats a date as `2027-12-22`, in UTC like the dates in certificates. */
export function dayText(at: Date): string {
  return at.toISOString().slice(0, 10);
}
