/**
 * Creates certificates: a certificate authority for each cluster, and certificates signed by it for members and users.
 * Each has a SPIFFE id as its only URI, such as `spiffe://shop/acceptor/3`. provide.ts decides which certificates are
 * needed.
 */
import { X509Certificate, createPrivateKey } from 'node:crypto';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { DAY_MS } from '#shared/base/timing.ts';
import { UsageError } from '#shared/base/usage.ts';
import { trustDomain, normalizeHosts, isMemberName } from './names.ts';
import { clusterOf, dayText, factsOf } from './read.ts';
import { makePair } from './x509.ts';
import type { Pair, Signer } from './x509.ts';

export type { Pair } from './x509.ts';

const AUTHORITY_DAYS = 3_650;
const DAYS = 365;
/** Certificates are backdated by this much, to tolerate clock skew between machines. */
const EARLIER_MS = 5 * 60_000;

/** Creates the certificate authority of a cluster, valid for 10 years by default. */
export function makeAuthority(options: { cluster: string; days?: number; from?: Date }): Promise<Pair> {
  const { cluster, days = AUTHORITY_DAYS, from = new Date() } = options;
  const domain = trustDomain(cluster);
  return makePair({
    subject: [domain, 'Synod authority'],
    // A SPIFFE id without a path identifies the whole trust domain (SPIFFE X509-SVID, section 4.2).
    uri: `spiffe://${domain}`,
    hosts: [],
    use: 'authority',
    from: new Date(from.getTime() - EARLIER_MS),
    until: new Date(from.getTime() + days * DAY_MS),
  });
}

/**
 * Issues a certificate for a name such as `acceptor/3`, `learner` (any learner), `operator/ann`, `client/shop` or
 * `reader/prometheus`.
 *
 * By default it is valid for a year, or until the authority expires if that is sooner. An explicit `days` beyond the
 * authority's expiry is refused. `cluster` is the trust domain. `organisation` is the cluster id to put in the subject,
 * if it differs from the trust domain.
 */
export async function issue(
  authority: Pair,
  options: {
    cluster: string;
    organisation?: string;
    name: string;
    hosts?: readonly string[];
    days?: number | undefined;
    from?: Date;
  },
): Promise<Pair> {
  const { cluster, name, from = new Date(), days } = options;
  const domain = trustDomain(cluster);
  const isMember = isMemberName(name);
  const hosts = normalizeHosts(options.hosts ?? []);
  if (!isMember && hosts.length > 0) throw new UsageError(`only members have hosts, and ${name} is none`);
  const signer = loadSigner(authority, domain);
  return makePair(
    {
      subject: [trustDomain(options.organisation ?? cluster), name],
      uri: `spiffe://${domain}/${name}`,
      hosts,
      // The scaler also needs a server certificate, because the acceptors' pods call it.
      use: isMember || name === 'operator/scaler' ? 'server and client' : 'client',
      ...validityOf(signer.certificate, from, days),
    },
    signer,
  );
}

/**
 * Parses the authority's certificate and key. Throws FAILED_PRECONDITION if they cannot sign certificates for this
 * trust domain.
 */
function loadSigner(authority: Pair, domain: string): Signer {
  const signer = read(authority);
  const why = whyNot(signer, domain);
  if (why === undefined) return signer;
  throw new SynodError('FAILED_PRECONDITION', `the authority cannot sign for cluster ${domain}: ${why}`);
}

function read(authority: Pair): Signer {
  try {
    return { certificate: new X509Certificate(authority.certificate), key: createPrivateKey(authority.key) };
  } catch (error) {
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the certificate or the key of the authority cannot be read: ${messageOf(error)}`,
    );
  }
}

function whyNot({ certificate, key }: Signer, domain: string): string | undefined {
  if (!certificate.ca) return 'its certificate is not that of an authority';
  if (!certificate.checkPrivateKey(key))
    return 'its key does not belong to its certificate. If you replaced the authority, issue from its new directory';
  if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1') return 'its key must be ECDSA P-256';
  const own = clusterOf(certificate);
  if (own === domain) return undefined;
  return own === undefined ? 'its certificate names no cluster' : `it is that of cluster ${own}`;
}

/**
 * Returns the validity period for a new certificate. It never extends past the authority's expiry, after which the
 * certificate would not be trusted anyway.
 */
function validityOf(authority: X509Certificate, now: Date, days: number | undefined): { from: Date; until: Date } {
  const { from, until } = factsOf(authority);
  const wanted = now.getTime() + (days ?? DAYS) * DAY_MS;
  if (until <= now)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the authority expired on ${dayText(until)}: make another with synodctl cert init, in another directory`,
    );
  if (days !== undefined && wanted > until.getTime())
    throw new SynodError(
      'FAILED_PRECONDITION',
      `a certificate for ${days} days would outlive its authority, which is valid until ${dayText(until)}: give fewer --days, or none`,
    );
  return {
    from: new Date(Math.max(now.getTime() - EARLIER_MS, from.getTime())),
    until: new Date(Math.min(wanted, until.getTime())),
  };
}
