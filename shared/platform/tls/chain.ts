/** Whether others would take a certificate. Node checks that only in a handshake. */
import { X509Certificate } from 'node:crypto';

const PEM = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END [A-Z0-9 ]+-----/g;

/** The certificates in a file that can be read. Only PEM counts: `X509Certificate` also reads DER, which TLS ignores. */
function certificatesInPem(file: Buffer): X509Certificate[] {
  return (file.toString('latin1').match(PEM) ?? []).flatMap((text) => {
    try {
      return [new X509Certificate(text)];
    } catch {
      return [];
    }
  });
}

export function isValidNow({ validFrom, validTo }: X509Certificate): boolean {
  const now = Date.now();
  return Date.parse(validFrom) <= now && now <= Date.parse(validTo);
}

/** Whether signatures lead from the first certificate in `cert` to a root in `ca`, over authorities in either file that `counts` takes. */
export function leadsToRoot(cert: Buffer, ca: Buffer, counts: (authority: X509Certificate) => boolean): boolean {
  const [own, ...intermediates] = certificatesInPem(cert);
  const trusted = certificatesInPem(ca);
  const untried = new Set([...trusted, ...intermediates].filter(counts));
  const leads = (from: X509Certificate): boolean =>
    (trusted.includes(from) && from.subject === from.issuer) ||
    [...untried].some((by) => from.checkIssued(by) && from.verify(by.publicKey) && untried.delete(by) && leads(by));
  return own !== undefined && leads(own);
}
