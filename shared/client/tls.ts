/** TLS for programs that call a cluster. */
import { checkServerIdentity } from 'node:tls';
import type { ChannelCredentials } from '@grpc/grpc-js';
import { Certificates } from '../platform/tls/certificates.ts';
import type { Secured } from '../platform/grpc/connection.ts';

/** PEM files. They are read again while the program runs, so certificates can be renewed. */
export interface TlsFiles {
  /** The authorities that sign the certificates of members. Default: those that Node knows. */
  readonly ca?: string;
  /** The certificate that shows who this program is. Default: it shows none. */
  readonly cert?: string;
  /** The private key of that certificate. */
  readonly key?: string;
}

const opened = new Map<string, Secured>();

/** For connections with these files; undefined without TLS. Throws FAILED_PRECONDITION if the files cannot be used. */
export function securedBy(files: TlsFiles | undefined): Secured | undefined {
  if (files === undefined) return undefined;
  const name = JSON.stringify([files.ca, files.cert, files.key]);
  let secured = opened.get(name);
  // Connections of one program with the same files share what is read from them.
  if (secured === undefined) opened.set(name, (secured = open(files)));
  return secured;
}

function open(files: TlsFiles): Secured {
  const certificates = new Certificates({ files, use: 'client' });
  const byHost = new Map<string, ChannelCredentials>();
  return {
    credentials: (host) => {
      const known = byHost.get(host);
      if (known !== undefined) return known;
      const made = certificates.credentials((certificate) =>
        isOfCluster(certificate.subjectaltname, certificates.own?.x509.subjectAltName)
          ? undefined
          : checkServerIdentity(host, certificate),
      );
      byHost.set(host, made);
      return made;
    },
  };
}

/**
 * Whether a certificate is of a member of the cluster that this program's own certificate is for. Such a member is right wherever it
 * runs; others must have the name or the address of the host that was called.
 */
function isOfCluster(names = '', own = ''): boolean {
  const [, domain] = /URI:spiffe:\/\/([a-z0-9._-]+)\//.exec(own) ?? [];
  const member = /URI:spiffe:\/\/([a-z0-9._-]+)\/(?:acceptor|proposer|learner)(?:\/\d+)?(?:, |$)/.exec(names);
  return domain !== undefined && member?.[1] === domain && !names.includes('"');
}
