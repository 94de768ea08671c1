/**
 * Works out where a starting follower continues. The backup itself is its only state, so a crash needs no special
 * recovery.
 */
import { SynodError } from '#shared/base/errors.ts';
import { pointsOf, readCatalog } from '#shared/backup/catalog.ts';
import type { Catalog, Chain, Segment } from '#shared/backup/catalog.ts';
import { isFull, isLost, readIndex, unlessLost } from '#shared/backup/file.ts';
import type { ByLog } from '#shared/backup/file.ts';
import { readLabel, writeLabel } from '#shared/backup/label.ts';
import type { Label } from '#shared/backup/label.ts';
import type { Target } from '#shared/backup/target.ts';

/** How far the backup has got. */
export interface Position {
  /** The number of the last segment. */
  number: number;
  /** For each log, the first slot that the backup lacks. If undefined, the next segment must be a gap. */
  ends: Map<string, number> | undefined;
  /**
   * The newest snapshot from which the last segment can be restored. `weight` is the cost of replaying the segments
   * since, in bytes.
   */
  base: { readonly name: string; readonly time: number; readonly bytes: number; weight: number } | undefined;
  /** The time of the newest restorable point, in milliseconds since 1970. */
  restorableAt: number | undefined;
}

/** The fixed cost of one segment in a restore: fetching a file takes about as long as replaying this many bytes. */
export const FILE_WEIGHT = 64 * 1024;

/**
 * Claims the target by writing this writer's id into its label. Throws FAILED_PRECONDITION if the target holds another
 * cluster's backup. `makeRoom` is called if the disk is too full even for the label.
 */
export async function claim(
  target: Target,
  { cluster, writer }: Omit<Label, 'first'>,
  makeRoom: () => Promise<void>,
): Promise<Catalog> {
  const found = await ownerOf(target);
  if (found !== undefined && found.cluster !== cluster)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${target.where} holds the backup of cluster ${found.cluster}, and this is cluster ${cluster}. Give each cluster a place of its own, also one that was restored from here`,
    );
  // Write the label before listing the files, which may take a minute, so that a previous follower stops now. Otherwise
  // it could write segments with higher numbers but earlier times than this follower's next one.
  await writeLabel(target, { cluster, writer, first: found?.first ?? 1 }).catch(async (error: unknown) => {
    if (!isFull(error) || found === undefined) throw error;
    await makeRoom();
    await writeLabel(target, { ...(await readLabel(target)), writer });
  });
  return readCatalog(target);
}

/** Derives the position from the backup's files. `onLost` is called for each missing or damaged one. */
export async function resume(catalog: Catalog, onLost: (what: string) => void): Promise<Position> {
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
  return {
    number: segments.at(-1)?.number ?? first - 1,
    ends,
    base: last && { name: last.name, time: last.point.time, bytes: last.bytes, weight },
    restorableAt: catalog.chains.flatMap(pointsOf).at(-1)?.time,
  };
}

/** Returns the cluster and first segment number of the backup in the target; undefined if there is none. */
async function ownerOf(target: Target): Promise<Omit<Label, 'writer'> | undefined> {
  try {
    return (await readLabel(target).catch(unlessLost)) ?? (await readCatalog(target));
  } catch (error) {
    if (error instanceof SynodError && error.code === 'NOT_FOUND') return undefined;
    throw error;
  }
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
