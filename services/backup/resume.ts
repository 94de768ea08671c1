/** Where a follower goes on. It keeps nothing but the backup itself, so any crash is like a restart. */
import { SynodError } from '../../shared/base/errors.ts';
import { pointsOf, readCatalog } from '../../shared/backup/catalog.ts';
import type { Catalog, Chain, Segment } from '../../shared/backup/catalog.ts';
import { isLost, readIndex } from '../../shared/backup/file.ts';
import type { ByLog } from '../../shared/backup/file.ts';
import type { Target } from '../../shared/backup/target.ts';

/** What a backup has so far. */
export interface Position {
  /** Of the last segment. */
  number: number;
  /** By log: it has the slots below these. Undefined: the next segment is a gap. */
  ends: Map<string, number> | undefined;
  /** The last snapshot that leads to the last segment, and the weight of the segments since. */
  base: { readonly time: number; readonly bytes: number; weight: number } | undefined;
  /** Of the newest point that can be restored. Milliseconds since 1970. */
  restorableAt: number | undefined;
}

/** To fetch a file takes about as long as to replay so many bytes. */
export const FILE_WEIGHT = 64 * 1024;

/** Throws FAILED_PRECONDITION if the target has the backup of another cluster. `onLost` hears of files that are damaged. */
export async function resume(
  target: Target,
  cluster: string,
  onLost: (what: string) => void,
): Promise<{ readonly first: number; readonly position: Position }> {
  const catalog = await readCatalog(target).catch((error: unknown) => {
    if (!(error instanceof SynodError) || error.code !== 'NOT_FOUND') throw error;
    return { target, cluster, first: 1, chains: [], missing: [] } satisfies Catalog;
  });
  if (catalog.cluster !== cluster)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${target.where} holds the backup of cluster ${catalog.cluster}, and this is cluster ${cluster}. Give each cluster a place of its own, also one that was restored from here`,
    );
  for (const what of catalog.missing) onLost(what);
  const { first } = catalog;
  const chain: Chain | undefined = catalog.chains.at(-1);
  const segments = chain?.segments ?? [];
  const ends = await endsAfter(catalog, segments).catch((error: unknown) => {
    if (!isLost(error)) throw error;
    onLost(error.message);
    return undefined;
  });
  const last = ends === undefined ? undefined : chain?.bases.at(-1);
  const since = segments.filter(({ number }) => number > (last?.number ?? 0));
  const weight = since.reduce((sum, { bytes }) => sum + bytes + FILE_WEIGHT, 0);
  const position = {
    number: segments.at(-1)?.number ?? first - 1,
    ends,
    base: last && { time: last.point.time, bytes: last.bytes, weight },
    restorableAt: catalog.chains.flatMap(pointsOf).at(-1)?.time,
  };
  return { first, position };
}

async function endsAfter(catalog: Catalog, segments: readonly Segment[]): Promise<Map<string, number> | undefined> {
  const found: ByLog[] = [];
  for (const { name } of segments.toReversed()) {
    const { ends, hasAllEnds } = await readIndex(catalog.target, name, catalog.cluster);
    found.unshift(ends);
    if (hasAllEnds) return new Map(found.flat());
  }
  return undefined;
}
