/** Whether the members that answer are of one cluster, and each has an id of its own. */
import type { Member, Said } from './member.ts';

/** The cluster ids in the answers, each with the addresses that gave it. */
export function clustersOf(members: readonly Member[]): string[] {
  const places = new Map<string, string[]>();
  for (const { place, said } of members) {
    const cluster = typeof said === 'string' ? '' : (said.status.header?.cluster ?? '');
    if (cluster !== '') places.set(cluster, [...(places.get(cluster) ?? []), place.address]);
  }
  return [...places].map(([cluster, at]) => `cluster ${cluster} answers at ${at.join(', ')}`);
}

/** Ids under which several processes answer. One process that answers at two addresses counts once. */
export function sameIds(members: readonly Member[]): string[] {
  const places = new Map<string, Map<string, string>>();
  for (const { place, id, said, spare } of members) {
    const identity = typeof said === 'string' || spare !== undefined ? undefined : identityOf(said);
    if (identity === undefined) continue;
    const name = `${place.role} ${id}`;
    const known = places.get(name) ?? new Map<string, string>();
    places.set(name, known.set(identity.join(), place.address));
  }
  return [...places].flatMap(([name, at]) =>
    at.size > 1 ? [`${name} runs at ${[...at.values()].join(' and at ')}`] : [],
  );
}

/** Keeps the first answer of a process that answers at several addresses. */
export function onceEach(members: readonly Member[]): Member[] {
  const seen = new Set<string>();
  return members.filter(({ place, id, said }) => {
    if (typeof said === 'string') return true;
    const process = `${place.role} ${id} ${String(identityOf(said))}`;
    return !seen.has(process) && seen.add(process);
  });
}

function identityOf(said: Said): Uint8Array | undefined {
  return said.role === 'acceptor' ? said.status.introduction?.disk : said.status.header?.incarnation;
}
