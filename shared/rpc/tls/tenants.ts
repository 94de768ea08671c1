/**
 * Who is let in at the port of a private store. A tenant has a certificate of the cluster that names its store, `tenant/STORE.USER`, or one
 * from the store's own authority. Either makes it a client of that store, and is refused at every other port.
 */
import type { TLSSocket } from 'node:tls';
import type { Caller } from '../../wire/codec/header.ts';
import type { SecuredServer } from '../serve.ts';
import { asAnchors } from './chain.ts';
import type { Identities } from './identity.ts';
import { knownBy } from './membership.ts';
import type { Known } from './membership.ts';
import { clientNamedIn } from './store-certificates.ts';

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
    const isOfCluster = typeof cluster?.identities.read(socket.getPeerCertificate().subjectaltname) === 'object';
    const hasAuthority = store.ca() !== undefined;
    if (hasAuthority && !isOfCluster) return knownBy(socket, ({ subject }) => clientNamedIn(subject));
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

function asTenantOf(store: string, { name }: Caller): Caller | undefined {
  const prefix = `tenant ${store}.`;
  return name.startsWith(prefix)
    ? { role: 'client', id: undefined, name: `client ${name.slice(prefix.length)}` }
    : undefined;
}
