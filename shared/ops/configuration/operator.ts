/** Helpers for changing a cluster's acceptors, shared by synodctl and the console. */
import { FIRST_PORT, HOST, LOOKED_AT } from '#shared/client/local-ports.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import { gridsOf } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { guessedAmong } from '../endpoints.ts';
import type { Reach } from '../reach.ts';
import { Acceptors } from './acceptors.ts';
import type { RequestedChange } from './acceptors.ts';

/** Returns a client for the acceptors among the endpoints. Throws the errors of `Endpoints.reachable`. */
export function acceptorsOf({ endpoints, tls, timeoutMs }: Reach, signal: AbortSignal): Acceptors {
  const addresses = endpoints.reachable('acceptor');
  return new Acceptors({
    addresses,
    guessed: guessedAmong(endpoints.places),
    tls,
    timeoutMs,
    signal,
  });
}

/**
 * For a local cluster, fills in the missing address of each added acceptor, whose port follows from its id. The
 * original acceptors are skipped, because the members' settings already have their addresses.
 */
export async function withLocalAddresses(
  wanted: RequestedChange,
  acceptors: Acceptors,
  { endpoints: { portBase } }: Reach,
): Promise<RequestedChange> {
  const { add = [] } = wanted;
  if (portBase === undefined || add.every(({ address }) => address !== undefined)) return wanted;
  const first = (await acceptors.look()).history.filter(({ number }) => number === 1).flatMap(idsOf);
  const local = (id: number): string | undefined =>
    first.includes(id) || id > LOOKED_AT ? undefined : `${HOST}:${portBase + FIRST_PORT.acceptor + id - 1}`;
  return { ...wanted, add: add.map(({ acceptor, address }) => ({ acceptor, address: address ?? local(acceptor) })) };
}

/**
 * Returns the quorum systems to offer for these acceptors: majority, each pair of smallest safe quorum sizes, and the
 * grids.
 */
export function legalSystems(ids: readonly number[]): QuorumSystem[] {
  const n = ids.length;
  const settings = [
    'majority',
    ...Array.from({ length: n }, (_, i) => `sizes:${n - i},${i + 1}`),
    ...gridsOf(n).filter((each) => !each.startsWith('grid:1x') && !each.endsWith('x1')),
  ];
  const systems = settings.map((setting) => quorumSystem(setting, ids));
  return systems.filter((system, at) => systems.findIndex((other) => other.setting === system.setting) === at);
}
