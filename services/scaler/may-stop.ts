/**
 * `synod may-stop`, the preStop hook of an acceptor's pod: it ends when the scaler lets the acceptor go. The acceptor works meanwhile.
 * Kubernetes shows the last line as an event if the hook fails, and stops the pod in either case.
 */
import { realClock } from '../../shared/platform/clock.ts';
import { waitToStop } from './hook.ts';

const { SCALER_HOST: host, SCALER_PORT: port, SYNOD_ID: id } = process.env;
const why =
  host === undefined || port === undefined || id === undefined
    ? 'SCALER_HOST, SCALER_PORT and SYNOD_ID must be set'
    : await waitToStop({ host, port, id }, realClock);
if (why !== undefined) {
  process.stderr.write(`the acceptor stops although it may be needed: ${why}\n`);
  process.exitCode = 1;
}
