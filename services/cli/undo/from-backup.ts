/** Reads the keys that a store had at a past time or revision from a backup, for `kv undo`. */
import type { Point } from '#shared/backup/route.ts';
import { logOfStore, withStoreAt } from '#shared/backup/store-at.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Span } from '#shared/client/store/keys.ts';
import { storeIdOf } from '#shared/host/store-ids.ts';
import { boundsOf } from '#shared/kv/bounds.ts';
import { storeNumber } from '#shared/kv/log.ts';
import { isoTime } from '#shared/backup/catalog.ts';
import { withCatalog, prepareReplay } from '../backup/run.ts';
import type { Keys } from './plan.ts';
import type { UndoFlags } from './flags.ts';
import type { Output } from '../output.ts';

interface Wanted {
  readonly where: string;
  readonly point: Point;
  readonly span: Span;
  /** The id of the running store that the undo will write to. */
  readonly storeId: bigint;
}

/** Replays the backup and passes the keys in `span` to `use`. The keys can be read only until `use` settles. */
export function withKeysOfBackup<T>(
  { where, point, span, storeId }: Wanted,
  options: UndoFlags,
  output: Output,
  use: (keys: Keys) => Promise<T>,
): Promise<T> {
  return withCatalog(where, options, output.io, async (opened) => {
    const catalog = { ...opened, timeFlag: '--to' } as const;
    const question = { ...(await prepareReplay(options, output)), store: options.store, point };
    const log = await logOfStore(catalog, question);
    const number = String(storeNumber(log));
    // Refuse the backup of a different store. Otherwise a forgotten --store or --endpoint would replace all keys with
    // those of another store.
    if (storeIdOf(catalog.cluster, log) !== storeId && options.otherStore !== true)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `the store that would be written is not store ${options.store ?? 'default'} (number ${number}) of the backup's cluster ${catalog.cluster}: check --store and --endpoint, or give --other-store`,
      );
    return withStoreAt(catalog, question, (found) => {
      const [time, { revision }] = [isoTime(found.time), found];
      output.print({ from: { time, revision } }, () => `from the backup: revision ${revision}, as of ${time}`);
      const { from, below } = boundsOf(span.key, span.rangeEnd);
      return use(found.keys(from, below));
    });
  });
}
