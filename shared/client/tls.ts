/** TLS for programs that call a cluster. */
import { checkServerIdentity } from 'node:tls';
import type { PeerCertificate } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import { RenewedCredentials } from '#shared/rpc/tls/credentials.ts';
import type { Secured } from '#shared/rpc/connection.ts';
import type { MemberRole } from '#shared/rpc/membership.ts';

/** PEM files. They are read again while the program runs, so certificates can be renewed. */
export interface TlsFiles {
  /** The authorities that sign the certificates of members. Default: those that Node knows. */
  readonly ca?: string;
  /** The certificate with which this program identifies itself. Default: none. */
  readonly cert?: string;
  /** The private key of that certificate. */
  readonly key?: string;
}

type Secure = (role: MemberRole | undefined) => Secured;

const opened = new Map<string, Secure>();

/**
 * Returns the TLS credentials for connections to a member of this role (default: any role), or undefined without TLS.
 * Throws FAILED_PRECONDITION if the files cannot be used.
 */
export function securedBy(files: TlsFiles | undefined, role?: MemberRole): Secured | undefined {
  if (files === undefined) return undefined;
  const name = JSON.stringify([files.ca, files.cert, files.key]);
  let secure = opened.get(name);
  // All connections that use the same files share one loaded copy of the certificates.
  if (secure === undefined) opened.set(name, (secure = open(files)));
  return secure(role);
}

function open(files: TlsFiles): Secure {
  const certificates = new Certificates({
    files,
    use: 'client',
    onTrouble: (why) => {
      process.emitWarning(`new certificates cannot be used, and the old ones stay in use: ${why}`, 'SynodWarning');
    },
  });
  const known = new Map<string, ChannelCredentials>();
  return (role) => ({
    credentials: (host) => {
      const key = `${role ?? ''} ${host}`;
      const made =
        known.get(key) ??
        new RenewedCredentials(
          certificates.secure((shown) =>
            checkCertificate(shown, { host, role }, certificates.own?.x509.subjectAltName),
          ),
        );
      known.set(key, made);
      return made;
    },
  });
}

/**
 * Verifies a server's certificate, and returns the error if there is one. A member of the same cluster as this
 * program's `own` certificate is accepted on any host. Any other server must have the name or address of the called
 * host in its certificate. A certificate with the SPIFFE id of another role is always rejected, even on the right host.
 */
export function checkCertificate(
  shown: PeerCertificate,
  called: { readonly host: string; readonly role: MemberRole | undefined },
  own = '',
): Error | undefined {
  const names = shown.subjectaltname ?? '';
  const [, domain, role] =
    /URI:spiffe:\/\/([a-z0-9._-]+)\/(acceptor|proposer|learner)(?:\/\d+)?(?:, |$)/.exec(names) ?? [];
  if (role !== undefined && called.role !== undefined && role !== called.role)
    return new Error(`the certificate there is for the role ${role}, not ${called.role}: check the address`);
  // Trust the domain only if our own id has Synod's default form. With a custom `tls.id`, the trust domain is not the
  // cluster, and anybody in it may have an id that looks like a member's.
  const [, cluster] =
    /URI:spiffe:\/\/([a-z0-9._-]+)\/(?:operator|client|reader|acceptor|proposer|learner)(?:\/[^/,]+)?(?:, |$)/.exec(
      own,
    ) ?? [];
  const isOfCluster = domain !== undefined && domain === cluster;
  return isOfCluster && !names.includes('"') ? undefined : checkServerIdentity(called.host, shown);
}
