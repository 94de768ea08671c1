/**
 * Authentication with TLS certificates, which identify each member or user. Members connect to a separate port, which
 * refuses everyone else.
 */
import type { X509Certificate } from 'node:crypto';
import type { PeerCertificate, TLSSocket, TlsOptions } from 'node:tls';
import { SynodError } from '#shared/base/errors.ts';
import { FULL_HANDSHAKES } from '../server/handshakes.ts';
import { peerOf } from '../server/socket.ts';
import type { Log } from '#shared/base/log.ts';
import { ANONYMOUS } from '#shared/wire/codec/header.ts';
import type { Caller, Header } from '#shared/wire/codec/header.ts';
import { allowedText, isOpen, requireRight, RIGHTS } from '#shared/wire/rights.ts';
import type { Rights } from '#shared/wire/rights.ts';
import type { SecuredPages } from '../admin.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import type { CallHead } from '../guard.ts';
import type { Membership, MemberRole, ServedPort, Towards } from '../membership.ts';
import { Certificates } from './certificates.ts';
import { warnOfExpiry } from './chain.ts';
import { Identities, isMember } from './identity.ts';

/** The offset of the port for members from the port for clients. */
export const MEMBERS_PORT = 300;

/** The settings of a role that concern TLS. */
export interface TlsConfig {
  readonly 'tls.cert': string | undefined;
  readonly 'tls.key': string | undefined;
  readonly 'tls.ca': string | undefined;
  readonly 'tls.clients.ca': string | undefined;
  readonly 'tls.clients': 'certificate' | 'anybody';
  readonly 'tls.id': string;
}

/** The authenticated caller of a connection, or the reason why it could not be authenticated. */
export type PeerIdentity = { readonly caller: Caller } | { readonly unknown: string };

export const SHOWED_NONE = 'it showed no certificate';
/** OpenSSL's error codes for a certificate from an untrusted CA. */
const FOREIGN = /^(UNABLE_TO_(VERIFY_LEAF_SIGNATURE|GET_ISSUER_CERT_LOCALLY)|SELF_SIGNED_CERT_IN_CHAIN)$/;

/** Whether the settings turn TLS on. Throws INVALID_ARGUMENT if only some of the required files are set. */
export function usesTls(config: Partial<TlsConfig>): config is TlsConfig {
  const files = (['tls.cert', 'tls.key', 'tls.ca'] as const).filter((name) => config[name] !== undefined);
  if (files.length === 3) return true;
  if (files.length === 0 && config['tls.clients.ca'] === undefined) return false;
  throw new SynodError(
    'INVALID_ARGUMENT',
    `TLS needs tls.cert, tls.key and tls.ca, and only ${[...files, 'tls.clients.ca'].slice(0, Math.max(1, files.length)).join(' and ')} is set`,
  );
}

export class TlsMembership implements Membership {
  readonly certificates: Certificates;
  readonly identities: Identities;
  readonly #self: Header;
  readonly #mayBeAnybody: boolean;
  readonly #log: Log;
  /**
   * Connections whose refusal has been logged. HTTP connections are checked on every request, but should be logged only
   * once.
   */
  readonly #logged = new WeakSet<TLSSocket>();
  readonly #stopWarning: () => void;

  /**
   * `onRenewed` is called when new certificates have been loaded. Throws FAILED_PRECONDITION if the files are unusable.
   */
  constructor(config: TlsConfig, { self, log, onRenewed }: { self: Header; log: Log; onRenewed: () => void }) {
    this.#self = self;
    this.#log = log;
    this.identities = new Identities(self.cluster, config['tls.id']);
    this.#mayBeAnybody = config['tls.clients'] === 'anybody';
    this.certificates = new Certificates({
      files: {
        ca: config['tls.ca'],
        cert: config['tls.cert'],
        key: config['tls.key'],
        clientsCa: config['tls.clients.ca'],
      },
      check: (certificate) => this.#checkOwn(certificate),
      use: 'member',
      onRenewed: () => {
        const { expiresAt, revokedCount: revoked } = this.certificates;
        log.info({ expires: new Date(expiresAt), revoked }, 'new certificates are in use');
        this.#logIfRevoked();
        onRenewed();
      },
      onTrouble: (error) => {
        log.error({ error }, 'new certificates cannot be used, and the old ones stay in use');
      },
    });
    this.#logIfRevoked();
    this.#stopWarning = warnOfExpiry(this.certificates, "this member's", log);
    void this.certificates.faultAtStart().then((error) => {
      if (error !== undefined) log.warn({ error }, "others will probably refuse this member's certificate");
    });
  }

  #logIfRevoked(): void {
    if (this.certificates.isOwnRevoked)
      this.#log.error(
        {},
        "this member's certificate is revoked in the file of tls.ca: the others refuse it until it has another one",
      );
  }

  towards(role: MemberRole, id: number | undefined): Towards {
    const secure = this.certificates.secure((certificate) => this.#checkMember(certificate, role, id));
    return { secure, portOffset: MEMBERS_PORT };
  }

  ports(listen: HostPort): readonly ServedPort[] {
    const { host, port } = listen;
    return [
      {
        address: hostPortText(listen),
        secured: { tls: () => this.#server('clients'), identify: (socket) => this.#client(socket) },
      },
      {
        address: hostPortText({ host, port: port === 0 ? 0 : port + MEMBERS_PORT }),
        facing: 'roles',
        secured: { tls: () => this.#server('members'), identify: (socket) => this.#member(socket) },
        members: 'only',
      },
    ];
  }

  get pages(): SecuredPages {
    return {
      tls: () => this.#server('clients'),
      whyNot: (socket) => {
        const known = this.#client(socket);
        if ('unknown' in known) return known.unknown;
        return known.caller.role === 'tenant' ? `its certificate is of ${known.caller.name}` : undefined;
      },
    };
  }

  #server(facing: 'members' | 'clients'): TlsOptions {
    const { own, ca, clientsCa } = this.certificates;
    return {
      cert: own?.cert,
      key: own?.key,
      ca: facing === 'members' ? ca : clientsCa,
      minVersion: 'TLSv1.3',
      ...FULL_HANDSHAKES,
      requestCert: true,
      // Complete the handshake even with a bad certificate, so that the client can be told what is wrong in the status
      // of its call.
      rejectUnauthorized: false,
    };
  }

  #known(socket: TLSSocket): PeerIdentity {
    const known = identifyBySpiffeId(socket, this.identities);
    if ('caller' in known && this.certificates.admits(socket)) return known;
    return 'unknown' in known ? known : { unknown: `its certificate, of ${known.caller.name}, is revoked` };
  }

  /** Identifies the peer at the port for members. Throws unless it is a member. */
  #member(socket: TLSSocket): PeerIdentity {
    const known = this.#known(socket);
    if ('unknown' in known) throw new Error(known.unknown);
    if (isMember(known.caller.role)) return known;
    throw new Error(
      `this port is for members, and the certificate is of ${known.caller.name}; others call at the port ${String(MEMBERS_PORT)} below`,
    );
  }

  /** Identifies the peer at the port for clients, and logs a refused certificate. */
  #client(socket: TLSSocket): PeerIdentity {
    const known = this.#knownAsClient(socket);
    // A missing certificate is not logged, because health probes never have one.
    if ('caller' in known || known.unknown === SHOWED_NONE || this.#logged.has(socket)) return known;
    this.#logged.add(socket);
    // Use two different messages, because the logger rate-limits per message. A flood of invalid certificates then
    // cannot hide the use of a stolen key.
    const whose = socket.authorized ? 'a certificate of a trusted authority' : 'a certificate that is not valid';
    this.#log.warn({ peer: peerOf(socket), why: known.unknown }, `${whose} was refused at a port for clients`);
    return known;
  }

  #knownAsClient(socket: TLSSocket): PeerIdentity {
    if (this.#mayBeAnybody && !hasCertificate(socket)) return { caller: ANONYMOUS };
    const known = this.#known(socket);
    if ('unknown' in known || !isMember(known.caller.role)) return known;
    return {
      unknown: `members call at the port ${String(MEMBERS_PORT)} above this one, and its certificate is of ${known.caller.name}`,
    };
  }

  admit(call: CallHead, rights: Rights = RIGHTS): Caller | undefined {
    return admitKnown(call, rights);
  }

  close(): void {
    this.#stopWarning();
    this.certificates.close();
  }

  #checkOwn({ subjectAltName }: X509Certificate): string | undefined {
    const { role, id } = this.#self;
    const caller = this.identities.read(subjectAltName);
    if (typeof caller === 'string') return caller;
    if (caller.role === role && (caller.id ?? id) === id) return undefined;
    return `it is of ${caller.name}, and this is ${role} ${id}`;
  }

  /**
   * Checks that a server's certificate belongs to the expected member. Only the role and id count, not the host name.
   */
  #checkMember(
    { subjectaltname }: { readonly subjectaltname?: string },
    role: MemberRole,
    id: number | undefined,
  ): Error | undefined {
    const caller = this.identities.read(subjectaltname);
    if (typeof caller === 'string') return new Error(`the certificate of the other side names no member: ${caller}`);
    if (caller.role === role && (id === undefined || caller.id === undefined || caller.id === id)) return undefined;
    return new Error(`${role} ${id ?? ''} was expected, and the certificate of the other side is of ${caller.name}`);
  }
}

/** Authorizes a call whose `identity` is a `PeerIdentity`. Throws PERMISSION_DENIED if the call is not allowed. */
export function admitKnown({ path, identity }: CallHead, rights: Rights): Caller | undefined {
  if (isOpen(path)) return undefined;
  const known = identity as PeerIdentity;
  if ('caller' in known) return requireRight(known.caller, path, rights);
  throw new SynodError('PERMISSION_DENIED', `the caller is unknown: ${known.unknown}; ${allowedText(path, rights)}`);
}

/** Identifies the peer by the SPIFFE id in its certificate. */
export function identifyBySpiffeId(socket: TLSSocket, identities: Identities): PeerIdentity {
  return identifyPeer(socket, ({ subjectaltname }) => identities.read(subjectaltname));
}

/**
 * Checks that the peer's certificate is valid, and then calls `read`, which returns its owner or the reason why it has
 * none.
 */
export function identifyPeer(socket: TLSSocket, read: (certificate: PeerCertificate) => Caller | string): PeerIdentity {
  if (!hasCertificate(socket)) return { unknown: SHOWED_NONE };
  if (!socket.authorized) {
    const code = String(socket.authorizationError);
    const advice = FOREIGN.test(code) ? ' (its authority is not trusted here: get one from the authority in use)' : '';
    return { unknown: `its certificate is not valid here: ${code}${advice}` };
  }
  const certificate = socket.getPeerCertificate();
  // Check the expiry again, because an HTTP connection is checked on every request and may outlive its certificate.
  if (Date.parse(certificate.valid_to) <= Date.now()) return { unknown: 'its certificate has expired' };
  const caller = read(certificate);
  return typeof caller === 'string' ? { unknown: `its certificate names nobody: ${caller}` } : { caller };
}

/**
 * Whether the peer presented a certificate. This avoids `getPeerX509Certificate` where possible, because that leaks the
 * rest of the chain, which an unauthenticated client controls.
 */
function hasCertificate(socket: TLSSocket): boolean {
  // Without a certificate, only a resumed session would count as authorized, and none is resumed (`FULL_HANDSHAKES`).
  if (socket.authorized) return Object.keys(socket.getPeerCertificate()).length > 0;
  // This code is ambiguous: Node reports it both for a missing certificate and for one from a trusted intermediate CA
  // whose root is missing.
  if (String(socket.authorizationError) !== 'UNABLE_TO_GET_ISSUER_CERT') return true;
  return socket.getPeerX509Certificate() !== undefined;
}
