/**
 * Verifies a backup by restoring each snapshot into a temporary directory, and replaying the segments up to the next
 * one. Each log's rows must match the digest that the learner sent, and the replayed entries must lead to the next
 * snapshot's digest.
 */
import { isStoreLog } from '#shared/machine/stores.ts';
import type { Base, Catalog, Segment } from './catalog.ts';
import { fetchAhead } from './fetch-ahead.ts';
import { isLost, readIndex } from './file.ts';
import type { Digest } from './replay.ts';
import { rebuild } from './restore.ts';
import type { Rebuild, Work } from './restore.ts';
import { routeIn } from './route.ts';

export interface Verified {
  readonly base: Base;
  readonly to: Segment;
  readonly logs: number;
  readonly digests: number;
  /** The revision of each store after the replay, keyed by its log. */
  readonly revisions: Readonly<Record<string, number>>;
}

export interface Verdict {
  /** The bases that were verified successfully, oldest first. */
  readonly sound: readonly Verified[];
  /** A human-readable message for each missing or damaged file. */
  readonly faults: readonly string[];
}

export async function verify(catalog: Catalog, work: Work & Pick<Rebuild, 'wants'>): Promise<Verdict> {
  const sound: Verified[] = [];
  const faults = [...catalog.missing];
  const note = (error: unknown): void => {
    if (!isLost(error)) throw error;
    if (!faults.some((fault) => fault.startsWith(error.message))) faults.push(error.message);
  };
  const replayed = new Set<Segment>();
  for (const { bases } of catalog.chains.toReversed()) {
    // Go from newest to oldest, so that each replay can be checked against the digests of the following snapshot.
    let expected = new Map<string, Digest>();
    let next: Base | undefined;
    for (const base of bases.toReversed()) {
      const route = routeIn(catalog, base, next?.point);
      const how = { ...work, route, expected };
      [expected, next] = [new Map<string, Digest>(), base];
      await rebuild(catalog, how, ({ store, point, replay }) => {
        expected = new Map([...replay.digests].filter(([, { file }]) => file === base.name));
        for (const segment of route.segments) replayed.add(segment);
        const logs = [...store.names()];
        const revisions = logs.filter(isStoreLog).map((log) => [log, store.storeRevision(log)] as const);
        sound.unshift({
          base,
          to: point,
          logs: logs.length,
          digests: replay.compared,
          revisions: Object.fromEntries(revisions),
        });
      }).catch(note);
    }
  }
  // Also check the segments that no replay covered. A replay stops at the first damaged file, and there may be more.
  const unread = catalog.chains.flatMap(({ segments }) => segments).filter((segment) => !replayed.has(segment));
  for await (const [{ name }, target] of fetchAhead(catalog.target, unread)) {
    work.signal?.throwIfAborted();
    await readIndex(target, name, catalog.cluster).catch(note);
  }
  return { sound, faults };
}
