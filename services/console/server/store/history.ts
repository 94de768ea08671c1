/** The versions and deletions of a key, back to where the store is compacted. */
import { CompactedError } from '../../../../shared/client/errors.ts';
import type { StoreClient } from '../../../../shared/client/store/client.ts';
import { spanOf } from '../../../../shared/client/store/keys.ts';
import { watch } from '../../../../shared/client/store/watching.ts';
import { Event_EventType as Type } from '../../../../shared/wire/gen-store/etcd/kv.ts';
import type { KeyValue } from '../../../../shared/wire/gen-store/etcd/kv.ts';
import type { History } from '../../api/store.ts';

const ROWS = 10;
/** How far back deletions are looked for unasked. The store reads all changes of these revisions, of whatever key. */
const NEAR_REVISIONS = 1_000;

export type Missing = 'absent' | 'compacted' | 'future';

interface Deletions {
  /** The last few, in order. */
  readonly revisions: readonly number[];
  /** What lies before the revisions that were searched. */
  readonly before: History['before'];
}

export interface Past {
  readonly versionAt: (revision: number) => Promise<KeyValue | Missing>;
  readonly deletionsUpTo: (revision: number) => Promise<Deletions>;
}

/** Each version is found just below the revision of the next one, so the work does not depend on how much else the store has. */
export async function historyOf(past: Past, newest: number, present = 0): Promise<History> {
  const rows: History['rows'][number][] = [];
  let deletions: Deletions | undefined;
  for (let at = newest; at > 0; at = (rows.at(-1)?.revision ?? 0) - 1) {
    if (rows.length === ROWS) return { rows, before: 'more' };
    const kv = await past.versionAt(at);
    if (kv === 'compacted') return { rows, before: kv };
    if (typeof kv === 'object') {
      const revision = Number(kv.modRevision);
      rows.push({ revision, version: Number(kv.version), at: revision === present ? 0 : at });
      continue;
    }
    deletions ??= await past.deletionsUpTo(at);
    const revision = deletions.revisions.findLast((each) => each <= at);
    if (revision === undefined) return { rows, before: deletions.before };
    rows.push({ revision, version: 0, at: revision });
  }
  return { rows, before: 'nothing' };
}

/** Only a watch tells of deletions. */
export async function deletionsOf(
  client: StoreClient,
  key: Uint8Array,
  { upTo, isThorough, signal }: { readonly upTo: number; readonly isThorough: boolean; readonly signal: AbortSignal },
): Promise<Deletions> {
  const search = async (from: number, before: History['before']): Promise<Deletions> => {
    let revisions: number[] = [];
    try {
      const options = { from: BigInt(from), until: BigInt(upTo), signal };
      for await (const { events } of watch(client, spanOf(key, false), options)) {
        const deleted = events.flatMap(({ type, kv }) => (type === Type.DELETE ? Number(kv?.modRevision) : []));
        revisions = [...revisions, ...deleted.filter((each) => each <= upTo)].slice(-ROWS);
        // The watch would go on to the present.
        if (Number(events.at(-1)?.kv?.modRevision) > upTo) break;
      }
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      return search(Math.max(from + 1, error.revision), 'compacted');
    }
    // A watch that was cut short may have missed a later deletion.
    return signal.aborted ? { revisions: [], before: 'unsearched' } : { revisions, before };
  };
  return isThorough || upTo <= NEAR_REVISIONS ? search(1, 'nothing') : search(upTo - NEAR_REVISIONS, 'unsearched');
}
