/** Selects the snapshot and the segments (the "route") that must be replayed to restore a point. */
import { SynodError } from '#shared/base/errors.ts';
import { isoTime, pointsOf, spansOf } from './catalog.ts';
import type { Base, Catalog, Chain, Segment } from './catalog.ts';
import { isLost, readIndex } from './file.ts';

/** A time in milliseconds since 1970, a revision of one store, or the end of the backup. */
export type Point = { readonly time: number } | { readonly revision: number } | 'newest';

export interface Route {
  readonly base: Base;
  /** The segments to replay after the snapshot. If the target is a revision, the last ones may not be needed. */
  readonly segments: readonly Segment[];
  /** A human-readable reason why the route cannot continue beyond its last segment. */
  readonly end: string;
}

/**
 * Returns the route to a point. Throws OUT_OF_RANGE if it cannot be restored, and never falls back silently to an
 * earlier one. `log` is the log of the store that a revision refers to.
 */
export async function routeTo(catalog: Catalog, point: Point, log: string): Promise<Route> {
  if (point !== 'newest' && 'revision' in point) return routeToRevision(catalog, point.revision, log);
  const segment = point === 'newest' ? newestPoint(catalog) : pointAt(catalog, point.time);
  const chain = catalog.chains.find(({ segments }) => segments.includes(segment)) as Chain;
  return routeIn(catalog, chain.bases.findLast((base) => base.point.name <= segment.name) as Base, segment);
}

/** Returns the route from `base` to the segment `to`, or to the end of the base's chain. */
export function routeIn({ chains }: Catalog, base: Base, to?: Segment): Route {
  const at = chains.findIndex(({ bases }) => bases.includes(base));
  const segments = (chains[at]?.segments ?? []).filter(
    ({ number, name }) => number > base.number && (to === undefined || name <= to.name),
  );
  return { base, segments, end: chains[at + 1]?.cause ?? 'the backup ends there' };
}

function newestPoint(catalog: Catalog): Segment {
  const chain = catalog.chains.at(-1);
  const point = chain === undefined ? undefined : pointsOf(chain).at(-1);
  if (point !== undefined) return point;
  throw unreachable(catalog, 'the end of the backup', 'no complete snapshot leads there');
}

function pointAt(catalog: Catalog, time: number): Segment {
  const spans = spansOf(catalog);
  const [span, other] = spans.filter(({ from, to }) => from.time <= time && time <= to.time);
  if (other !== undefined)
    throw new SynodError(
      'OUT_OF_RANGE',
      `${isoTime(time)} cannot be restored: the follower's clock was set back, and showed that time twice. Give a revision, or a time that is in only one span of synodctl backup list`,
    );
  if (span === undefined) {
    const next = spans.findIndex(({ from }) => from.time > time);
    const why = next === 0 ? 'the backup begins later' : (spans[next]?.cause ?? 'the backup ends earlier');
    throw unreachable(catalog, isoTime(time), why, time);
  }
  const points = catalog.chains.flatMap(pointsOf);
  return points.findLast((point) => point.name <= span.to.name && point.time <= time) ?? span.from;
}

function unreachable(catalog: Catalog, what: string, why: string, time = Infinity): SynodError {
  const spans = spansOf(catalog);
  const nearest = [spans.findLast(({ to }) => to.time < time)?.to, spans.find(({ from }) => from.time > time)?.from];
  const others = nearest.flatMap((point) => (point === undefined ? [] : `${catalog.timeFlag} ${isoTime(point.time)}`));
  const causes = [...new Set([why, ...catalog.missing])].join('; ');
  const advice = others.length === 0 ? '' : `. The nearest that can: ${others.join(' or ')}`;
  return new SynodError('OUT_OF_RANGE', `${what} cannot be restored: ${causes}${advice}`);
}

/** Reads the revision of each store in a base's snapshot, keyed by its log. */
export async function readRevisions({ target, cluster }: Catalog, base: Base): Promise<Map<string, number>> {
  return new Map((await readIndex(target, base.point.name, cluster)).revisions);
}

/**
 * Yields each base with its stores' revisions, newest first. A base whose completing segment is damaged is skipped, and
 * the error is added to `faults`.
 */
export async function* readBases(
  catalog: Catalog,
  faults: string[],
): AsyncGenerator<{ readonly base: Base; readonly revisions: Map<string, number> }, void> {
  for (const base of catalog.chains.flatMap(({ bases }) => bases).reverse()) {
    const revisions = await readRevisions(catalog, base).catch((error: unknown) => {
      if (!isLost(error)) throw error;
      faults.push(error.message);
      return undefined;
    });
    if (revisions !== undefined) yield { base, revisions };
  }
}

async function routeToRevision(catalog: Catalog, revision: number, log: string): Promise<Route> {
  const faults = [...catalog.missing];
  /** The store's revision in the oldest snapshot examined so far that contains it. */
  let oldest: number | undefined;
  for await (const { base, revisions } of readBases(catalog, faults)) {
    const found = revisions.get(log);
    // If the store is in a later snapshot but not in this one, it was created in between, so start from this one.
    if (found === undefined ? oldest !== undefined : found <= revision) return routeIn(catalog, base);
    oldest = found;
  }
  // If the store is in no snapshot, replay the newest usable chain from its first base, because only segments can
  // contain it.
  const base = catalog.chains.findLast(({ bases }) => bases.length > 0)?.bases[0];
  if (oldest === undefined && base !== undefined) return routeIn(catalog, base);
  const why = oldest === undefined ? 'there is no complete snapshot' : `the backup begins at revision ${oldest}`;
  throw new SynodError('OUT_OF_RANGE', `revision ${revision} cannot be restored: ${[why, ...faults].join('; ')}`);
}
