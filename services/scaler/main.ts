/** The scaler as a program: `synod scaler --help`. */
import { createServer } from 'node:http';
import type { IncomingMessage } from 'node:http';
import { z } from 'zod';
import { securedBy } from '../../shared/client/tls.ts';
import { pause } from '../../shared/node/configurations/peer.ts';
import { boundCallers, listen } from '../../shared/platform/admin/http.ts';
import { realClock } from '../../shared/platform/clock.ts';
import { commonSettings } from '../../shared/platform/config/common.ts';
import { duration, hostPort, optional, text } from '../../shared/platform/config/values.ts';
import type { ConnectOptions } from '../../shared/platform/grpc/connection.ts';
import { BOUNDED, inOrder, SHORT_REQUESTS } from '../../shared/platform/http-server.ts';
import { Lifecycle } from '../../shared/platform/lifecycle.ts';
import { configure, runMain } from '../../shared/platform/main.ts';
import { MembershipSecret } from '../../shared/platform/membership-secret.ts';
import { createLogger } from '../../shared/platform/telemetry/logger.ts';
import { Acceptors } from './acceptors.ts';
import { GoneNodes } from './gone.ts';
import { apiOf, readPod, readPods } from './kubernetes.ts';
import { Scaler } from './scaler.ts';

const SUMMARY = "on Kubernetes, makes the pods of the acceptors' StatefulSet the members of the cluster.";
/** Between two rounds. Milliseconds. */
const ROUND_MS = 2_000;
/** `hook.ts` reads these. */
const STATUS = { go: 200, stay: 409, unknown: 503 } as const;

const settings = z
  .object(commonSettings)
  .pick({ cluster: true, secret: true, 'tls.cert': true, 'tls.key': true, 'tls.ca': true, 'log.level': true })
  .extend({
    statefulset: text({ describe: "the name of the acceptors' StatefulSet, in the namespace of this pod" }),
    http: hostPort({ describe: 'the address for probes, and for pods that ask whether they may stop' }),
    'replace.after': optional(
      duration({
        describe:
          'how long the pod of an acceptor waits for a disk on a node that was deleted, until the scaler deletes its claim and replaces it; if not set, the scaler deletes nothing',
        min: 1_000,
      }),
    ),
  });

runMain(async () => {
  const { config, shown } = configure(settings, 'synod-scaler', SUMMARY);
  const log = createLogger({ role: 'scaler', id: 1, level: config['log.level'] });
  new Lifecycle({ log, graceMs: 0 }).install();
  log.info({ settings: shown }, 'starting');
  const [api, afterMs] = [apiOf(process.env), config['replace.after']];
  const scaler = new Scaler({
    readPods: () => readPods(api, config.statefulset),
    readPod: (name) => readPod(api, name),
    gone: afterMs === undefined ? undefined : new GoneNodes(afterMs, { api, clock: realClock, log }),
    acceptors: new Acceptors(config.cluster, asOperator(config)),
    clock: realClock,
    log,
  });
  const server = createServer(
    { ...BOUNDED, ...SHORT_REQUESTS },
    inOrder((request, response) => {
      const left = new AbortController();
      response.once('close', () => {
        left.abort();
      });
      void answer(scaler, request, left.signal).then(([status, body]) => response.writeHead(status).end(`${body}\n`));
    }),
  );
  boundCallers(server, undefined);
  await listen(server, config.http);
  for (;;) {
    await scaler.round();
    await pause(realClock, ROUND_MS);
  }
});

function asOperator({
  secret,
  'tls.ca': ca,
  'tls.cert': cert,
  'tls.key': key,
}: z.output<typeof settings>): ConnectOptions {
  if (ca === undefined || cert === undefined || key === undefined) return new MembershipSecret(secret).towards();
  return { secured: securedBy({ ca, cert, key }, 'acceptor') };
}

async function answer(
  scaler: Scaler,
  { method, url = '', socket }: IncomingMessage,
  left: AbortSignal,
): Promise<[status: number, body: string]> {
  if (url === '/livez') return [200, 'ok'];
  if (url === '/readyz') return scaler.trouble === undefined ? [200, 'ok'] : [503, scaler.trouble];
  const [, id] = /^\/may-stop\/([1-9]\d{0,4})$/.exec(url) ?? [];
  if (method !== 'POST' || id === undefined) return [404, 'there are /livez, /readyz and POST /may-stop/ID'];
  const verdict = await scaler.mayStop(Number(id), left, socket.remoteAddress);
  return [STATUS[verdict.kind], verdict.kind === 'go' ? 'ok' : verdict.why];
}
