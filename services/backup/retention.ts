/** Retention: deletes the files that are not needed to restore any point within the `keep` period. */
import { AWAY_MS, numberOf, readCatalog, snapshotName } from '#shared/backup/catalog.ts';
import type { Base, Catalog } from '#shared/backup/catalog.ts';
import { isFull, isLost, readFile } from '#shared/backup/file.ts';
import { readLabel, writeLabel } from '#shared/backup/label.ts';
import { routeIn } from '#shared/backup/route.ts';
import type { Target } from '#shared/backup/target.ts';

export interface Pruning {
  readonly keepMs: number;
  /**
   * The number of a snapshot that is written but not yet completed by a segment. It must not be deleted as abandoned.
   */
  readonly pending: number | undefined;
  /** Called if a snapshot, or a segment that it needs, is damaged. That snapshot then cannot replace older files. */
  readonly onDamaged: (snapshot: string, cause: string) => void;
  readonly signal: AbortSignal;
}

/**
 * Deletes expired files, and returns their number. Old files are deleted only after a later snapshot has just been read
 * and verified.
 */
export async function prune(target: Target, pruning: Pruning): Promise<number> {
  const catalog = await readCatalog(target);
  const names = (await target.list()).map(({ name }) => name);
  const remove = async (files: readonly string[]): Promise<void> => {
    for (const name of files) if (!pruning.signal.aborted) await target.remove(name);
  };
  const abandoned = abandonedSnapshots(catalog, names, pruning.pending);
  await remove(abandoned);
  for (const base of expiredBases(catalog, pruning.keepMs)) {
    const old = names.filter((name) => (numberOf(name) ?? Infinity) < base.number);
    if (old.length === 0 && base.number <= catalog.first) break;
    if (!(await isSound(catalog, base, pruning))) continue;
    const moveLabel = async (): Promise<void> => {
      if (base.number > catalog.first) await writeLabel(target, { ...(await readLabel(target)), first: base.number });
    };
    // Update the label first, so that no reader reports the deleted files as missing. On a full disk, deleting must
    // come first.
    await moveLabel().then(
      () => remove(old),
      (error: unknown) => {
        if (!isFull(error)) throw error;
        return remove(old).then(moveLabel);
      },
    );
    return new Set([...abandoned, ...old]).size;
  }
  return abandoned.length;
}

/**
 * Returns the snapshots that no segment completes, as a crash or a full disk can leave. They cannot be restored, and
 * take space that the next snapshot needs.
 */
function abandonedSnapshots(
  { chains, first }: Catalog,
  names: readonly string[],
  pending: number | undefined,
): string[] {
  const used = new Set([pending, ...chains.flatMap(({ segments }) => segments.map(({ completes }) => completes))]);
  return names.filter((name) => {
    const number = numberOf(name) ?? 0;
    return number >= first && name === snapshotName(number) && !used.has(number);
  });
}

/**
 * Yields the bases that are at least `keepMs` old, newest first. Only time during which the follower ran counts as age,
 * so that neither long downtime nor a clock jump expires the older points.
 */
function* expiredBases({ chains }: Catalog, keepMs: number): Generator<Base> {
  const bases = new Map(chains.flatMap((chain) => chain.bases).map((base) => [base.point, base]));
  let age = 0;
  let later: number | undefined;
  for (const segment of chains.flatMap(({ segments }) => segments).reverse()) {
    age += Math.min(Math.max(0, (later ?? segment.time) - segment.time), AWAY_MS);
    later = segment.time;
    const base = bases.get(segment);
    if (base !== undefined && age >= keepMs) yield base;
  }
}

/** Verifies a snapshot and the segments that complete it. Returns false if one is damaged, or if `signal` aborts. */
async function isSound(catalog: Catalog, base: Base, { onDamaged, signal }: Pruning): Promise<boolean> {
  try {
    for (const { name } of [base, ...routeIn(catalog, base, base.point).segments])
      for await (const _frame of readFile(catalog.target, name, catalog.cluster)) if (signal.aborted) return false;
    return true;
  } catch (error) {
    if (!isLost(error)) throw error;
    onDamaged(base.name, error.message);
    return false;
  }
}
