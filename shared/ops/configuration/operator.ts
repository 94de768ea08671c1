/** What synodctl and the console both need to change the acceptors of a cluster. */
import { FIRST_PORT, HOST, LOOKED_AT } from '../../client/local-ports.ts';
import { idsOf } from '../../membership/configuration.ts';
import { gridsOf } from '../../paxos/quorum/quorum.ts';
import type { QuorumSystem } from '../../paxos/quorum/quorum.ts';
import { quorumSystem } from '../../paxos/quorum/setting.ts';
import { guessedAmong } from '../endpoints.ts';
import type { Reach } from '../reach.ts';
import { Acceptors } from './acceptors.ts';
import type { Wish } from './acceptors.ts';

/** Throws as `Endpoints.reachable` does. */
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

/** In a local cluster, the id says where a further acceptor listens. The first ones are in the settings. */
export async function withLocalAddresses(
  wanted: Wish,
  acceptors: Acceptors,
  { endpoints: { portBase } }: Reach,
): Promise<Wish> {
  const { add = [] } = wanted;
  if (portBase === undefined || add.every(({ address }) => address !== undefined)) return wanted;
  const first = (await acceptors.look()).history.filter(({ number }) => number === 1).flatMap(idsOf);
  const local = (id: number): string | undefined =>
    first.includes(id) || id > LOOKED_AT ? undefined : `${HOST}:${portBase + FIRST_PORT.acceptor + id - 1}`;
  return { ...wanted, add: add.map(({ acceptor, address }) => ({ acceptor, address: address ?? local(acceptor) })) };
}

/** Majorities, the smallest sizes that are safe, and grids. */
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
