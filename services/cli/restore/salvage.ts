/**
 * Extracts the intact data of a damaged store as snapshot records.
 *
 * Each key is taken from its newest event. If that event is damaged, the key is omitted, because an older event would
 * give a stale value. A damaged row can usually still be attributed to its key in two ways: by the key name inside it,
 * and by its link to the event that it replaced.
 */
import { copyOf } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { ALL_KEYS, keyToBytes, keyToText } from '#shared/kv/bounds.ts';
import { decodeEvent, isBefore, placeIn } from '#shared/kv/events.ts';
import type { Event, KeyState, Place } from '#shared/kv/events.ts';
import { Generation } from '#shared/kv/generation.ts';
import { decodeHead, newHead } from '#shared/kv/head.ts';
import type { Head } from '#shared/kv/head.ts';
import { keyValueOf } from '#shared/kv/key-values.ts';
import { COMMON, generationIn, KIND, kindIn, REST_AT } from '#shared/kv/rows.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { RowSum, STORE_SUM } from '#shared/machine/row-sum.ts';
import { checksumIn, isIntact, unseal } from '#shared/replica/checksums.ts';
import { KINDS, logInKey, PREFIX_BYTES } from '#shared/replica/keys.ts';
import type { OfflineDisk } from '#shared/replica/lmdb/offline.ts';
import type { Progress } from '#shared/replica/progress.ts';
import { Rows } from '#shared/replica/rows.ts';
import { ReplicaStoreRows } from '#shared/replica/store-rows.ts';
import type { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { showName } from '#shared/ops/text.ts';
import { leaseText } from '#shared/ops/values.ts';
import { showKey } from '../store/shown.ts';
import { DAMAGED_ROW, Salvaged } from './salvaged.ts';

interface FoundRow {
  /** `stored` is the row's full key in LMDB; `key` is the same without the prefix of the store's log. */
  readonly stored: Uint8Array;
  readonly key: Uint8Array;
  /** The row's content. It cannot be trusted if `checksum` is undefined, which marks a damaged row. */
  readonly value: Uint8Array;
  readonly checksum: number | undefined;
}

/**
 * An event whose row fails its checksum. `claim` has the key and the previous event that the row appears to name, if it
 * can be decoded.
 */
interface DamagedEvent extends Place {
  readonly claim: { readonly key: string; readonly before: Place } | undefined;
}

const UNKNOWN_KEY = 'its key cannot be told, so one key that was last changed before may be outdated or deleted';

export class Salvage extends Salvaged {
  readonly #live: Generation;
  /** The damaged events that no later intact event has replaced, by their position in the history. */
  readonly #damagedEvents = new Map<string, DamagedEvent>();
  /** Intact events that a lookup by key does not find, because a damaged key misdirects the B-tree search. */
  readonly #unreachable = new Map<string, Event>();

  /**
   * Scans the whole data file. A range search could stop early at a corrupted key and miss the intact rows after it.
   */
  constructor(disk: OfflineDisk, log: Progress) {
    super();
    const head = findHead(rowsOf(disk, log));
    this.#live = new Generation(new ReplicaStoreRows(new Rows(disk), log), head.generation);
    const sum = new RowSum(STORE_SUM);
    let hasLogin = false;
    for (const row of rowsOf(disk, log)) {
      const { key, value, checksum } = row;
      const isLive = generationIn(key) === head.generation;
      const place = isLive && kindIn(key) === KIND.event ? placeIn(key) : undefined;
      // Skip events above the saved revision: they were left by a command that had not finished.
      if (checksum !== undefined && place !== undefined && place.revision > head.revision) continue;
      if (checksum === undefined) this.damagedRows++;
      else sum.countChecksum(checksum, 1);
      if (place !== undefined) this.#addEvent(disk, row, place, head);
      else if (isLive && checksum === undefined) this.#addDamaged(key);
      else if (isLive) this.#live.loadRow(key, value);
      hasLogin ||= isLive && checksum !== undefined && kindIn(key) === KIND.login;
    }
    if (head.revision < Infinity) this.#noteGap(head.revision + 1, head);
    this.revision = Math.max(1, head.revision < Infinity ? head.revision : this.revision);
    this.isWhole = sum.equals(log.sum);
    this.auth = this.isWhole || hasLogin ? this.#live.users.isOn : null;
  }

  *records(): Generator<Recorded, void, undefined> {
    const { leases, users, index } = this.#live;
    yield { $case: 'origin', value: { revision: BigInt(this.revision), auth: this.auth ?? true } };
    for (const { id, ttl } of leases.all()) {
      this.saved.leases++;
      // The remaining TTL does not matter, because a restore resets every lease to its granted TTL.
      yield { $case: 'lease', value: { id, grantedTtl: BigInt(ttl), ttl: BigInt(ttl) } };
    }
    for (const name of users.names('role')) {
      this.saved.roles++;
      yield { $case: 'role', value: users.role(name) as Role };
    }
    for (const name of users.names('user')) {
      this.saved.users++;
      yield {
        $case: 'user',
        value: this.withSoundRoles(users.user(name) as User, (role) => users.role(role) !== undefined),
      };
    }
    const newest: [string, KeyState][] = [];
    index.scan(ALL_KEYS, Infinity, (key, entry) => void newest.push([key, index.stateOf(entry)]));
    const outdated = this.#skipOutdated(newest);
    for (const [key, state] of newest) {
      if (state.version === 0 || outdated.has(key)) continue;
      // Skip a key whose lease is lost, because the key would never expire.
      if (state.lease !== 0n && !leases.has(state.lease)) {
        this.skip('key', showKey(keyToBytes(key)), `its lease ${leaseText(state.lease)} is lost`);
        continue;
      }
      this.saved.keys++;
      yield {
        $case: 'key',
        value: keyValueOf(this.#unreachable.get(nameOf(state)) ?? this.#live.events.require(state)),
      };
    }
  }

  #addEvent(disk: OfflineDisk, { stored, key, value, checksum }: FoundRow, place: Place, head: Head): void {
    if (checksum === undefined) {
      this.#damagedEvents.set(nameOf(place), { ...place, claim: decodeClaim(place, value) });
      // The revision in a damaged row's key may itself be corrupted, so trust it only if it is the next one.
      if (place.revision === this.revision + 1) this.revision++;
      return;
    }
    const event = decodeEvent(place, value);
    this.#noteGap(place.revision, head);
    this.revision = Math.max(this.revision, place.revision);
    this.#damagedEvents.delete(nameOf(event.before));
    this.#live.loadRow(key, value);
    if (disk.get(stored) === undefined) this.#unreachable.set(nameOf(place), event);
  }

  /**
   * Reports the revisions before `next` that have no event. Every revision since the last compaction has at least one,
   * so a gap means lost changes.
   */
  #noteGap(next: number, { compacted }: Head): void {
    const first = Math.max(this.revision, compacted) + 1;
    if (first < next)
      this.skip('change', `at revision ${first}${first + 1 < next ? ` and up to ${next - 1}` : ''}`, UNKNOWN_KEY);
  }

  #addDamaged(key: Uint8Array): void {
    const name = showName(decodeText(key.subarray(REST_AT)));
    if (kindIn(key) === KIND.user) this.skip('user', name, DAMAGED_ROW);
    if (kindIn(key) === KIND.role) this.skip('role', name, DAMAGED_ROW);
    if (kindIn(key) === KIND.leases) this.skip('lease', 'ids unknown', 'a row of up to 64 leases is damaged');
  }

  /** Reports as skipped, and returns, the keys whose newest event may be one of the damaged events. */
  #skipOutdated(newest: readonly (readonly [string, KeyState])[]): Set<string> {
    const replaced = new Set(Array.from(this.#damagedEvents.values(), ({ claim }) => claim && nameOf(claim.before)));
    const keyAt = new Map(
      newest.filter(([, state]) => replaced.has(nameOf(state))).map(([key, state]) => [nameOf(state), key]),
    );
    const outdated = new Set<string>();
    for (const damaged of this.#damagedEvents.values()) {
      const { claim } = damaged;
      const [named, byPlace] = [claim && this.#live.index.get(claim.key), claim && keyAt.get(nameOf(claim.before))];
      if (byPlace !== undefined) outdated.add(byPlace);
      if (claim !== undefined && (named === undefined ? byPlace === undefined : isBefore(named, damaged)))
        outdated.add(claim.key);
      if (claim === undefined) this.skip('change', `at revision ${damaged.revision}`, UNKNOWN_KEY);
    }
    for (const key of [...outdated].sort())
      this.skip('key', showKey(keyToBytes(key)), 'its last change is damaged, and perhaps this name');
    return outdated;
  }
}

function* rowsOf(disk: OfflineDisk, { number }: Progress): Iterable<FoundRow> {
  for (const { key, value } of disk.all())
    if (key.length >= PREFIX_BYTES + REST_AT && key[0] === KINDS.store && logInKey(key) === number) {
      const checksum = isIntact(key, value) ? checksumIn(key, value) : undefined;
      yield {
        stored: key,
        key: key.slice(PREFIX_BYTES),
        value: value.length < 4 ? new Uint8Array(0) : copyOf(unseal(value)),
        checksum,
      };
    }
}

/**
 * Returns the store's head row, which names the live generation. If the head is damaged and the rows have only one
 * generation, returns a substitute under which all its events count. With several generations, throws DATA_LOSS.
 */
function findHead(rows: Iterable<FoundRow>): Head {
  const generations = new Set<number>();
  for (const { key, value, checksum } of rows) {
    if (checksum === undefined) continue;
    if (generationIn(key) !== COMMON) generations.add(generationIn(key));
    else if (kindIn(key) === KIND.head) return decodeHead(value);
  }
  const [generation = 1, other] = generations;
  if (other === undefined) return { ...newHead(), generation, revision: Infinity, compacted: Infinity };
  const text = 'this store holds two states, because of an install, and the row that says which one counts is damaged';
  throw new SynodError('DATA_LOSS', `${text}: try the directory of another learner`, 'none');
}

function decodeClaim(place: Place, row: Uint8Array): DamagedEvent['claim'] {
  try {
    const { key, before } = decodeEvent(place, row);
    return key.length === 0 ? undefined : { key: keyToText(key), before };
  } catch {
    return undefined;
  }
}

function nameOf({ revision, sub }: Place): string {
  return `${revision} ${sub}`;
}
