/**
 * A reader of a log, or of a machine's events, that keeps its position in a key of the store. A commit advances the
 * position by compare-and-set, in one transaction with the caller's own writes.
 */
import { newId } from '#shared/process/clock.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { KVService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { TxnRequest, TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { CALL, LIST, TEXT, checkArgument, checkOptions } from '../arguments.ts';
import type { Kinds } from '../arguments.ts';
import { ClientError } from '../errors.ts';
import { linkedTo, createStream } from '../streams.ts';
import type { CallOptions, Stream } from '../types.ts';
import type { StoreClient } from './client.ts';
import { spanOf } from './keys.ts';
import { toCompare, foundBy, encodeKey, toRequestOp, toRangeOp, toTxnRequest, textOf } from './requests.ts';
import type { Source } from './sources.ts';
import { read } from './store.ts';
import type { CommitOptions, Consumer, ConsumerOptions } from './types.ts';
import { nextChange } from './watching.ts';

const COMMIT: Kinds<CommitOptions> = { ...CALL, if: LIST, then: LIST };

/**
 * One pass over the log, starting at the stored position. It ends with the first refused commit, and a new pass begins.
 */
interface Pass {
  /**
   * A random id stored with the position, so that after a lost response this pass can tell its own commit from another
   * process's.
   */
  readonly id: string;
  /** The stored position, as this pass last read or wrote it. */
  next: number;
  /** The mark of the entry before the position where the pass began; undefined if no commit has stored one. */
  readonly mark: string | undefined;
  /** The revision that last wrote the position; 0 if no position is stored. */
  modRevision: number;
  /** A revision at which the position was known to have this value. */
  seenAt: bigint;
  /**
   * The position of a commit that has not succeeded; Infinity if there is none. A commit beyond it is refused, because
   * it would skip the effects of that entry.
   */
  failedPosition: number;
  readonly refused: AbortController;
}

export class StoredConsumer<Item extends object> implements Consumer<Item> {
  readonly #client: StoreClient;
  readonly #source: Source<Item>;
  readonly #options: Omit<ConsumerOptions, 'log'>;
  readonly #key: Uint8Array;
  readonly #passes = new WeakMap<Item, Pass>();
  readonly #disposed = new AbortController();
  /** The tail of the commit queue. Commits run one at a time, in the order of the calls. */
  #committed: Promise<unknown> = Promise.resolve();

  constructor(client: StoreClient, source: Source<Item>, name: string, options: Omit<ConsumerOptions, 'log'>) {
    checkArgument('the name of a consumer', name, TEXT);
    this.#client = client;
    this.#source = source;
    this.#options = options;
    // Encode the log's name, because it may contain slashes, as the consumer's name may.
    this.#key = encodeKey(`consumers/${encodeURIComponent(source.name)}/${name}`);
  }

  [Symbol.asyncIterator](): Stream<Item> {
    return createStream([this.#options.signal, this.#disposed.signal], (signal) => this.#entries(signal));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#disposed.abort();
    await this.#committed;
  }

  async position(options: CallOptions = {}): Promise<number> {
    checkOptions('position', options, CALL);
    return (await this.#begin(options)).next;
  }

  async commit(entry: Item, options: CommitOptions = {}): Promise<boolean> {
    const pass = this.#passes.get(entry);
    if (pass === undefined) throw new TypeError('commit takes an entry that a loop over this consumer has given');
    const effects = this.#buildEffects(options, pass, this.#source.positionOf(entry) + 1);
    const done = this.#committed.then(() => this.#commit(pass, entry, effects, options));
    this.#committed = done.catch(() => undefined);
    return done;
  }

  /**
   * Builds the caller's part of the transaction. Invalid arguments count as a failed commit, so later commits cannot
   * skip this entry.
   */
  #buildEffects(options: CommitOptions, pass: Pass, next: number): TxnRequest {
    try {
      checkOptions('commit', options, COMMIT);
      return toTxnRequest(options);
    } catch (error) {
      this.#committed = this.#committed.then(() => {
        if (next > pass.next) pass.failedPosition = Math.min(pass.failedPosition, next);
      });
      throw error;
    }
  }

  async *#entries(ending: AbortSignal): AsyncGenerator<Item, void, undefined> {
    for (let limit: CallOptions = {}; !ending.aborted; limit = FOR_EVER) {
      await this.#committed;
      const pass = await this.#begin({ ...limit, signal: ending });
      await this.#requireSameLog(pass, { ...limit, signal: ending });
      const over = linkedTo(ending, pass.refused.signal);
      try {
        for await (const entry of this.#source.itemsFrom(pass.next, over.signal)) {
          this.#passes.set(entry, pass);
          yield entry;
        }
      } catch (error) {
        if (!(error instanceof ClientError && error.reason === 'values-dropped')) throw error;
        const remedy = `To go on without them, put the number of the first ${this.#source.unit} that is kept into the key ${textOf(this.#key)}`;
        throw new ClientError(error.code, `${error.message}. ${remedy}`, 'none', { cause: error }).because(
          error.reason,
        );
      } finally {
        over.abort();
      }
    }
  }

  async #begin(options: CallOptions): Promise<Pass> {
    const { kvs, header } = await read(this.#client, { key: this.#key }, options);
    const [stored] = kvs;
    return {
      id: newId(),
      ...(stored === undefined ? { next: this.#options.from ?? 0, mark: undefined } : parsePosition(stored)),
      modRevision: Number(stored?.modRevision ?? 0n),
      seenAt: header?.revision ?? 0n,
      failedPosition: Infinity,
      refused: new AbortController(),
    };
  }

  /**
   * Throws if the stored position belongs to a different log. A snapshot carries the position into another cluster, but
   * not the log, and there the consumer would skip entries that it has never seen.
   */
  async #requireSameLog({ next, mark }: Pass, options: CallOptions): Promise<void> {
    const mismatch = mark === undefined ? undefined : await this.#source.findMismatch(next - 1, mark, options);
    if (mismatch === undefined) return;
    throw new ClientError(
      'FAILED_PRECONDITION',
      `${mismatch}, so its position is from another log, as after a restore. ` +
        `Put the number of the next ${this.#source.unit} into the key ${textOf(this.#key)}, or delete that key to begin anew`,
      'none',
    );
  }

  async #commit(pass: Pass, entry: Item, effects: TxnRequest, options: CallOptions): Promise<boolean> {
    const next = this.#source.positionOf(entry) + 1;
    if (next > pass.failedPosition) pass.refused.abort();
    if (pass.refused.signal.aborted || next <= pass.next) return false;
    pass.failedPosition = next;
    const [key, value] = [this.#key, `${next} ${pass.id}_${this.#source.markOf(entry)}`];
    const request = {
      compare: [toCompare({ key, modRevision: pass.modRevision }), ...effects.compare],
      success: [toRequestOp({ put: key, value }), ...effects.success],
      failure: [toRangeOp({ key })],
    };
    const end = performance.now() + (options.timeoutMs ?? this.#client.timeoutMs);
    let isInDoubt = false;
    // Retrying is safe: the compare-and-set on the position succeeds in at most one attempt.
    const answer = await this.#client.persist({ ...options, effect: 'repeatable' }, (connection, tuning, isRetry) => {
      isInDoubt = isRetry;
      return connection.unary(KVService.txn, request, tuning);
    });
    const found = foundBy(answer);
    let written = answer.succeeded ? answer.header?.revision : writtenAt(found, value);
    try {
      if (written === undefined && (isInDoubt as boolean))
        written = writtenAt(
          await this.#firstCommit(pass, answer, { ...options, timeoutMs: end - performance.now() }),
          value,
        );
    } finally {
      if (written === undefined) pass.refused.abort();
    }
    if (written === undefined) return false;
    Object.assign(pass, { next, modRevision: Number(written), seenAt: written, failedPosition: Infinity });
    return true;
  }

  /**
   * After a lost response, finds the first write to the position since the pass last saw it, which is the only one that
   * can be this pass's commit. Rejects with outcome unknown if that cannot be determined.
   */
  async #firstCommit(pass: Pass, answer: TxnResponse, { signal, timeoutMs = 0 }: CallOptions): Promise<KeyValue> {
    const unknown = (cause: string): ClientError =>
      new ClientError('ABORTED', `the answer to a commit was lost, and ${cause}`, 'unknown');
    if (Number(foundBy(answer)?.modRevision ?? 0n) === pass.modRevision)
      throw unknown('its conditions do not hold now: it may still take effect if they hold again');
    const over = linkedTo(signal);
    const timer = setTimeout(
      () => over.abort(unknown('the store did not tell in time what became of it')),
      Math.max(1, timeoutMs),
    );
    try {
      const change = await nextChange(this.#client, spanOf(this.#key, false), pass.seenAt, over.signal);
      if (change?.kv === undefined) throw unknown('the revisions that would tell what became of it are compacted');
      return change.kv;
    } catch (error) {
      throw error instanceof ClientError ? error.withOutcome('unknown') : error;
    } finally {
      clearTimeout(timer);
      over.abort();
    }
  }
}

const FOR_EVER: CallOptions = { timeoutMs: Infinity };

/** Returns the revision that wrote the position, if the position has this value. */
function writtenAt(stored: KeyValue | undefined, value: string): bigint | undefined {
  return stored !== undefined && textOf(stored.value) === value ? stored.modRevision : undefined;
}

/**
 * Parses a stored position, `SLOT` or `SLOT PASS_MARK`. The slot is the next one to read. A commit appends the id of
 * its pass and the mark of its entry, and an operator can put a plain number.
 */
function parsePosition({ key, value }: KeyValue): Pick<Pass, 'next' | 'mark'> {
  const [, slot, mark] = /^(\d{1,15})(?: [^\W_]+(?:_(\w+))?)?$/.exec(textOf(value)) ?? [];
  if (slot !== undefined) return { next: Number(slot), mark };
  throw new ClientError(
    'FAILED_PRECONDITION',
    `the key ${textOf(key)} holds no position: put the number of the next slot there, or delete it`,
    'none',
  );
}
