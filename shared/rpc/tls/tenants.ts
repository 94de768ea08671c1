/**
 * Authentication at the port of a private store. A tenant has either a cluster certificate that names the store
 * (`tenant/STORE.USER`) or a certificate from the store's own CA. Both make it a client of that store, and both are
 * refused at every other port.
 */
import { X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import type { Caller } from '#shared/wire/codec/header.ts';
import type { SecuredServer } from '../serve.ts';
import { asAnchors, certificatesInPem } from './chain.ts';
import type { Identities } from './identity.ts';
import { identifyPeer } from './membership.ts';
import type { PeerIdentity } from './membership.ts';
import { clientNamedIn } from './store-certificates.ts';

/**
 * Maximum length of a chain that is walked. Node lists a root as its own issuer, so the walk would not end otherwise.
 */
const CHAIN_MAX = 8;

export interface PrivateStore {
  readonly name: string;
  /**
   * Returns the store's own CAs in PEM, if it has any. If so, the cluster's ordinary clients are refused; its operators
   * are still allowed.
   */
  readonly ca: () => string | undefined;
}

/** The TLS settings of the cluster's own port for clients. */
export interface ClusterTls {
  readonly secured: SecuredServer;
  readonly identities: Identities;
}

/**
 * Returns the TLS settings for a private store's port. `usual` holds the settings of the stores that are not private.
 */
export function securePrivately(
  usual: SecuredServer,
  store: PrivateStore,
  cluster: ClusterTls | undefined,
): SecuredServer {
  const identify = (socket: TLSSocket): PeerIdentity => {
    const ca = store.ca();
    const hasAuthority = ca !== undefined;
    // Check for a tenant certificate first. The store's CA may be the cluster's CA, and tenants of other stores must
    // not be accepted as its clients.
    const named = cluster?.identities.read(socket.getPeerCertificate().subjectaltname);
    const isTenant = typeof named === 'object' && named.role === 'tenant';
    if (hasAuthority && !isTenant && isSignedBy(socket, ca))
      return identifyPeer(socket, ({ subject }) => clientNamedIn(subject));
    const known = (hasAuthority && cluster !== undefined ? cluster.secured : usual).identify(socket) as PeerIdentity;
    if ('unknown' in known) return known;
    const tenant = asTenantOf(store.name, known.caller);
    if (tenant !== undefined) return { caller: tenant };
    if (!hasAuthority || known.caller.role === 'operator') return known;
    return { unknown: `this store has an authority of its own, and the certificate is of ${known.caller.name}` };
  };
  return {
    identify,
    tls: () => {
      const own = store.ca();
      if (own === undefined) return usual.tls();
      const ca = [...asAnchors(Buffer.from(own)), ...[cluster?.secured.tls().ca ?? []].flat()];
      return { ...usual.tls(), ca, requestCert: true, rejectUnauthorized: false };
    },
  };
}

/**
 * Whether the peer's chain leads to one of the CAs in `ca`. The port trusts the cluster's CA too, and TLS does not
 * report which CA verified the chain.
 */
function isSignedBy(socket: TLSSocket, ca: string): boolean {
  if (!socket.authorized) return false;
  const authorities = certificatesInPem(Buffer.from(ca));
  let link: Partial<DetailedPeerCertificate> = socket.getPeerCertificate(true);
  for (let depth = 0; link.raw !== undefined && depth < CHAIN_MAX; depth++) {
    const certificate = new X509Certificate(link.raw);
    if (authorities.some(({ publicKey }) => certificate.verify(publicKey))) return true;
    link = link.issuerCertificate ?? {};
    if (link.raw !== undefined && !certificate.verify(new X509Certificate(link.raw).publicKey)) return false;
  }
  return false;
}

function asTenantOf(store: string, { name }: Caller): Caller | undefined {
  const prefix = `tenant ${store}.`;
  return name.startsWith(prefix)
    ? { role: 'client', id: undefined, name: `client ${name.slice(prefix.length)}` }
    : undefined;
}
