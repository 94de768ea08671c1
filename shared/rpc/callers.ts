/** Metrics of who calls a role: connections, and what was refused. */
import { LIMIT_NAMES, OTHER_LIMIT_NAMES } from './server/limits.ts';
import type { Metrics } from '../process/telemetry/metrics.ts';
import type { ServerCounts } from './serve.ts';

const REFUSALS = [...Object.values(LIMIT_NAMES), ...OTHER_LIMIT_NAMES, 'heap', 'memory', 'protocol', 'tls'] as const;

/** `counts`: of each port. */
export function exposeCallers(metrics: Metrics, counts: () => readonly ServerCounts[]): void {
  const sum = (of: (each: ServerCounts) => number): number => counts().reduce((total, each) => total + of(each), 0);
  const prefix = `synod_${metrics.role}_grpc`;
  metrics.gaugeOf(`${prefix}_connections`, 'Open gRPC connections', () => sum((each) => each.connections));
  metrics.gaugeOf(`${prefix}_unfinished_request_bytes`, 'Bytes of requests that have arrived in part', () =>
    sum((each) => each.unfinishedBytes),
  );
  metrics.counterOf(
    `${prefix}_refused_total`,
    'Connections and calls refused, by the setting that limits them; heap, memory: nearly full; protocol: no correct HTTP/2; tls: no handshake or no right certificate',
    { limit: REFUSALS },
    () => REFUSALS.map((limit) => [{ limit }, sum(({ refusals }) => refusals.get(limit) ?? 0)] as const),
  );
}
