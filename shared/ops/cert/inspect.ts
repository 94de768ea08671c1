/**
 * Inspects a certificate file: whom it identifies, how long it is valid, and whether it matches the key and `ca.crt` in
 * the same directory.
 */
import { createPrivateKey } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '#shared/base/errors.ts';
import { DAY_MS } from '#shared/base/timing.ts';
import { isSignedBy, SOON_DAYS } from '#shared/rpc/tls/chain.ts';
import { isRevoked, revokedIn, certificateIds } from '#shared/rpc/tls/revoked.ts';
import { certificatesIn, dayText, factsOf, pemIn, subjectText } from './read.ts';
import type { Facts } from './read.ts';

export interface Report extends Facts {
  readonly file: string;
  /** The whole days until the certificate expires; negative once it has expired. */
  readonly daysLeft: number;
  readonly signedBy: string;
  /** The SHA-256 fingerprint, in the format of `openssl x509 -fingerprint -sha256`. */
  readonly fingerprint: string;
  /**
   * The key file next to the certificate, and whether it matches. Null if there is none, and for all but the first
   * certificate in a file.
   */
  readonly key: { readonly file: string; readonly fits: boolean } | null;
  /** Problems that prevent the certificate from working, now or soon. */
  readonly warnings: readonly string[];
}

/** Returns a report for each certificate in a file. Throws if the file is missing or contains no certificate. */
export function inspect(file: string, now = new Date()): Report[] {
  const all = certificatesIn(file);
  const caFile = join(dirname(file), 'ca.crt');
  const authorities = pemIn(caFile) === undefined ? [] : certificatesIn(caFile);
  const revoked = new Set(revokedIn(pemIn(caFile) ?? '', caFile));
  return all.map((certificate, at) => {
    const facts = factsOf(certificate);
    const key = at === 0 ? keyBeside(file, certificate) : undefined;
    const signer = [...all, ...authorities].find((each) => isSignedBy(certificate, each));
    const isForeign = signer === undefined && authorities.length > 0;
    return {
      file,
      ...facts,
      daysLeft: Math.floor((facts.until.getTime() - now.getTime()) / DAY_MS),
      signedBy: signer === certificate ? 'itself' : subjectText(certificate.issuer),
      fingerprint: certificate.fingerprint256,
      key: key === undefined ? null : { file: key.file, fits: key.fault === undefined },
      warnings: [
        ...timeWarnings(facts, now),
        ...(key?.fault === undefined ? [] : [key.fault]),
        ...(isForeign ? [`it is not signed by ${caFile}`] : []),
        ...(isRevoked(revoked, certificateIds(certificate)) ? [`it is revoked in ${caFile}`] : []),
      ],
    };
  });
}

function timeWarnings({ from, until }: Facts, now: Date): string[] {
  if (until <= now) return [`it expired on ${dayText(until)}`];
  if (from > now) return [`it is not valid before ${from.toISOString()}`];
  const days = (until.getTime() - now.getTime()) / DAY_MS;
  return days < SOON_DAYS ? [`it expires on ${dayText(until)}, in less than ${Math.ceil(days)} days`] : [];
}

/**
 * Finds the key file for a certificate file, such as `tls.key` for `tls.crt`. `fault` is set if the key is unreadable
 * or does not match. Returns undefined if there is no such file.
 */
function keyBeside(file: string, certificate: X509Certificate): { file: string; fault?: string } | undefined {
  const path = join(dirname(file), `${basename(file).replace(/\.[^.]+$/, '')}.key`);
  try {
    const text = pemIn(path);
    if (text === undefined) return undefined;
    if (certificate.checkPrivateKey(createPrivateKey(text))) return { file: path };
    return { file: path, fault: `${path} is the key of another certificate` };
  } catch (error) {
    return { file: path, fault: `${path} cannot be used: ${messageOf(error)}` };
  }
}
