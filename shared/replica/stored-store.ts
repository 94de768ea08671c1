/** The store of a log in a replica: loads its index from its rows, and applies its commands. */
import { decodeHead, HEAD_KEY, newHead } from '#shared/kv/head.ts';
import { partOf } from '#shared/base/bytes.ts';
import { applyCommand } from '#shared/kv/apply.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import { decodeCommand } from '#shared/kv/command.ts';
import { StoreState } from '#shared/kv/state.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { RowSum, STORE_SUM } from '#shared/machine/row-sum.ts';
import { Damage, damagedRow, ROWS_DIFFER } from './damage.ts';
import { PREFIX_BYTES } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { Rows } from './rows.ts';
import { divideStoreRows, ReplicaStoreRows } from './store-rows.ts';
import { OldStore } from './upgrade/old-store.ts';
import type { ConversionLimits, Room } from './upgrade/old-store.ts';

export interface StoreOptions extends ConversionLimits {
  /** For a restore: the revision at which the store of a log stops changing. */
  readonly lastRevision: (log: string) => number;
}

export class StoredStore {
  /** Undefined until the store is loaded and its log has had a command in the current format. */
  state: StoreState | undefined;
  readonly #replicaRows: Rows;
  readonly #rows: ReplicaStoreRows;
  readonly #log: Progress;
  readonly #options: StoreOptions;
  #old: OldStore | undefined;

  constructor(rows: Rows, log: Progress, options: StoreOptions) {
    this.#replicaRows = rows;
    this.#rows = new ReplicaStoreRows(rows, log);
    this.#log = log;
    this.#options = options;
  }

  get isOld(): boolean {
    const { version, high, low } = this.#log.sum;
    return version !== STORE_SUM && high + low > 0;
  }

  /** The store's revision, which is available without loading the store. */
  get revision(): number {
    if (this.isOld) return this.#oldStore().revision;
    const row = this.needsLoad ? this.#rows.get(HEAD_KEY) : undefined;
    return (this.state?.head ?? (row === undefined ? newHead() : decodeHead(row))).revision;
  }

  /** The memory and disk space that a running conversion from the old layout still needs. */
  get claim(): Room | undefined {
    return this.#old?.claim?.();
  }

  get needsLoad(): boolean {
    return this.state === undefined && this.#log.sum.version === STORE_SUM;
  }

  /** Builds the index from all rows. Throws `Damage` unless they are intact and match the log's fingerprint. */
  *load(): Generator<void, void> {
    const [rows, log] = [this.#replicaRows, this.#log];
    const { finished, unfinished } = divideStoreRows(rows, log);
    const state = new StoreState(this.#rows);
    const found = new RowSum(STORE_SUM);
    for (const span of finished)
      yield* rows.scan(...span, ({ key, value, checksum }) => {
        if (value === DAMAGED) throw damagedRow(log.name, key);
        found.countChecksum(checksum, 1);
        state.loadRow(partOf(key, PREFIX_BYTES), value);
      });
    if (!found.equals(log.sum)) throw new Damage(log.name, ROWS_DIFFER);
    // Delete the events of an unfinished command only after the fingerprint check. If the head row were lost, all
    // events would look unfinished.
    const leftBehind: Uint8Array[] = [];
    for (const span of unfinished) yield* rows.scan(...span, ({ key }) => leftBehind.push(key));
    for (const key of leftBehind) rows.put(key, undefined);
    this.state = state;
  }

  /** Applies one command. Returns undefined for a command in an old format, because no client waits for its result. */
  *apply(payload: Uint8Array): Generator<void, Outcome | undefined> {
    const command = decodeCommand(payload);
    if (command === undefined) {
      // An old-format command has no effect once the store is converted. That is safe, because the learner that
      // proposed it was stopped before it could respond.
      if (this.state === undefined) yield* this.#oldStore().apply(payload);
      return undefined;
    }
    const lastRevision = this.#options.lastRevision(this.#log.name);
    // If a restore has already reached its target revision, do not convert. The ignored command would write no head
    // row, and without one the converted store would look damaged.
    if (this.state === undefined && this.revision >= lastRevision) return undefined;
    const state = this.state ?? (yield* this.convert());
    const outcome = yield* applyCommand(state, command, lastRevision);
    this.#commit(state);
    return outcome;
  }

  /**
   * Builds a store in the current layout from the old rows, if any. The result takes effect only with the next
   * `#commit`.
   */
  *convert(): Steps<StoreState> {
    const state = new StoreState(this.#rows);
    yield* this.#oldStore().convertInto(state, this.#options);
    return state;
  }

  /** Frees the index, and aborts the reads in progress. */
  close(): void {
    this.state?.close();
    this.state = this.#old = undefined;
  }

  #commit(state: StoreState): void {
    if (this.state === undefined) [this.state, this.#old, this.#log.sum] = [state, undefined, new RowSum(STORE_SUM)];
    this.#rows.commit();
    this.#log.indexBytes = state.memoryBytes;
  }

  #oldStore(): OldStore {
    return (this.#old ??= new OldStore(this.#replicaRows, this.#log, this.#options.lastRevision(this.#log.name)));
  }
}
