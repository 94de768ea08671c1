/**
 * Extracts the intact data of a damaged store of release 0.3.0 or earlier as snapshot records.
 *
 * That layout stores the state of a key twice: in the key's own row, and in its newest event. A key is salvaged only if
 * both are intact and agree. Either one alone could be stale, because a newer row may be exactly what was lost.
 */
import { isIntact, unseal } from '#shared/replica/checksums.ts';
import { keys, KINDS, logInKey, PREFIX_BYTES } from '#shared/replica/keys.ts';
import type { OfflineDisk } from '#shared/replica/lmdb/offline.ts';
import type { Progress } from '#shared/replica/progress.ts';
import { DAMAGED, RowView } from '#shared/replica/rows.ts';
import { copyOf } from '#shared/base/bytes.ts';
import { DAMAGED_ROW, Salvaged } from '../salvaged.ts';
import { SynodError } from '#shared/base/errors.ts';
import { decodeText } from '#shared/base/text.ts';
import { RowSum } from '#shared/machine/row-sum.ts';
import { KEY_BYTES_MAX } from '#shared/machine/state-machine.ts';
import type { Row } from '#shared/machine/state-machine.ts';
import { bankOf, storedKey } from '#shared/kv/upgrade/banks.ts';
import { readHead } from '#shared/kv/upgrade/head.ts';
import { leaseOf } from '#shared/kv/upgrade/leases.ts';
import { markOver } from '#shared/kv/upgrade/marks.ts';
import { readRights } from '#shared/kv/upgrade/rights.ts';
import { idIn, KIND, readEvent, readKey, readMark, rowKeys } from '#shared/kv/upgrade/rows.ts';
import type { KeyState, Mark, Place } from '#shared/kv/upgrade/rows.ts';
import type { Recorded } from '#shared/kv/snapshot.ts';
import { rowKeyOf } from '#shared/kv/upgrade/trie.ts';
import { showName } from '#shared/ops/text.ts';
import { leaseText } from '#shared/ops/values.ts';
import { Role, User } from '#shared/wire/gen-store/etcd/auth.ts';
import { showKey } from '../../store/shown.ts';

/** What the intact rows reveal about one key. */
interface Traces {
  /** The state in the key's own row, if that row is intact. */
  state?: KeyState;
  /** The position of the key's newest intact event. */
  newest?: Place;
  isGone?: true;
}

export class OldSalvage extends Salvaged {
  readonly #rows: OfflineDisk;
  readonly #log: number;
  readonly #isUpper: boolean;
  /** Indexed by the key's bytes as Latin-1 text. */
  readonly #traces = new Map<string, Traces>();
  /**
   * Intact rows, indexed by their keys as Latin-1 text: the head, rights, leases, users, roles, the trie, and those
   * events that a lookup by key does not find.
   */
  readonly #intactRows = new Map<string, Uint8Array>();
  readonly #view = { get: (key: Uint8Array) => this.#intactRows.get(textOf(key)), range: () => [] };
  /**
   * The marks of range deletions. They too are stored twice: in their own rows, and in the head for as long as they are
   * in effect.
   */
  readonly #marks: readonly Mark[];
  #lastEvent = 0;

  /**
   * Scans the whole data file. A range search could stop early at a corrupted key and miss the intact rows after it.
   */
  constructor(rows: OfflineDisk, { number, sum }: Progress) {
    super();
    this.#rows = rows;
    this.#log = number;
    this.#isUpper = isUpperLive(rowsOf(rows, number));
    const found = new RowSum(sum.version);
    for (const row of rowsOf(rows, number)) {
      const { key, isUpper = this.#isUpper } = bankOf(row.key);
      const isSound = row.value.length > 0;
      if (isSound) found.add(row);
      else this.damagedRows++;
      if (isUpper !== this.#isUpper) continue;
      if (isSound) this.#addSound(key, row.value);
      else this.#addDamaged(key);
    }
    this.#addLongKeys();
    this.isWhole = found.equals(sum);
    const { revision, marks } = readHead(this.#view);
    this.#marks = [...marks, ...[...this.#intactRowsOfKind(KIND.mark)].map(({ value }) => readMark(value))];
    this.revision = Math.max(revision, this.#lastEvent, this.#marks.at(-1)?.revision ?? 0);
    this.auth = this.isWhole || this.#view.get(rowKeys.rights) !== undefined ? readRights(this.#view).isOn : null;
  }

  #addSound(key: Uint8Array, value: Uint8Array): void {
    const [kind] = key;
    if (kind === KIND.key) this.#tracesOf(key.subarray(1)).state = readKey(value);
    else if (kind === KIND.deleted) {
      const traces = this.#tracesOf(key.subarray(1));
      traces.state ??= readKey(value);
      traces.isGone = true;
    } else if (kind === KIND.gone) this.#tracesOf(key.subarray(1)).isGone = true;
    else if (kind === KIND.event) {
      const { revision, sub, key: name } = readEvent(value);
      const traces = this.#tracesOf(name);
      if (traces.newest === undefined || compare({ revision, sub }, traces.newest) > 0)
        traces.newest = { revision, sub };
      this.#lastEvent = Math.max(this.#lastEvent, revision);
      if (this.#lookUp(key) === undefined) this.#intactRows.set(textOf(key), value);
    } else if (kind !== KIND.due && kind !== KIND.attached) this.#intactRows.set(textOf(key), value);
  }

  /**
   * Looks up the state of each long key. The row of a long key does not contain the full name, so the name comes from
   * the key's events.
   */
  #addLongKeys(): void {
    for (const [text, traces] of this.#traces) {
      if (text.length < KEY_BYTES_MAX) continue;
      const [present, deleted] = [rowKeys.key, rowKeys.deleted].map((of) =>
        this.#view.get(rowKeyOf(of(bytesOf(text)))),
      );
      const row = present ?? deleted;
      if (row !== undefined) traces.state = readKey(row);
      if (deleted !== undefined) traces.isGone = true;
    }
  }

  #addDamaged(key: Uint8Array): void {
    const [kind, rest] = [key[0], key.subarray(1)];
    if (kind === KIND.key || kind === KIND.deleted) this.#tracesOf(rest);
    if (kind === KIND.user) this.skip('user', showName(decodeText(rest)), DAMAGED_ROW);
    if (kind === KIND.role) this.skip('role', showName(decodeText(rest)), DAMAGED_ROW);
    if (kind === KIND.lease && rest.length === 8) this.skip('lease', leaseText(idIn(key)), DAMAGED_ROW);
  }

  *records(): Generator<Recorded, void, undefined> {
    yield { $case: 'origin', value: { revision: BigInt(this.revision), auth: this.auth ?? true } };
    for (const { key } of this.#intactRowsOfKind(KIND.lease)) {
      const lease = leaseOf(this.#view, idIn(key));
      if (lease === undefined) continue;
      this.saved.leases++;
      // The remaining TTL does not matter, because a restore resets every lease to its granted TTL.
      yield { $case: 'lease', value: { id: idIn(key), grantedTtl: BigInt(lease.ttl), ttl: BigInt(lease.ttl) } };
    }
    for (const { value } of this.#intactRowsOfKind(KIND.role)) {
      this.saved.roles++;
      yield { $case: 'role', value: Role.decode(value) };
    }
    for (const { value } of this.#intactRowsOfKind(KIND.user)) {
      this.saved.users++;
      yield {
        $case: 'user',
        value: this.withSoundRoles(User.decode(value), (role) => this.#view.get(rowKeys.role(role)) !== undefined),
      };
    }
    for (const text of [...this.#traces.keys()].sort()) {
      const record = this.#recordOf(bytesOf(text));
      if (typeof record === 'string') this.skip('key', showKey(bytesOf(text)), record);
      if (typeof record !== 'object') continue;
      this.saved.keys++;
      yield record;
    }
  }

  /** Returns the key's record, a string with the reason why the key is skipped, or undefined if the key was deleted. */
  #recordOf(key: Uint8Array): Recorded | string | undefined {
    const { state, newest, isGone } = this.#tracesOf(key);
    if (state === undefined)
      return newest === undefined
        ? DAMAGED_ROW
        : 'its row is damaged or missing, so it may have been changed or deleted';
    const isOutdated = newest !== undefined && compare(newest, state) > 0;
    const isDeleted = state.version === 0 || markOver(this.#marks, key, state) !== undefined;
    if (isDeleted && !isOutdated) return undefined;
    if (isOutdated || isGone === true) return 'its rows contradict one another';
    const place = rowKeys.event(state);
    const row = this.#view.get(place) ?? this.#lookUp(place);
    const event = row === undefined ? undefined : readEvent(row);
    if (event === undefined || compare(event, state) !== 0 || textOf(event.key) !== textOf(key))
      return 'its value is damaged or missing';
    const { value, lease, create, revision, version } = event;
    // Skip a key whose lease is lost, because the key would never expire.
    if (lease !== 0n && leaseOf(this.#view, lease) === undefined)
      return `its lease ${leaseText(lease)} is lost or has ended`;
    const numbers = { createRevision: BigInt(create), modRevision: BigInt(revision), version: BigInt(version) };
    return { $case: 'key', value: { key, value, lease, ...numbers } };
  }

  /** Returns the row's value, or undefined if the lookup does not find the row or the row is damaged. */
  #lookUp(key: Uint8Array): Uint8Array | undefined {
    const value = new RowView(this.#rows, []).get(
      keys.content(KINDS.machine, this.#log, storedKey(key, this.#isUpper)),
    );
    return value?.length === 0 ? undefined : value;
  }

  *#intactRowsOfKind(kind: number): Iterable<{ key: Uint8Array; value: Uint8Array }> {
    for (const [text, value] of this.#intactRows) if (text.charCodeAt(0) === kind) yield { key: bytesOf(text), value };
  }

  #tracesOf(key: Uint8Array): Traces {
    const text = textOf(key);
    return this.#traces.getOrInsert(text, {});
  }
}

/** Yields the rows of one store. A damaged row has an empty value. */
function* rowsOf(rows: OfflineDisk, log: number): Iterable<Row> {
  for (const { key, value } of rows.all())
    if (key.length > PREFIX_BYTES && key[0] === KINDS.machine && logInKey(key) === log)
      yield { key: key.subarray(PREFIX_BYTES), value: isIntact(key, value) ? copyOf(unseal(value)) : DAMAGED };
}

/**
 * Whether the upper of the store's two banks (sets of rows) is the live one, according to the head row. If the head is
 * damaged, this can be decided only when one bank is empty; otherwise throws DATA_LOSS.
 */
function isUpperLive(rows: Iterable<Row>): boolean {
  const banks = new Set<boolean | undefined>();
  for (const { key, value } of rows) {
    if (value.length === 0) continue;
    if (key[0] === KIND.head) return readHead({ get: () => value, range: () => [] }).isUpper;
    banks.add(bankOf(key).isUpper);
  }
  if (banks.has(true) && banks.has(false))
    throw new SynodError(
      'DATA_LOSS',
      'this store holds two states, because of an install, and the row that says which one counts is damaged: try the directory of another learner',
      'none',
    );
  return banks.has(true);
}

function compare(a: Place, b: Place): number {
  return a.revision - b.revision || a.sub - b.sub;
}

/** Decodes a key as Latin-1, one character per byte, so that the strings sort in the same order as the keys. */
function textOf(key: Uint8Array): string {
  return Buffer.from(key).toString('latin1');
}

function bytesOf(text: string): Uint8Array {
  return Buffer.from(text, 'latin1');
}
