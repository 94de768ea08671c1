/**
 * Who is let in at the port of a private store. A tenant has a certificate of the cluster that names its store, `tenant/STORE.USER`, or one
 * from the store's own authority. Either makes it a client of that store, and is refused at every other port.
 */
import { X509Certificate } from 'node:crypto';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import type { Caller } from '../../wire/codec/header.ts';
import type { SecuredServer } from '../serve.ts';
import { asAnchors, certificatesInPem } from './chain.ts';
import type { Identities } from './identity.ts';
import { knownBy } from './membership.ts';
import type { Known } from './membership.ts';
import { clientNamedIn } from './store-certificates.ts';

/** Node names a root as its own issuer, so a chain has no end of its own. */
const CHAIN_MAX = 8;

export interface PrivateStore {
  readonly name: string;
  /** Its own authorities as they are now, in PEM. With them, no other client is let in but the cluster's operators. */
  readonly ca: () => string | undefined;
}

/** The TLS of the cluster's own port for clients. */
export interface ClusterTls {
  readonly secured: SecuredServer;
  readonly identities: Identities;
}

/** `usual` is the TLS of the stores that are not private. */
export function securePrivately(
  usual: SecuredServer,
  store: PrivateStore,
  cluster: ClusterTls | undefined,
): SecuredServer {
  const identify = (socket: TLSSocket): Known => {
    const ca = store.ca();
    const hasAuthority = ca !== undefined;
    // The store's authority may be that of the cluster, whose other tenants must not pass for clients.
    const named = cluster?.identities.read(socket.getPeerCertificate().subjectaltname);
    const isTenant = typeof named === 'object' && named.role === 'tenant';
    if (hasAuthority && !isTenant && isSignedBy(socket, ca))
      return knownBy(socket, ({ subject }) => clientNamedIn(subject));
    const known = (hasAuthority && cluster !== undefined ? cluster.secured : usual).identify(socket) as Known;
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

/** TLS at this port also trusts the cluster's authority, and does not say which of the two a chain has ended in. */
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
