/** Removes the files that no point of the time to keep needs. */
import { AWAY_MS, numberOf, readCatalog } from '../../shared/backup/catalog.ts';
import type { Catalog } from '../../shared/backup/catalog.ts';
import { readLabel, writeLabel } from '../../shared/backup/label.ts';
import type { Target } from '../../shared/backup/target.ts';

/** Returns how many files went. The label changes first, so that no reader misses them. */
export async function prune(target: Target, keepMs: number, signal: AbortSignal): Promise<number> {
  const catalog = await readCatalog(target);
  const first = firstNeeded(catalog, keepMs);
  // The label alone is no reason to remove a file: it has no checksum.
  if (first === undefined) return 0;
  if (first > catalog.first) await writeLabel(target, { ...(await readLabel(target)), first });
  const old = (await target.list()).filter(({ name }) => (numberOf(name) ?? Infinity) < first);
  for (const { name } of old) if (!signal.aborted) await target.remove(name);
  return old.length;
}

/** Only time in which the follower ran counts. So neither a long absence nor a clock that jumps costs the older points. */
function firstNeeded({ chains }: Catalog, keepMs: number): number | undefined {
  const bases = new Map(chains.flatMap((chain) => chain.bases).map(({ point, number }) => [point, number]));
  let age = 0;
  let later: number | undefined;
  for (const segment of chains.flatMap(({ segments }) => segments).reverse()) {
    age += Math.min(Math.max(0, (later ?? segment.time) - segment.time), AWAY_MS);
    later = segment.time;
    const number = bases.get(segment);
    if (number !== undefined && age >= keepMs) return number;
  }
  return undefined;
}
