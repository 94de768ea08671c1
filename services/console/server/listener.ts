/** The console's port: HTTP or HTTPS, with the same bounds as the HTTP port of a member. */
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { RequestListener, Server } from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { Duplex } from 'node:stream';
import type { TlsOptions } from 'node:tls';
import { SynodError } from '../../../shared/base/errors.ts';
import { boundHandshakes, FULL_HANDSHAKES } from '../../../shared/rpc/server/handshakes.ts';
import { boundCallers } from '../../../shared/rpc/admin.ts';
import { BOUNDED, inOrder } from '../../../shared/rpc/http-server.ts';
import { Certificates } from '../../../shared/rpc/tls/certificates.ts';
import { Identities } from '../../../shared/rpc/tls/identity.ts';
import type { Log } from '../../../shared/base/log.ts';
import type { CertifiedUsers } from './login.ts';
import type { Setting } from './route.ts';

/** PEM files. They are read again while the console runs. */
export interface Https {
  readonly cert: string;
  readonly key: string;
  /** Users sign in with certificates of these authorities for this cluster. `idForm`: see the setting `tls.id`. */
  readonly users?: { readonly ca: string; readonly cluster: string; readonly idForm?: string } | undefined;
}

const CONNECTIONS_MAX = 256;
/** Milliseconds. They limit the arrival of a request, and not its answer. */
const TIMEOUTS = { headersTimeout: 10_000, requestTimeout: 30_000, connectionsCheckingInterval: 2_000 };

/** A server that does not listen yet. Throws a SynodError if the files of `https` cannot be used. */
export function serverFor(https: Https | undefined, log: Log, listener: RequestListener): Server {
  const server = https === undefined ? createServer({ ...BOUNDED, ...TIMEOUTS }) : secureServer(https, log);
  server.on('request', inOrder(listener));
  boundCallers(server, undefined, CONNECTIONS_MAX);
  return server;
}

function secureServer({ cert, key, users }: Https, log: Log): Server {
  const accepted = new Set<Duplex>();
  const certificates = withOwnNames(
    () =>
      new Certificates({
        files: { cert, key, clientsCa: users?.ca },
        use: 'server',
        onRenewed: () => {
          server.setSecureContext(tls());
          // A connection is checked only in its handshake, against the authorities that held when it was accepted.
          if (users !== undefined && !certificates.clientsCa.equals(authorities))
            for (const socket of accepted) socket.destroy();
          authorities = certificates.clientsCa;
        },
        onTrouble: (error) => {
          log.error({ error: ownNames(error) }, 'new certificates cannot be used, and the old ones stay in use');
        },
      }),
  );
  void certificates.faultAtStart().then((error) => {
    if (error !== undefined) log.warn({ error: ownNames(error) }, 'browsers will probably refuse the certificate');
  });
  let authorities: Buffer = certificates.clientsCa;
  const tls = (): TlsOptions => ({
    cert: certificates.own?.cert,
    key: certificates.own?.key,
    minVersion: 'TLSv1.3',
    ...FULL_HANDSHAKES,
    // The login refuses, and says why. Probes have no certificate.
    ...(users === undefined ? {} : { ca: certificates.clientsCa, requestCert: true, rejectUnauthorized: false }),
  });
  const server = createTlsServer({ ...BOUNDED, ...TIMEOUTS, handshakeTimeout: 10_000, ...tls() });
  boundHandshakes(server);
  server.prependListener('secureConnection', (socket) => {
    if (!socket.authorized || certificates.admits(socket)) return;
    log.warn({ peer: socket.remoteAddress }, 'a connection is closed: its certificate is revoked');
    socket.destroy();
  });
  server.on('connection', (socket) => accepted.add(socket.once('close', () => accepted.delete(socket))));
  return server.once('close', () => certificates.close());
}

/** `Certificates` names the settings of a member. */
function ownNames(message: string): string {
  return message.replaceAll('tls.clients.ca', 'https.users.ca').replaceAll(/\btls\.(cert|key)(?=[) ])/g, 'https.$1');
}

function withOwnNames<T>(run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw error instanceof SynodError ? new SynodError(error.code, ownNames(error.message)) : error;
  }
}

/** Undefined if users do not sign in with certificates. */
export function usersOf(https: Https | undefined, env: Setting['env']): CertifiedUsers | undefined {
  if (https?.users === undefined) return undefined;
  const identities = new Identities(https.users.cluster, https.users.idForm);
  const { SYNOD_TLS_CERT: own, SYNOD_USER: user } = env;
  const caller = own === undefined ? '' : identities.read(new X509Certificate(readFileSync(own)).subjectAltName);
  return { identities, admitsReaders: user === undefined && typeof caller !== 'string' && caller.role === 'reader' };
}
