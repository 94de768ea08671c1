/** The store of a log in a replica: loads its index from its rows, and applies its commands. */
import { decodeHead, HEAD_KEY, newHead } from '../kv/head.ts';
import { partOf } from '../base/bytes.ts';
import { applyCommand } from '../kv/apply.ts';
import type { Outcome } from '../kv/apply.ts';
import { decodeCommand } from '../kv/command.ts';
import { StoreState } from '../kv/state.ts';
import type { Steps } from '../kv/steps.ts';
import { RowSum, STORE_SUM } from '../machine/row-sum.ts';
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
  /** Undefined until the store is loaded, and until its log has a command of the present version. */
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

  /** It needs no load. */
  get revision(): number {
    if (this.isOld) return this.#oldStore().revision;
    const row = this.needsLoad ? this.#rows.get(HEAD_KEY) : undefined;
    return (this.state?.head ?? (row === undefined ? newHead() : decodeHead(row))).revision;
  }

  /** What a conversion that is under way has yet to take. */
  get claim(): Room | undefined {
    return this.#old?.claim?.();
  }

  get needsLoad(): boolean {
    return this.state === undefined && this.#log.sum.version === STORE_SUM;
  }

  /** Reads all rows. Throws `Damage` unless they are intact and have the fingerprint of the log. */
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
    // This comes after the check, because without its head a damaged store would take all its events for unfinished ones.
    const leftBehind: Uint8Array[] = [];
    for (const span of unfinished) yield* rows.scan(...span, ({ key }) => leftBehind.push(key));
    for (const key of leftBehind) rows.put(key, undefined);
    this.state = state;
  }

  /** Returns undefined for a command of an earlier version, for whose result nobody waits. */
  *apply(payload: Uint8Array): Generator<void, Outcome | undefined> {
    const command = decodeCommand(payload);
    if (command === undefined) {
      // After the conversion, such a command has no effect. The learner that proposed it was stopped before it could answer.
      if (this.state === undefined) yield* this.#oldStore().apply(payload);
      return undefined;
    }
    const lastRevision = this.#options.lastRevision(this.#log.name);
    // A command beyond the end of a restore saves no head, without which the converted store would look damaged.
    if (this.state === undefined && this.revision >= lastRevision) return undefined;
    const state = this.state ?? (yield* this.convert());
    const outcome = yield* applyCommand(state, command, lastRevision);
    this.#commit(state);
    return outcome;
  }

  /** Gives the log a store of the present layout, with whatever earlier commands have stored. It counts only with the next `#commit`. */
  *convert(): Steps<StoreState> {
    const state = new StoreState(this.#rows);
    yield* this.#oldStore().convertInto(state, this.#options);
    return state;
  }

  /** Frees the index, and ends the reads that are under way. */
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
