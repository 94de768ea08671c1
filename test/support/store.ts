/** A store without a log: its state machine over rows in memory, one request after the other. */
import { compareBytes } from '../../shared/base/batch.ts';
import { Changes } from '../../shared/replica/changes.ts';
import type { Row, WritableRows } from '../../shared/machine/state-machine.ts';
import { liveRows } from '../../shared/kv/banks.ts';
import { readHead } from '../../shared/kv/head.ts';
import type { Head } from '../../shared/kv/head.ts';
import { store, STORE_VERSION } from '../../shared/kv/machine.ts';
import { range } from '../../shared/kv/range.ts';
import { atOnce } from '../../shared/kv/steps.ts';
import type { KeyValue } from '../../shared/wire/gen-store/etcd/kv.ts';
import {
  DeleteRangeRequest,
  LeaseGrantRequest,
  PutRequest,
  RangeRequest,
  TxnRequest,
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { RangeResponse } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { Command, Outcome } from '../../shared/wire/gen-store/synod/store/v1/store.ts';
import type { Request, Result } from '../../shared/wire/gen-store/synod/store/v1/store.ts';

export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
export const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

export class MemoryRows implements WritableRows {
  readonly #changes = new Changes();

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#changes.get(key)?.value?.slice();
  }

  *range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    for (const { key, value } of this.#changes.within(from, below))
      if (value !== undefined) yield { key: key.slice(), value: value.slice() };
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.#changes.put(key.slice(), value.slice());
  }

  delete(key: Uint8Array): void {
    this.#changes.put(key.slice(), undefined);
  }

  /** Rows with this first byte, or all. */
  count(kind?: number): number {
    return [...this.range(new Uint8Array(0))].filter(({ key }) => kind === undefined || key[0] === kind).length;
  }

  equals(other: MemoryRows): boolean {
    const [mine, others] = [this, other].map((rows) => [...rows.range(new Uint8Array(0))]);
    return (
      mine!.length === others!.length &&
      mine!.every((row, i) => {
        const { key, value } = others![i]!;
        return compareBytes(row.key, key) === 0 && compareBytes(row.value, value) === 0;
      })
    );
  }
}

type Change = NonNullable<Request['request']>;

export class TestStore {
  readonly rows = new MemoryRows();
  /** The commands so far, as a log would hold them. */
  readonly log: Uint8Array[] = [];
  /** What its commands have, unless a test says otherwise. */
  readonly #usual: Partial<Command>;

  constructor(usual: Partial<Command> = {}) {
    this.#usual = usual;
  }

  get head(): Head {
    return readHead(this.rows);
  }

  apply(command: Partial<Command>): Result[] {
    const bytes = Command.encode(Command.fromPartial({ version: STORE_VERSION, ...this.#usual, ...command })).finish();
    this.log.push(bytes);
    return Outcome.decode(atOnce(store.apply(bytes, this.rows) as Generator<void, Uint8Array>)).results;
  }

  /** Throws the refusal as it is. */
  run(request: Change, as: { readonly user?: string; readonly authRevision?: bigint } = {}): Result {
    const [result] = this.apply({ requests: [{ user: '', authRevision: 0n, ...as, request }] });
    if (result!.error !== '') throw new Error(result!.error);
    return result!;
  }

  put(key: string, value: string, more: Partial<PutRequest> = {}): Result {
    return this.run({ $case: 'put', value: PutRequest.fromPartial({ key: utf8(key), value: utf8(value), ...more }) });
  }

  delete(key: string, rangeEnd = ''): Result {
    const value = DeleteRangeRequest.fromPartial({ key: utf8(key), rangeEnd: utf8(rangeEnd), prevKv: true });
    return this.run({ $case: 'deleteRange', value });
  }

  txn(request: Partial<TxnRequest>): Result {
    return this.run({ $case: 'txn', value: TxnRequest.fromPartial(request) });
  }

  grant(id: number, ttl: number): Result {
    return this.run({
      $case: 'leaseGrant',
      value: LeaseGrantRequest.fromPartial({ ID: BigInt(id), TTL: BigInt(ttl) }),
    });
  }

  /** Moves the clock of the leases, as a learner does that measured so much. */
  advance(elapsedMs: number): void {
    this.apply({ clock: BigInt(this.head.clock), elapsedMs: BigInt(elapsedMs) });
  }

  range(key: string, rangeEnd = '', more: Partial<RangeRequest> = {}): RangeResponse {
    const request = RangeRequest.fromPartial({ key: utf8(key), rangeEnd: utf8(rangeEnd), ...more });
    return atOnce(range(liveRows(this.rows), this.head, request));
  }

  /** `key=value` of all keys, at a revision. */
  all(revision = 0): string[] {
    return this.range('\0', '\0', { revision: BigInt(revision) }).kvs.map(shown);
  }
}

export const shown = ({ key, value }: KeyValue): string => `${text(key)}=${text(value)}`;
