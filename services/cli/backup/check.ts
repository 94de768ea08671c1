/**
 * `synodctl backup restore --dry-run`: finds the requested point in the backup and verifies the files needed to reach
 * it. An operator can run this before stopping anything for the real restore.
 */
import { isoTime } from '#shared/backup/catalog.ts';
import type { Catalog } from '#shared/backup/catalog.ts';
import { rebuild } from '#shared/backup/restore.ts';
import { logOfStore, wayTo } from '#shared/backup/store-at.ts';
import type { StoreQuestion } from '#shared/backup/store-at.ts';
import { EXIT } from '../exit.ts';
import { parsePlan } from '../restore/plan.ts';
import type { RestoreFlags } from '../restore/flags.ts';
import type { Output } from '../output.ts';

export async function checkRestore(
  catalog: Catalog,
  question: StoreQuestion,
  options: RestoreFlags,
  { print }: Output,
): Promise<number> {
  // Called only to validate the flags of the new cluster.
  if (options.into !== undefined) parsePlan({ cluster: 'new', ...options });
  const { point } = question;
  const way = await wayTo(catalog, point, await logOfStore(catalog, question));
  // The checksums of all files are verified in any case. A log is replayed only if a revision was requested: finding
  // the revision requires replaying its store.
  const wants = (log: string): boolean => log === way.upTo?.log;
  const time = await rebuild(catalog, { ...question, ...way, wants }, (rebuilt) => isoTime(rebuilt.point.time));
  const at = point !== 'newest' && 'time' in point ? isoTime(point.time) : null;
  print(
    { cluster: catalog.cluster, at, time },
    () => `The backup has the state as of ${time}${at === null ? '' : `, for --at ${at}`}. Nothing was restored.`,
  );
  return EXIT.ok;
}
