/**
 * The scaler's HTTPS server. It serves the Kubernetes probes, and `POST /may-stop/ID`, which only that acceptor may
 * call.
 */
import { TLSSocket } from 'node:tls';
import type { TlsOptions } from 'node:tls';
import { HttpServer } from '#shared/rpc/http.ts';
import type { HttpHandler } from '#shared/rpc/http.ts';
import { FULL_HANDSHAKES } from '#shared/rpc/server/handshakes.ts';
import { Certificates } from '#shared/rpc/tls/certificates.ts';
import type { CertificateFiles } from '#shared/rpc/tls/certificates.ts';
import { warnOfExpiry } from '#shared/rpc/tls/chain.ts';
import type { Identities } from '#shared/rpc/tls/identity.ts';
import { identifyBySpiffeId } from '#shared/rpc/tls/membership.ts';
import type { Log } from '#shared/base/log.ts';
import type { Scaler } from './scaler.ts';

/** The HTTP status for each verdict. `hook.ts` depends on these numbers. */
const STATUS = { go: 200, stay: 409, unknown: 503 } as const;

type Served = Pick<Scaler, 'trouble' | 'mayStop'>;

export interface ScalerTls {
  readonly files: CertificateFiles;
  readonly identities: Identities;
}

/** Creates the server, without listening yet. Throws a SynodError if the certificate files cannot be used. */
export function serverOf(scaler: Served, { files, identities }: ScalerTls, log: Log): HttpServer {
  const certificates = new Certificates({
    files,
    // Like a member's certificate, the scaler's is used for both serving and calling.
    use: 'member',
    onRenewed: () => {
      server.renew();
      log.info({ expires: new Date(certificates.expiresAt) }, 'new certificates are in use');
    },
    onTrouble: (error) => {
      log.error({ error }, 'new certificates cannot be used, and the old ones stay in use');
    },
  });
  const options = (): TlsOptions => ({
    cert: certificates.own?.cert,
    key: certificates.own?.key,
    ca: certificates.ca,
    minVersion: 'TLSv1.3',
    ...FULL_HANDSHAKES,
    requestCert: true,
    // Accept connections without a client certificate, because probes have none. `whyNot` checks the callers of
    // /may-stop.
    rejectUnauthorized: false,
  });
  /** Returns why this caller may not ask on behalf of acceptor `id`, or undefined if it may. */
  const whyNot = (socket: TLSSocket, id: number): string | undefined => {
    const known = identifyBySpiffeId(socket, identities);
    if ('unknown' in known) return known.unknown;
    const { role, name, id: own = id } = known.caller;
    if (role === 'acceptor' && !certificates.admits(socket)) return `its certificate is of ${name}, and revoked`;
    return role === 'acceptor' && own === id ? undefined : `its certificate is of ${name}`;
  };
  const mayStop: HttpHandler = async ({ path, request: { method, socket }, response }) => {
    const id = Number(/^\/may-stop\/([1-9]\d{0,4})$/.exec(path)?.[1] ?? 0);
    if (method !== 'POST' || id === 0) return { code: 404, body: 'there are /livez, /readyz and POST /may-stop/ID\n' };
    const why = socket instanceof TLSSocket ? whyNot(socket, id) : 'it has no TLS';
    if (why !== undefined) {
      log.warn(
        { acceptor: id, peer: socket.remoteAddress, why },
        'a question whether an acceptor may stop was refused',
      );
      return { code: 403, body: `only acceptor ${id} may ask this: ${why}\n` };
    }
    const left = new AbortController();
    response.once('close', () => left.abort());
    const verdict = await scaler.mayStop(id, left.signal, socket.remoteAddress);
    return { code: STATUS[verdict.kind], body: `${verdict.kind === 'go' ? 'ok' : verdict.why}\n` };
  };
  const stopWarning = warnOfExpiry(certificates, "the scaler's", log);
  const server = new HttpServer({
    routes: {
      '/livez': () => ({ body: 'ok\n' }),
      '/readyz': () => ({ code: scaler.trouble === undefined ? 200 : 503, body: `${scaler.trouble ?? 'ok'}\n` }),
    },
    otherwise: mayStop,
    tls: { options },
    log,
    onClose: () => {
      stopWarning();
      certificates.close();
    },
  });
  return server;
}
