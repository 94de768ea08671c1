/** Checks on certificates that need no handshake, for use at startup or when their CA is unknown. */
import { X509Certificate } from 'node:crypto';
import type { Log } from '#shared/base/log.ts';
import { DAY_MS } from '#shared/base/timing.ts';

/**
 * Warnings start this many days before a certificate expires. The alert `SynodCertificateExpires` uses the same number.
 */
export const SOON_DAYS = 14;

const BEGIN = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----/g;
const PEM = new RegExp(`${BEGIN.source}[^-]+-----END [A-Z0-9 ]+-----`, 'g');
const SIGNING_KEYS = new Set(['rsa', 'rsa-pss', 'ed25519', 'ed448', 'prime256v1', 'secp384r1', 'secp521r1']);

/**
 * Returns the valid PEM certificates in a file. DER is not accepted, because TLS would ignore it even though
 * `X509Certificate` can parse it.
 */
export function certificatesInPem(file: Buffer): X509Certificate[] {
  return (file.toString('latin1').match(PEM) ?? []).flatMap((text) => {
    try {
      return [new X509Certificate(text)];
    } catch {
      return [];
    }
  });
}

/** The DER bytes that `openssl x509 -addtrust clientAuth` appends to a certificate. */
const TRUSTED_FOR_CLIENTS = Buffer.from('300c300a06082b06010505070302', 'hex');

/**
 * Marks each CA in a file as a trust anchor for client certificates, even an intermediate one, as Go does. OpenSSL
 * would otherwise require the root, which files from Vault and cert-manager often lack.
 */
export function asAnchors(file: Buffer): string[] {
  return certificatesInPem(file).map(({ raw }) => {
    const lines =
      Buffer.concat([raw, TRUSTED_FOR_CLIENTS])
        .toString('base64')
        .match(/.{1,64}/g) ?? [];
    return ['-----BEGIN TRUSTED CERTIFICATE-----', ...lines, '-----END TRUSTED CERTIFICATE-----\n'].join('\n');
  });
}

/**
 * Counts the certificates in a file that cannot be parsed. TLS silently ignores everything after the first such
 * certificate.
 */
export function countDamaged(file: Buffer): number {
  return (file.toString('latin1').match(BEGIN) ?? []).length - certificatesInPem(file).length;
}

/** Whether TLS 1.3 has a signature scheme for the key of a certificate (RFC 8446, section 4.2.3). Older versions take more kinds of keys. */
export function canSignInTls13({ publicKey }: X509Certificate): boolean {
  const { asymmetricKeyType: type = '', asymmetricKeyDetails: details } = publicKey;
  return SIGNING_KEYS.has(type === 'ec' ? (details?.namedCurve ?? '') : type);
}

export function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

/**
 * Returns the earliest expiry in the chain of the first certificate in `cert`, in milliseconds since 1970. If a CA has
 * several certificates, the one that lasts longest counts.
 */
export function endOfChain(cert: Buffer, ca: Buffer): number {
  const [own, ...intermediates] = certificatesInPem(cert);
  const endOf = (from: X509Certificate, others: readonly X509Certificate[]): number => {
    const signers = from.subject === from.issuer ? [] : others.filter((by) => isSignedBy(from, by));
    const rest = others.filter((each) => !signers.includes(each));
    const ends = signers.map((by) => endOf(by, rest));
    return Math.min(Date.parse(from.validTo), ends.length === 0 ? Infinity : Math.max(...ends));
  };
  return own === undefined ? NaN : endOf(own, [...certificatesInPem(ca), ...intermediates]);
}

/** Whether `authority` issued `certificate`, judging by both the issuer name and the signature. */
export function isSignedBy(certificate: X509Certificate, authority: X509Certificate): boolean {
  return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
}

/**
 * Whether a chain of signatures leads from the first certificate in `cert` to a root in `ca`. Intermediates may be in
 * either file, and validity dates are ignored.
 */
export function leadsToRoot(cert: Buffer, ca: Buffer): boolean {
  const [own, ...intermediates] = certificatesInPem(cert);
  const trusted = certificatesInPem(ca);
  const untried = new Set([...trusted, ...intermediates]);
  const leads = (from: X509Certificate): boolean =>
    (trusted.includes(from) && from.subject === from.issuer) ||
    [...untried].some((by) => isSignedBy(from, by) && untried.delete(by) && leads(by));
  return own !== undefined && leads(own);
}

/**
 * Logs a warning now and once a day if the certificate expires soon. `whose` starts the message, as in "this member's".
 * Returns a function that stops the warnings.
 */
export function warnOfExpiry(
  certificates: { readonly expiresAt: number },
  whose: string,
  log: Log,
  setting = 'tls.cert',
): () => void {
  const check = (): void => {
    const { expiresAt } = certificates;
    const leftMs = expiresAt - Date.now();
    if (leftMs >= SOON_DAYS * DAY_MS) return;
    const when = leftMs > 0 ? `expires within ${String(SOON_DAYS)} days` : 'has expired';
    log.warn(
      { expires: new Date(expiresAt) },
      `${whose} certificate (${setting}), or an authority above it, ${when}: renew it, or new connections fail. synodctl cert show says which`,
    );
  };
  check();
  const daily = setInterval(check, DAY_MS).unref();
  return () => {
    clearInterval(daily);
  };
}
