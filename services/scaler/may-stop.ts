/**
 * `synod may-stop`, the preStop hook of an acceptor's pod: it ends when the scaler lets the acceptor go. The acceptor works meanwhile.
 * Kubernetes shows the last line as an event if the hook fails, and stops the pod in either case.
 */
import { realClock } from '../../shared/process/clock.ts';
import { Identities } from '../../shared/rpc/tls/identity.ts';
import { towardsOperator, waitToStop } from './hook.ts';

/** Resolves with the reason why the acceptor has no permission. It reads the acceptor's variables for TLS. */
async function wait(env: NodeJS.ProcessEnv): Promise<string | undefined> {
  const { SCALER_HOST: host, SCALER_PORT: port, SYNOD_ID: id, SYNOD_CLUSTER: cluster } = env;
  if (host === undefined || port === undefined || id === undefined || cluster === undefined)
    return 'SCALER_HOST, SCALER_PORT, SYNOD_ID and SYNOD_CLUSTER must be set';
  const { SYNOD_TLS_CA: ca, SYNOD_TLS_CLIENTS_CA: clientsCa, SYNOD_TLS_CERT: cert, SYNOD_TLS_KEY: key } = env;
  const identities = new Identities(cluster, env['SYNOD_TLS_ID']);
  const secure = towardsOperator({ ca, clientsCa, cert, key }, identities);
  return waitToStop({ host, port, id, secure }, realClock);
}

const why = await wait(process.env);
if (why !== undefined) {
  process.stderr.write(`the acceptor stops although it may be needed: ${why}\n`);
  process.exitCode = 1;
}
