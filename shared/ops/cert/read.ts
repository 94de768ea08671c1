/** Reads certificates, those that Synod made and others. */
import { namesIn } from '../../rpc/tls/identity.ts';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { SynodError, messageOf } from '../../base/errors.ts';
import { decodeFile } from '../../base/text.ts';
import { pemText } from '../../rpc/tls/pem.ts';
import { ipText } from './names.ts';

/** What a certificate says, in the words of Synod. */
export interface Facts {
  /** Its URI, or its subject where it has none. */
  readonly id: string;
  readonly hosts: readonly string[];
  readonly from: Date;
  readonly until: Date;
}

export const DAY_MS = 86_400_000;
const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g;

/** The text of a file; undefined where there is none. Throws FAILED_PRECONDITION for one that cannot be read. */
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

/** The same for a PEM file. */
export function pemIn(path: string): string | undefined {
  return textIn(path, pemText);
}

/**
 * All certificates of a PEM file, in their order. Throws NOT_FOUND without the file, and FAILED_PRECONDITION where it
 * has none.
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

/** A subject on one line; Node writes each part of it on its own. */
export function subjectText(subject: string): string {
  return subject.split('\n').join(', ');
}

/** The cluster that an authority is for; undefined where it names none. */
export function clusterOf(authority: X509Certificate): string | undefined {
  return /^spiffe:\/\/([^/]+)$/.exec(factsOf(authority).id)?.[1];
}

/** `2027-12-22`, in UTC as certificates count. */
export function dayText(at: Date): string {
  return at.toISOString().slice(0, 10);
}
