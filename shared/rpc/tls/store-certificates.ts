/**
 * Lets the ports of stores use the certificates that etcd users already have. Such a certificate never makes its owner
 * an operator or a member, only a client. Its common name can select a user of the store.
 */
import type { PeerCertificate, TLSSocket, TlsOptions } from 'node:tls';
import type { Log } from '#shared/base/log.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import { ANONYMOUS } from '#shared/wire/codec/header.ts';
import type { Caller } from '#shared/wire/codec/header.ts';
import type { Rights } from '#shared/wire/rights.ts';
import type { CallHead } from '../guard.ts';
import type { ServedPort } from '../membership.ts';
import { FULL_HANDSHAKES } from '../server/handshakes.ts';
import { peerOf } from '../server/socket.ts';
import { Certificates } from './certificates.ts';
import { asAnchors, warnOfExpiry } from './chain.ts';
import type { Identities } from './identity.ts';
import { admitKnown, identifyPeer, SHOWED_NONE } from './membership.ts';
import type { PeerIdentity } from './membership.ts';

/**
 * The values of `etcd.clients`:
 *
 * - `certificate`: a client certificate is required, and its common name is the user.
 * - `trusted`: a client certificate is required, but does not select a user.
 * - `anybody`: like `certificate`, but the certificate is optional.
 */
export const STORE_CLIENTS = ['certificate', 'trusted', 'anybody'] as const;

export interface StoreTlsConfig {
  readonly 'etcd.cert'?: string | undefined;
  readonly 'etcd.key'?: string | undefined;
  readonly 'etcd.ca'?: string | undefined;
  readonly 'etcd.crl'?: string | undefined;
  readonly 'etcd.clients'?: (typeof STORE_CLIENTS)[number] | undefined;
}

/**
 * Returns the client whose user name is the certificate's common name. If there are several, the last one counts, as in
 * Go.
 */
export function clientNamedIn(subject: PeerCertificate['subject'] | undefined): Caller {
  const user = [subject?.CN ?? ''].flat().at(-1) ?? '';
  return user === '' ? ANONYMOUS : { role: 'client', id: undefined, name: `client ${user}` };
}

export class StoreCertificates {
  readonly #config: StoreTlsConfig;
  readonly #identities: Identities | undefined;
  readonly #log: Log;
  readonly #certificates: Certificates;
  readonly #stopWarning: () => void;

  /** Throws the same errors as the constructor of `Certificates`. */
  constructor(config: StoreTlsConfig, identities: Identities | undefined, log: Log, onRenewed: () => void) {
    const { 'etcd.cert': cert, 'etcd.key': key, 'etcd.ca': ca, 'etcd.crl': crl } = config;
    this.#config = config;
    this.#identities = identities;
    this.#log = log;
    this.#certificates = new Certificates({
      files: { section: 'etcd', cert, key, ca, crl },
      use: 'server',
      onRenewed: () => {
        log.info({ expires: new Date(this.#certificates.expiresAt) }, 'new certificates are in use for stores');
        onRenewed();
      },
      onTrouble: (error) => log.error({ error }, 'new certificates cannot be used, and the old ones stay in use'),
    });
    this.#stopWarning = warnOfExpiry(this.#certificates, "the stores'", log, 'etcd.cert');
    void this.#certificates.faultAtStart().then((error) => {
      if (error !== undefined) log.warn({ error }, "clients will probably refuse the stores' certificate");
    });
  }

  ports(listen: HostPort): readonly ServedPort[] {
    const secured = { tls: () => this.#tls(), identify: (socket: TLSSocket) => this.#identify(socket) };
    return [{ address: hostPortText(listen), secured }];
  }

  admit(call: CallHead, rights: Rights): Caller | undefined {
    return admitKnown(call, rights);
  }

  close(): void {
    this.#stopWarning();
    this.#certificates.close();
  }

  #tls(): TlsOptions {
    const { own, ca } = this.#certificates;
    const server = { cert: own?.cert, key: own?.key, ...FULL_HANDSHAKES };
    // Without `etcd.ca`, request no client certificate, because it would be verified against the public CAs.
    if (this.#config['etcd.ca'] === undefined) return server;
    // Complete the handshake even with a bad certificate, so that the client can be told what is wrong with it.
    return { ...server, ca: asAnchors(ca), requestCert: true, rejectUnauthorized: false };
  }

  #identify(socket: TLSSocket): PeerIdentity {
    const known = this.#known(socket);
    if ('caller' in known) return known;
    if (known.unknown === SHOWED_NONE)
      return this.#config['etcd.clients'] === 'anybody' ? { caller: ANONYMOUS } : known;
    this.#log.warn({ peer: peerOf(socket), why: known.unknown }, 'a certificate was refused at the port of a store');
    return known;
  }

  #known(socket: TLSSocket): PeerIdentity {
    if (this.#config['etcd.ca'] === undefined) return { unknown: SHOWED_NONE };
    const known = identifyPeer(socket, ({ subject, subjectaltname }) => {
      // `etcd.ca` may include the cluster's own CA. Keep the restricted roles of its certificates, so that a reader
      // cannot write and a tenant cannot use every store.
      const own = this.#identities?.read(subjectaltname);
      if (typeof own === 'object' && (own.role === 'reader' || own.role === 'tenant')) return own;
      return this.#config['etcd.clients'] === 'trusted' ? ANONYMOUS : clientNamedIn(subject);
    });
    return 'unknown' in known || this.#certificates.admits(socket) ? known : { unknown: 'its certificate is revoked' };
  }
}
