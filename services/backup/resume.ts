/** Where a follower goes on. It keeps nothing but the backup itself, so any crash is like a restart. */
import { SynodError } from '../../shared/base/errors.ts';
import { pointsOf, readCatalog } from '../../shared/backup/catalog.ts';
import type { Catalog, Chain, Segment } from '../../shared/backup/catalog.ts';
import { isFull, isLost, readIndex, unlessLost } from '../../shared/backup/file.ts';
import type { ByLog } from '../../shared/backup/file.ts';
import { readLabel, writeLabel } from '../../shared/backup/label.ts';
import type { Label } from '../../shared/backup/label.ts';
import type { Target } from '../../shared/backup/target.ts';

/** What a backup has so far. */
export interface Position {
  /** Of the last segment. */
  number: number;
  /** By log: it has the slots below these. Undefined: the next segment is a gap. */
  ends: Map<string, number> | undefined;
  /** The last snapshot that leads to the last segment, and the weight of the segments since. */
  base: { readonly name: string; readonly time: number; readonly bytes: number; weight: number } | undefined;
  /** Of the newest point that can be restored. Milliseconds since 1970. */
  restorableAt: number | undefined;
}

/** To fetch a file takes about as long as to replay so many bytes. */
export const FILE_WEIGHT = 64 * 1024;

/**
 * Makes the target this writer's. Throws FAILED_PRECONDITION if it has the backup of another cluster. `makeRoom` is
 * called if the disk is too full even for the label.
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
  // Before the list, which may take a minute. A follower that went on meanwhile would write points with higher numbers,
  // and earlier times, than the next one of this follower.
  await writeLabel(target, { cluster, writer, first: found?.first ?? 1 }).catch(async (error: unknown) => {
    if (!isFull(error) || found === undefined) throw error;
    await makeRoom();
    await writeLabel(target, { ...(await readLabel(target)), writer });
  });
  return readCatalog(target);
}

/** `onLost` hears of files that are missing or damaged. */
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

/** Undefined if there is no backup. */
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
