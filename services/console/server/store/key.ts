/** One key: what it is, and what it was. */
import { SynodError } from '../../../../shared/base/errors.ts';
import { CompactedError } from '../../../../shared/client/errors.ts';
import type { StoreClient } from '../../../../shared/client/store/client.ts';
import { spanOf } from '../../../../shared/client/store/keys.ts';
import { read } from '../../../../shared/client/store/store.ts';
import { watch } from '../../../../shared/client/store/watching.ts';
import type { CallOptions } from '../../../../shared/client/types.ts';
import { Event_EventType as Type } from '../../../../shared/wire/gen-store/etcd/kv.ts';
import type { KeyValue } from '../../../../shared/wire/gen-store/etcd/kv.ts';
import type { Form, History, KeyFacts, KeyWish, Version } from '../../api/store.ts';
import { keyBytes } from './bytes.ts';
import { live } from './live.ts';
import { versionOf } from './value.ts';
import { Scheduler } from '../../../../shared/base/scheduler.ts';
import type { Steps } from '../../../../shared/base/scheduler.ts';

const HISTORY_ROWS = 10;
/** How far back the deletion of an absent key is looked for. The store reads all changes of these revisions. */
const DELETION_REVISIONS = 1_000;

/** A large value takes time to parse, and many feeds may get theirs in one tick. They share the event loop, so they share this. */
const PARSING = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });

function* parse(kv: KeyValue, form: Form | undefined, signal: AbortSignal): Steps<Version> {
  yield;
  signal.throwIfAborted();
  return versionOf(kv, form);
}

type Missing = 'absent' | 'compacted' | 'future';
type VersionAt = (revision: number) => Promise<KeyValue | Missing>;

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

/** `patienceMs`: how long the deletion of an absent key is looked for. */
export function followKey(
  client: StoreClient,
  wish: KeyWish,
  signal: AbortSignal,
  patienceMs: number,
): AsyncIterable<KeyFacts> {
  const key = keyBytes(wish.key);
  const stamp = async (): Promise<number> =>
    Number((await read(client, { key, keysOnly: true }, { signal })).kvs[0]?.modRevision ?? 0);
  const limited = (): AbortSignal => AbortSignal.any([signal, AbortSignal.timeout(patienceMs)]);
  const shown = (kv: KeyValue, form: Form | undefined): Promise<Version> =>
    PARSING.run('client', wish.key, parse(kv, form, signal));
  const look = async (): Promise<KeyFacts> => {
    const { kvs, header } = await read(client, { key }, { signal });
    const [kv, now] = [kvs[0], Number(header?.revision)];
    const deletedAt = kv === undefined ? await deletionOf(client, key, now, limited()) : undefined;
    const then = wish.at === 0 ? undefined : await keyAt(client, { key }, wish.at, { signal });
    const earlier = typeof then === 'object' ? await shown(then, wish.form) : then;
    // Two versions are compared in one form.
    const present = kv && (await shown(kv, typeof earlier === 'object' ? earlier.form : wish.form));
    const newest = wish.older || (deletedAt === undefined ? now : deletedAt - 1);
    const versionAt: VersionAt = (at) => keyAt(client, { key, keysOnly: true }, at, { signal });
    return { present, deletedAt, earlier, history: await historyOf(versionAt, newest, present?.revision) };
  };
  return live({ stamp, look }, signal);
}

/** Each version is found just below the revision of the next one, so the work does not depend on how much else the store has. */
async function historyOf(versionAt: VersionAt, newest: number, present = 0): Promise<History> {
  const rows: History['rows'][number][] = [];
  for (let at = newest; rows.length < HISTORY_ROWS;) {
    const kv = await versionAt(at);
    if (typeof kv === 'string') return { rows, before: kv === 'compacted' ? kv : 'unknown' };
    const revision = Number(kv.modRevision);
    rows.push({ revision, version: Number(kv.version), at: revision === present ? 0 : at });
    if (kv.version === 1n) return { rows, before: 'creation' };
    at = revision - 1;
  }
  return { rows, before: 'more' };
}

/** The revision that last deleted the key, if that was lately. Only a watch tells of it. */
async function deletionOf(
  client: StoreClient,
  key: Uint8Array,
  now: number,
  signal: AbortSignal,
): Promise<number | undefined> {
  let deletedAt: number | undefined;
  for (let from = Math.max(1, now - DELETION_REVISIONS); from <= now;) {
    try {
      const options = { from: BigInt(from), until: BigInt(now), signal };
      for await (const { events } of watch(client, spanOf(key, false), options)) {
        const last = events.findLast(({ type }) => type === Type.DELETE)?.kv;
        if (last !== undefined) deletedAt = Number(last.modRevision);
      }
      break;
    } catch (error) {
      if (!(error instanceof CompactedError)) throw error;
      from = Math.max(from + 1, error.revision);
    }
  }
  // A watch that was cut short may have missed a later deletion.
  return signal.aborted ? undefined : deletedAt;
}
