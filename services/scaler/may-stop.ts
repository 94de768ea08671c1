/**
 * `synod may-stop`, the preStop hook of an acceptor's pod. It exits once the scaler allows the acceptor to stop, and
 * the acceptor keeps working until then. If the hook fails, Kubernetes shows its last line as an event, and stops the
 * pod anyway.
 */
import { realClock } from '#shared/process/clock.ts';
import { Identities } from '#shared/rpc/tls/identity.ts';
import { operatorHandshake, waitToStop } from './hook.ts';

/**
 * Resolves with undefined once the acceptor may stop, or with the reason why no permission was obtained. TLS is set up
 * from the acceptor's own environment variables.
 */
async function wait(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  const { SCALER_HOST: host, SCALER_PORT: port, SYNOD_ID: id, SYNOD_CLUSTER: cluster } = env;
  if (host === undefined || port === undefined || id === undefined || cluster === undefined)
    return 'SCALER_HOST, SCALER_PORT, SYNOD_ID and SYNOD_CLUSTER must be set';
  const { SYNOD_TLS_CA: ca, SYNOD_TLS_CLIENTS_CA: clientsCa, SYNOD_TLS_CERT: cert, SYNOD_TLS_KEY: key } = env;
  const identities = new Identities(cluster, env['SYNOD_TLS_ID']);
  const secure = operatorHandshake({ ca, clientsCa, cert, key }, identities);
  return waitToStop({ host, port, id, secure }, realClock);
}

const why = await wait(process.env);
if (why !== undefined) {
  process.stderr.write(`the acceptor stops although it may be needed: ${why}\n`);
  process.exitCode = 1;
}
