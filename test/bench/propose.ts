/** What a proposal costs its proposer with each of the two gRPC servers, on clusters that differ in nothing else. */
import { join } from 'node:path';
import { startCluster } from '../../deploy/local/cluster.ts';
import type { Cluster } from '../../deploy/local/cluster.ts';
import { portOf } from '../../deploy/local/layout.ts';
import { framed } from '../../shared/grpc-server/output.ts';
import { ProposerServiceService } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeRequest } from '../../shared/wire/gen/synod/v1/proposer_service.ts';
import { median } from './histogram.ts';
import { underLoad } from './load-connection.ts';
import type { Cost, Request } from './load-connection.ts';
import { usageOf } from './resources.ts';

const SERVERS = ['grpc-js', 'synod'] as const;
const CONNECTIONS = 10;
const EACH = 100;

/** Returns lines for a person. */
export async function measurePropose(
  { seconds, pairs }: { readonly seconds: number; readonly pairs: number },
  folder: string,
  say: (line: string) => void,
): Promise<string[]> {
  const clusters: Cluster[] = [];
  try {
    for (const server of SERVERS) {
      say(`Starting a cluster with grpc.server ${server} …`);
      const env = { SYNOD_GRPC_SERVER: server };
      clusters.push(await startCluster({ data: join(folder, server), portBase: 'free', env }));
    }
    const costs: Cost[][] = SERVERS.map(() => []);
    // The first round warms them up, and makes a leader.
    for (let round = 0; round <= pairs; round++)
      for (const [i, cluster] of clusters.entries()) {
        const cost = await load(cluster, seconds);
        if (round > 0) costs[i]?.push(cost);
      }
    const [old = [], own = []] = costs;
    const ratio = (of: (a: Cost, b: Cost) => number): string =>
      median(old.map((a, i) => of(a, own[i] as Cost))).toFixed(1);
    return [
      `Propose, ${String(CONNECTIONS * EACH)} in flight on ${String(CONNECTIONS)} connections, 64 B:`,
      ...SERVERS.map((server, i) => {
        const all = costs[i] ?? [];
        const [us, perSecond] = [median(all.map((each) => each.us)), median(all.map((each) => each.perSecond))];
        return `  ${server.padEnd(8)} ${us.toFixed(0)} µs of its proposer, ${perSecond.toFixed(0)} a second`;
      }),
      `  ${ratio((a, b) => a.us / b.us)} times less processor time, ${ratio((a, b) => b.perSecond / a.perSecond)} times as many a second`,
    ];
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
}

/** A call of Propose without a client of its own, so the same bytes are another proposal each time. */
export function proposalOf(log: string, payload: Uint8Array): Request {
  const { path, requestSerialize } = ProposerServiceService.propose;
  const request: ProposeRequest = {
    header: undefined,
    log,
    protocol: 0,
    payload,
    client: Buffer.alloc(0),
    session: 0,
    sequence: 0,
    acknowledged: 0,
    retry: false,
    decree: false,
  };
  return { path, framed: framed(requestSerialize(request)) };
}

function load(cluster: Cluster, seconds: number): Promise<Cost> {
  const [address = ''] = cluster.addresses('proposer');
  const call = proposalOf('bench', Buffer.alloc(64, 97));
  const target = {
    port: portOf(address),
    isTls: false,
    isStream: false,
    inFlight: EACH,
    request: () => call,
  };
  const pid = cluster.pid('proposer', 1);
  return underLoad(target, CONNECTIONS, seconds, () => usageOf(pid).cpuSeconds * 1e6);
}
