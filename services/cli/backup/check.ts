/** `synodctl backup restore --dry-run`: finds the point and checks the files that lead to it, before anything is stopped for it. */
import { isoTime } from '../../../shared/backup/catalog.ts';
import type { Catalog } from '../../../shared/backup/catalog.ts';
import { rebuild } from '../../../shared/backup/restore.ts';
import { logOfStore, wayTo } from '../../../shared/backup/store-at.ts';
import type { StoreQuestion } from '../../../shared/backup/store-at.ts';
import { EXIT } from '../exit.ts';
import type { Io } from '../io.ts';
import { parsePlan } from '../restore/plan.ts';
import type { RestoreOptions } from '../restore/plan.ts';

export async function checkRestore(
  catalog: Catalog,
  question: StoreQuestion,
  options: RestoreOptions,
  io: Io,
): Promise<number> {
  // This refuses wrong flags for the new cluster.
  if (options.into !== undefined) parsePlan({ cluster: 'new', ...options });
  const { point } = question;
  const way = await wayTo(catalog, point, await logOfStore(catalog, question));
  // All checksums are checked either way. Only a revision needs a replay, of its store, to be found.
  const wants = (log: string): boolean => log === way.upTo?.log;
  const time = await rebuild(catalog, { ...question, ...way, wants }, (rebuilt) => isoTime(rebuilt.point.time));
  const at = point !== 'newest' && 'time' in point ? isoTime(point.time) : null;
  io.out(
    options.json === true
      ? JSON.stringify({ cluster: catalog.cluster, at, time })
      : `The backup has the state as of ${time}${at === null ? '' : `, for --at ${at}`}. Nothing was restored.`,
  );
  return EXIT.ok;
}
