/** Metrics of who calls a role: connections, and what was refused. */
import { LIMIT_NAMES, OTHER_LIMIT_NAMES } from '../../grpc-server/limits.ts';
import type { Metrics } from '../telemetry/metrics.ts';
import type { TransportCounts } from './transport.ts';

const REFUSALS = [...Object.values(LIMIT_NAMES), ...OTHER_LIMIT_NAMES, 'heap', 'memory', 'protocol', 'tls'] as const;

/** `counts`: of each port. The server of grpc-js does not count. */
export function exposeCallers(metrics: Metrics, counts: () => readonly (TransportCounts | undefined)[]): void {
  const sum = (of: (each: TransportCounts) => number): number =>
    counts().reduce((total, each) => total + (each === undefined ? 0 : of(each)), 0);
  const prefix = `synod_${metrics.role}_grpc`;
  metrics.gaugeOf(`${prefix}_connections`, 'Open gRPC connections; 0 with grpc.server grpc-js', () =>
    sum((each) => each.connections),
  );
  metrics.gaugeOf(
    `${prefix}_unfinished_request_bytes`,
    'Bytes of requests that have arrived in part; 0 with grpc.server grpc-js',
    () => sum((each) => each.unfinishedBytes),
  );
  metrics.counterOf(
    `${prefix}_refused_total`,
    'Connections and calls refused, by the setting that limits them; heap, memory: nearly full; protocol: no correct HTTP/2; tls: no handshake or no right certificate',
    { limit: REFUSALS },
    () => REFUSALS.map((limit) => [{ limit }, sum(({ refusals }) => refusals.get(limit) ?? 0)] as const),
  );
}
