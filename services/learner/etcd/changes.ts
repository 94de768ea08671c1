/**
 * Synod's Changes service, which lists the keys that recent revisions changed. It reads them from the store's own
 * history.
 */
import type { Access } from '#shared/kv/access.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { copyOf, textOfBytes } from '#shared/base/bytes.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Event, Run } from '#shared/kv/events.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { service } from '#shared/rpc/methods.ts';
import type { ServedService } from '#shared/rpc/methods.ts';
import { ChangesServiceService } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import type { Change, ChangesRequest, ChangesResponse } from '#shared/wire/gen-store/synod/store/v1/changes.ts';
import { served } from '#shared/wire/raw.ts';
import { History } from './history.ts';
import { CHANGES_MAX, REVISIONS_MAX } from '#shared/kv/changes-limits.ts';
import type { ServedStore } from './served-store.ts';

/** Longer keys are truncated in responses, as documented in changes.proto. */
const KEY_BYTES_MAX = 1_024;
/** The search goes backwards in windows of this many revisions, because rows can be read only in ascending order. */
const WINDOW = 16;
const ONE_KEY = new Uint8Array(0);
const OPEN_END = Uint8Array.of(0);

export function changesService(store: ServedStore): ServedService {
  return service(served(ChangesServiceService), {
    changes: (request, call) =>
      store.read(call, 'serializable', (state, access) => findChanges({ state, access }, request)),
  });
}

interface Reader {
  readonly state: StoreState;
  readonly access: Access;
}

function* findChanges(reader: Reader, request: ChangesRequest): Steps<ChangesResponse> {
  const { revision, compacted } = reader.state.head;
  reader.access.identify();
  const [limit, part] = [Math.min(request.limit, CHANGES_MAX), textOfBytes(request.keyPart)];
  const last = Math.min(Number(request.last), revision);
  const first = Math.max(Number(request.first), compacted, last - REVISIONS_MAX + 1, 1);
  let found: Change[] = [];
  for (let upTo = last; upTo >= first && found.length <= limit; upTo -= WINDOW)
    found = found.concat(yield* within(reader, Math.max(first, upTo - WINDOW + 1), upTo, part));
  const known = { compacted: BigInt(Math.max(0, compacted)), revision: BigInt(revision) };
  return { changes: found.slice(0, limit), more: found.length > limit, ...known };
}

/** Returns the changes in the revisions from `first` to `last` whose keys contain `part`, newest first. */
function* within({ state, access }: Reader, first: number, last: number, part: string): Steps<Change[]> {
  const changes: Change[] = [];
  // Check the permission first, so that not even the response time reveals what a forbidden key contains.
  const isWanted = (key: Uint8Array, rangeEnd: Uint8Array = ONE_KEY): boolean =>
    mayRead(access, key, rangeEnd) && textOfBytes(key).includes(part);
  const add = ({ revision, key, unixMs, user }: Event, deleted: number): void => {
    const cut = key.length > KEY_BYTES_MAX;
    changes.push({
      revision: BigInt(revision),
      key: copyOf(key.subarray(0, KEY_BYTES_MAX)),
      deleted,
      cut,
      unixMs: BigInt(unixMs),
      user: Buffer.from(user).toString(),
    });
  };
  for (let from = first; from <= last;) {
    // Skip revisions that were compacted while this generator yielded.
    if ((from = Math.max(from, state.head.compacted)) > last) break;
    const { events, runs, upTo } = new History(state.live.events, from, last, CHANGES_MAX);
    for (const event of events) if (isWanted(event.key)) add(event, Number(event.version === 0));
    for (const run of runs) {
      // Stop if a compaction has removed this run while the previous one was being searched.
      if (run.revision < state.head.compacted) break;
      if (isWanted(run.from, run.below ?? OPEN_END))
        add(state.live.events.require(run), run.isDeletion ? run.count : 0);
      else if (part !== '') {
        const event = yield* findInRun(state, run, isWanted);
        if (event !== undefined) add(event, Number(run.isDeletion));
      }
    }
    from = upTo + 1;
    yield;
  }
  return changes.reverse();
}

/**
 * Returns the first event of a run whose key is wanted. Yields now and then, because one deletion may cover a million
 * keys.
 */
function* findInRun(state: StoreState, run: Run, isWanted: (key: Uint8Array) => boolean): Steps<Event | undefined> {
  const [{ revision }, end] = [run, run.sub + run.count];
  for (let sub = run.sub; sub < end; sub += CHANGES_MAX) {
    for (const event of state.live.events.between(
      { revision, sub },
      { revision, sub: Math.min(sub + CHANGES_MAX, end) },
    ))
      if (isWanted(event.key)) return event;
    yield;
  }
  return undefined;
}

function mayRead(access: Access, key: Uint8Array, rangeEnd: Uint8Array): boolean {
  try {
    access.read(key, rangeEnd);
    return true;
  } catch (error) {
    if (error instanceof Refusal && error.text === 'permission denied') return false;
    throw error;
  }
}
