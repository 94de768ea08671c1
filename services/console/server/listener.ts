/** Creates the console's HTTP or HTTPS listener, and sets up client certificates for its users. */
import type { TlsOptions, TLSSocket } from 'node:tls';
import { SynodError } from '#shared/base/errors.ts';
import { certificatesIn } from '#shared/ops/cert/read.ts';
import { FULL_HANDSHAKES } from '#shared/rpc/server/handshakes.ts';
import { HttpServer } from '#shared/rpc/http.ts';
import type { HttpOptions } from '#shared/rpc/http.ts';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import { Identities } from '#shared/rpc/tls/identity.ts';
import type { CertifiedUsers } from './login.ts';
import type { ConsoleContext } from './route.ts';

/** Paths of PEM files. They are reloaded while the console runs. */
export interface Https {
  readonly cert: string;
  readonly key: string;
  /**
   * If set, users sign in with certificates that `ca` has issued for `cluster`. For `idForm`, see the setting `tls.id`.
   */
  readonly users?: { readonly ca: string; readonly cluster: string; readonly idForm?: string } | undefined;
}

/** Creates a server without starting to listen. Throws a SynodError if the files in `https` are unusable. */
export function createListener(https: Https | undefined, site: HttpOptions): HttpServer {
  if (https === undefined) return new HttpServer(site);
  const { cert, key, users } = https;
  const { log } = site;
  const certificates = withRenamedSettings(
    () =>
      new Certificates({
        files: { cert, key, clientsCa: users?.ca },
        use: 'server',
        onRenewed: () => {
          server.renew();
          // A client certificate is verified only during the handshake. If the trusted authorities change, close all
          // connections so that they are verified again.
          if (users !== undefined && !certificates.clientsCa.equals(authorities)) server.disconnect();
          authorities = certificates.clientsCa;
        },
        onTrouble: (error) => {
          log.error({ error: renameSettings(error) }, 'new certificates cannot be used, and the old ones stay in use');
        },
      }),
  );
  void certificates.faultAtStart().then((error) => {
    if (error !== undefined)
      log.warn({ error: renameSettings(error) }, 'browsers will probably refuse the certificate');
  });
  let authorities: Buffer = certificates.clientsCa;
  const options = (): TlsOptions => ({
    cert: certificates.own?.cert,
    key: certificates.own?.key,
    minVersion: 'TLSv1.3',
    ...FULL_HANDSHAKES,
    // Accept handshakes without a valid certificate: health probes have none, and the login can give users a clearer
    // error.
    ...(users === undefined ? {} : { ca: certificates.clientsCa, requestCert: true, rejectUnauthorized: false }),
  });
  const admits = (socket: TLSSocket): boolean => {
    if (!socket.authorized || certificates.admits(socket)) return true;
    log.warn({ peer: socket.remoteAddress }, 'a connection is closed: its certificate is revoked');
    return false;
  };
  const server = new HttpServer({ ...site, tls: { options, admits }, onClose: () => certificates.close() });
  return server;
}

/**
 * Rewrites error messages of `Certificates`, which name a member's `tls.*` settings, to name the console's `https.*`
 * settings.
 */
function renameSettings(message: string): string {
  return message.replaceAll('tls.clients.ca', 'https.users.ca').replaceAll(/\btls\.(cert|key)(?=[) ])/g, 'https.$1');
}

function withRenamedSettings<T>(run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw error instanceof SynodError ? new SynodError(error.code, renameSettings(error.message)) : error;
  }
}

/** Returns the rules for signing in with certificates, or undefined if that is turned off. */
export function usersOf(https: Https | undefined, env: ConsoleContext['env']): CertifiedUsers | undefined {
  if (https?.users === undefined) return undefined;
  const identities = new Identities(https.users.cluster, https.users.idForm);
  const { SYNOD_TLS_CERT: own, SYNOD_USER: user } = env;
  const caller = own === undefined ? '' : identities.read(certificatesIn(own)[0].subjectAltName);
  return { identities, admitsReaders: user === undefined && typeof caller !== 'string' && caller.role === 'reader' };
}
