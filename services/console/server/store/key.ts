/** The feed of one key: its current value, earlier values and history. */
import { SynodError } from '#shared/base/errors.ts';
import type { StoreClient } from '#shared/client/store/client.ts';
import { read } from '#shared/client/store/store.ts';
import type { CallOptions } from '#shared/client/types.ts';
import { findAuthor } from '#shared/ops/store/changes.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import type { Form, KeyFacts, KeyRequest, Version } from '../../api/store.ts';
import { keyBytes } from './bytes.ts';
import { findDeletions, pageKeyHistory } from '#shared/ops/store/history.ts';
import type { Missing, Past } from '#shared/ops/store/history.ts';
import { live } from './live.ts';
import { formatVersion } from './value.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import type { Steps } from '#shared/base/scheduler.ts';

/**
 * Parsing a large value is slow, and many feeds may receive one in the same tick. All feeds share this scheduler, so
 * that parsing does not block the event loop for long.
 */
const PARSING = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });

function* parse(kv: KeyValue, form: Form | undefined, signal: AbortSignal): Steps<Version> {
  yield;
  signal.throwIfAborted();
  return formatVersion(kv, form);
}

/** The key as it was at a revision, or why that cannot be had. */
export async function keyAt(
  client: StoreClient,
  range: { readonly key: Uint8Array; readonly keysOnly?: boolean },
  at: number,
  options: CallOptions = {},
): Promise<KeyValue | Missing> {
  try {
    return (await read(client, { ...range, revision: BigInt(at) }, options)).kvs[0] ?? 'absent';
  } catch (error) {
    if (!(error instanceof SynodError) || error.code !== 'OUT_OF_RANGE') throw error;
    return error.reason === 'compacted' ? 'compacted' : 'future';
  }
}

/** Follows one key. `callTimeoutMs` limits the search for past deletions. */
export function followKey(
  client: StoreClient,
  request: KeyRequest,
  signal: AbortSignal,
  callTimeoutMs: number,
): AsyncIterable<KeyFacts> {
  const key = keyBytes(request.key);
  const stamp = async (): Promise<number> =>
    Number((await read(client, { key, keysOnly: true }, { signal })).kvs[0]?.modRevision ?? 0);
  const limited = (): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(callTimeoutMs)]);
  const shown = (kv: KeyValue, form: Form | undefined): Promise<Version> =>
    PARSING.run('client', request.key, parse(kv, form, signal));
  const shownAt = async (at: number, form: Form | undefined): Promise<KeyFacts['earlier']> => {
    const kv = at === 0 ? undefined : await keyAt(client, { key }, at, { signal });
    return typeof kv === 'object' ? shown(kv, form) : kv;
  };
  const look = async (): Promise<KeyFacts> => {
    const { kvs, header } = await read(client, { key }, { signal });
    const [kv, now] = [kvs[0], Number(header?.revision)];
    const earlier = await shownAt(request.at, request.form);
    // Show all versions in the same form, so that they can be compared.
    const form = typeof earlier === 'object' ? earlier.form : request.form;
    const present = kv && (await shown(kv, form));
    const against = await shownAt(request.against, form);
    const past: Past = {
      versionAt: (at) => keyAt(client, { key, keysOnly: true }, at, { signal }),
      deletionsUpTo: (upTo) => findDeletions(client, key, { upTo, isThorough: request.isThorough, signal: limited() }),
    };
    const history = await pageKeyHistory(past, Math.min(request.older || now, now), present?.revision);
    const deletedAt = kv === undefined && request.older === 0 ? history.rows[0]?.revision : undefined;
    const rows = history.rows.map(async (row) => ({ ...row, author: await findAuthor(client, BigInt(row.revision)) }));
    return { present, deletedAt, earlier, against, history: { ...history, rows: await Promise.all(rows) } };
  };
  return live({ stamp, look }, signal);
}
