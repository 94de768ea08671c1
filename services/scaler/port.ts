/** The scaler's port: probes, and the pods that ask whether they may stop. Only acceptors may ask. */
import type { IncomingMessage, Server } from 'node:http';
import { createServer } from 'node:https';
import { TLSSocket, type TlsOptions } from 'node:tls';
import { boundHandshakes, FULL_HANDSHAKES } from '../../shared/rpc/server/handshakes.ts';
import { boundCallers } from '../../shared/rpc/admin.ts';
import { BOUNDED, inOrder, SHORT_REQUESTS } from '../../shared/rpc/http-server.ts';
import { Certificates } from '../../shared/rpc/tls/certificates.ts';
import type { CertificateFiles } from '../../shared/rpc/tls/certificates.ts';
import { warnOfExpiry } from '../../shared/rpc/tls/expiry.ts';
import type { Identities } from '../../shared/rpc/tls/identity.ts';
import { knownAt } from '../../shared/rpc/tls/membership.ts';
import type { Known } from '../../shared/rpc/tls/membership.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Scaler } from './scaler.ts';

/** `hook.ts` reads these. */
const STATUS = { go: 200, stay: 409, unknown: 503 } as const;
const LIMITS = { ...BOUNDED, ...SHORT_REQUESTS };

type Served = Pick<Scaler, 'trouble' | 'mayStop'>;
/** Why this caller may not ask for that acceptor; undefined if it may. */
type Refusing = (request: IncomingMessage, id: number) => string | undefined;

export interface ScalerTls {
  readonly files: CertificateFiles;
  readonly identities: Identities;
}

/** A server that does not listen yet. Throws a SynodError if the files cannot be used. */
export function serverOf(scaler: Served, { files, identities }: ScalerTls, log: Log): Server {
  const certificates = new Certificates({
    files,
    // It is both server and client.
    use: 'member',
    onRenewed: () => {
      server.setSecureContext(options());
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
    // Probes have no certificate.
    rejectUnauthorized: false,
  });
  const acceptorAt = (socket: TLSSocket): Known => {
    const known = knownAt(socket, identities);
    if ('caller' in known && known.caller.role === 'acceptor' && certificates.admits(socket)) return known;
    if ('unknown' in known) return known;
    const { role, name } = known.caller;
    return { unknown: `its certificate is of ${name}${role === 'acceptor' ? ', and revoked' : ''}` };
  };
  const server = createServer({ ...LIMITS, handshakeTimeout: 5_000, ...options() });
  boundHandshakes(server);
  // Only acceptors have names here, so the others give way first while they have over half of the connections.
  boundCallers(server, {
    callerOf: (socket) => {
      const known = acceptorAt(socket);
      if ('unknown' in known) return undefined;
      const { name, id } = known.caller;
      // Pods that share a certificate must not count as one caller, or the flood of one would push out the others.
      return id === undefined ? `${name} at ${socket.remoteAddress ?? ''}` : name;
    },
  });
  const stopWarning = warnOfExpiry(certificates, "the scaler's", log);
  server.once('close', () => {
    stopWarning();
    certificates.close();
  });
  return serve(server, scaler, ({ socket }, id) => {
    const known: Known = socket instanceof TLSSocket ? acceptorAt(socket) : { unknown: 'it has no TLS' };
    if ('caller' in known && (known.caller.id ?? id) === id) return undefined;
    const why = 'caller' in known ? `its certificate is of ${known.caller.name}` : known.unknown;
    log.warn({ acceptor: id, peer: socket.remoteAddress, why }, 'a question whether an acceptor may stop was refused');
    return `only acceptor ${id} may ask this: ${why}`;
  });
}

function serve(server: Server, scaler: Served, whyNot: Refusing): Server {
  return server.on(
    'request',
    inOrder((request, response) => {
      const left = new AbortController();
      response.once('close', () => {
        left.abort();
      });
      void answer(scaler, request, whyNot, left.signal).then(([status, body]) =>
        response.writeHead(status).end(`${body}\n`),
      );
    }),
  );
}

async function answer(
  scaler: Served,
  request: IncomingMessage,
  whyNot: Refusing,
  left: AbortSignal,
): Promise<[status: number, body: string]> {
  const { method, url = '', socket } = request;
  if (url === '/livez') return [200, 'ok'];
  if (url === '/readyz') return scaler.trouble === undefined ? [200, 'ok'] : [503, scaler.trouble];
  const [, id] = /^\/may-stop\/([1-9]\d{0,4})$/.exec(url) ?? [];
  if (method !== 'POST' || id === undefined) return [404, 'there are /livez, /readyz and POST /may-stop/ID'];
  const refused = whyNot(request, Number(id));
  if (refused !== undefined) return [403, refused];
  const verdict = await scaler.mayStop(Number(id), left, socket.remoteAddress);
  return [STATUS[verdict.kind], verdict.kind === 'go' ? 'ok' : verdict.why];
}
