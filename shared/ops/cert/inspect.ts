/**
 * What there is to know of a certificate file: whom it is for, how long it is valid, and whether it fits the files
 * beside it.
 */
import { createPrivateKey } from 'node:crypto';
import type { X509Certificate } from 'node:crypto';
import { basename, dirname, join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { isSignedBy, SOON_DAYS } from '../../rpc/tls/chain.ts';
import { isRevoked, revokedIn, shownOf } from '../../rpc/tls/revoked.ts';
import { certificatesIn, DAY_MS, dayText, factsOf, pemIn, subjectText } from './read.ts';
import type { Facts } from './read.ts';

export interface Report extends Facts {
  readonly file: string;
  /** Whole days; below 0 once it has expired. */
  readonly daysLeft: number;
  readonly signedBy: string;
  /** SHA-256, as `openssl x509 -fingerprint -sha256` writes it. */
  readonly fingerprint: string;
  /** The key beside it; null where there is none, and for further certificates of one file. */
  readonly key: { readonly file: string; readonly fits: boolean } | null;
  /** What will keep it from working, now or soon. */
  readonly warnings: readonly string[];
}

/** Reports on each certificate of a file. Throws where there is none. */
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
        ...(isRevoked(revoked, shownOf(certificate)) ? [`it is revoked in ${caFile}`] : []),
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

/** `tls.key` beside `tls.crt`, and why it is not the certificate's; undefined where there is none. */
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
