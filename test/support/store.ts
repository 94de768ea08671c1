/** A store without a log, for unit tests: commands are applied directly to rows in memory. */
import { BTree } from '#shared/base/btree.ts';
import { textOfBytes } from '#shared/base/bytes.ts';
import { compareKeys } from '#shared/kv/bounds.ts';
import { compareBytes } from '#shared/base/batch.ts';
import { Answer, LongAnswer } from '#shared/kv/answer.ts';
import type { Fields } from '#shared/kv/answer.ts';
import { applyCommand } from '#shared/kv/apply.ts';
import type { Outcome, Result } from '#shared/kv/apply.ts';
import { decodeCommand, encodeCommand, encodeRequest } from '#shared/kv/command.ts';
import type { Change, Command, CommandHead, Request } from '#shared/kv/command.ts';
import { isSwept } from '#shared/kv/compaction.ts';
import { Refusal } from '#shared/kv/errors.ts';
import type { Head } from '#shared/kv/head.ts';
import { Reader } from '#shared/kv/reader.ts';
import { kindIn } from '#shared/kv/rows.ts';
import type { StoreRows } from '#shared/kv/rows.ts';
import { StoreState } from '#shared/kv/state.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Steps } from '#shared/kv/steps.ts';
import type { Row, WritableRows } from '#shared/machine/state-machine.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import {
  DeleteRangeRequest,
  DeleteRangeResponse,
  PutRequest,
  PutResponse,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { Request as WireRequest } from '#shared/wire/gen-store/synod/store/v2/command.ts';

export const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text);
export const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

export class MemoryRows implements WritableRows {
  readonly #tree = new BTree<string, Row>(undefined, compareKeys);

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#tree.get(textOfBytes(key))?.value.slice();
  }

  *range(from: Uint8Array, below?: Uint8Array): Iterable<Row> {
    for (const [, { key, value }] of this.#tree.entries(textOfBytes(from))) {
      if (below !== undefined && compareBytes(key, below) >= 0) return;
      yield { key: key.slice(), value: value.slice() };
    }
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.#tree.set(textOfBytes(key), { key: new Uint8Array(key), value: new Uint8Array(value) });
  }

  delete(key: Uint8Array): void {
    this.#tree.delete(textOfBytes(key));
  }

  /** Counts the rows whose key begins with the byte `kind`, or all rows. */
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

/** The rows of a store. As in a replica, only appended rows reach `saved` before the end of their command. */
export class MemoryStoreRows implements StoreRows {
  readonly saved = new MemoryRows();
  readonly #pending = new Map<string, { key: Uint8Array; value?: Uint8Array }>();

  get(key: Uint8Array): Uint8Array | undefined {
    const change = this.#pending.get(textOfBytes(key));
    return change === undefined ? this.saved.get(key) : change.value;
  }

  range(from: Uint8Array, below: Uint8Array): Iterable<Row> {
    return this.saved.range(from, below);
  }

  append(key: Uint8Array, header: Uint8Array, value: Uint8Array): void {
    this.saved.set(key, Buffer.concat([header, value]));
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.#pending.set(textOfBytes(key), { key: new Uint8Array(key), value: new Uint8Array(value) });
  }

  delete(key: Uint8Array): void {
    this.#pending.set(textOfBytes(key), { key: new Uint8Array(key) });
  }

  damage(what: string): Error {
    return new Error(`the store ${what}`);
  }

  commit(): void {
    for (const { key, value } of this.#pending.values())
      if (value === undefined) this.saved.delete(key);
      else this.saved.set(key, value);
    this.#pending.clear();
  }

  /** The number of saved rows of this kind, in all generations. */
  count(kind: number): number {
    return [...this.saved.range(new Uint8Array(0))].filter(({ key }) => kindIn(key) === kind).length;
  }

  /** The state that a learner builds from these rows at its start. */
  load(): StoreState {
    const state = new StoreState(this);
    for (const { key, value } of this.saved.range(new Uint8Array(0))) state.loadRow(key, value);
    return state;
  }
}

export type TestCommand = CommandHead & { readonly requests?: readonly Request[] };

/** The result of a request, with the response that its client would get for a change of keys. */
export interface Answered extends Omit<Result, 'revision'> {
  /** The reason of a refusal; empty if the request succeeded. */
  readonly error: string;
  readonly revision: bigint;
  readonly response?:
    | { readonly $case: 'put'; readonly value: PutResponse }
    | { readonly $case: 'deleteRange'; readonly value: DeleteRangeResponse }
    | { readonly $case: 'txn'; readonly value: TxnResponse }
    | undefined;
}

/** A request with the default values of all fields that `value` leaves out. */
export function requestOf($case: Change['$case'], value: unknown = {}, as: Omit<Request, 'request'> = {}): Request {
  const codec = { put: PutRequest, deleteRange: DeleteRangeRequest, txn: TxnRequest }[$case as string];
  const request = codec
    ? { $case, value: (codec.fromPartial as (partial: unknown) => unknown)(value) }
    : WireRequest.fromPartial({ request: { $case, value } } as never).request;
  return { ...as, request: request as Change };
}

export function commandOf({ requests = [], ...head }: TestCommand): Uint8Array {
  return encodeCommand(head, requests.map(encodeRequest));
}

export class TestStore {
  readonly rows = new MemoryStoreRows();
  /** The commands so far, as a log would hold them. */
  readonly log: Uint8Array[] = [];
  state = new StoreState(this.rows);

  get head(): Head {
    return this.state.head;
  }

  /** Bytes of all keys and values, old ones included. */
  get bytes(): number {
    return this.state.live.events.bytes;
  }

  /** Applies an encoded command step by step, so that a test can look at the store in its pauses. */
  *steps(command: Uint8Array): Steps<Outcome> {
    this.log.push(command);
    const outcome = yield* applyCommand(this.state, decodeCommand(command) as Command);
    this.rows.commit();
    return outcome;
  }

  apply(command: TestCommand): Answered[] {
    const { results, reader } = atOnce(this.steps(commandOf(command)));
    return results.map((result, at) => {
      if (result instanceof Refusal) return { error: result.text, revision: 0n };
      const response = responseTo(command.requests![at]!.request, result, reader);
      return { ...result, error: '', revision: BigInt(result.revision), response };
    });
  }

  /** Applies a command, and returns how often it paused. */
  countPauses(command: TestCommand): number {
    return [...this.steps(commandOf(command))].length;
  }

  /** Throws the reason of a refusal. */
  run(request: Change, as: Omit<Request, 'request'> = {}): Answered {
    const [result] = this.apply({ requests: [{ ...as, request }] });
    if (result!.error !== '') throw new Error(result!.error);
    return result!;
  }

  put(key: string, value: string, more: Partial<PutRequest> = {}): Answered {
    return this.run({ $case: 'put', value: PutRequest.fromPartial({ key: utf8(key), value: utf8(value), ...more }) });
  }

  delete(key: string, rangeEnd = ''): Answered {
    const value = DeleteRangeRequest.fromPartial({ key: utf8(key), rangeEnd: utf8(rangeEnd), prevKv: true });
    return this.run({ $case: 'deleteRange', value });
  }

  txn(request: Partial<TxnRequest>): Answered {
    return this.run({ $case: 'txn', value: TxnRequest.fromPartial(request) });
  }

  grant(id: number, ttl: number): Answered {
    return this.run({ $case: 'leaseGrant', value: { ID: BigInt(id), TTL: BigInt(ttl) } });
  }

  compact(revision: number | bigint): Answered {
    return this.run({ $case: 'compaction', value: { revision: BigInt(revision), physical: false } });
  }

  /** Sweeps until nothing is left, with commands that each look at `count` events. */
  sweepAll(count = 1_000): void {
    while (!isSwept(this.head)) this.apply({ sweep: count });
  }

  /** Moves the clock of the leases, as a learner does that has measured this time. */
  advance(elapsedMs: number): void {
    this.apply({ clock: BigInt(this.head.clock), elapsedMs: BigInt(elapsedMs) });
  }

  /** Forgets all that is in memory, and loads it again from the rows. */
  restart(): void {
    this.state = this.rows.load();
  }

  range(key: string, rangeEnd = '', more: Partial<RangeRequest> = {}): RangeResponse {
    return rangeOf(this.state, { key: utf8(key), rangeEnd: utf8(rangeEnd), ...more });
  }

  /** `key=value` of all keys, at a revision. */
  all(revision = 0): string[] {
    return this.range('\0', '\0', { revision: BigInt(revision) }).kvs.map(shown);
  }
}

export function rangeOf(state: StoreState, asked: Partial<RangeRequest>): RangeResponse {
  const [request, answer] = [RangeRequest.fromPartial(asked), new Answer()];
  const fields = atOnce(answer.range(Reader.at(state, request.revision), request));
  return RangeResponse.decode(encodeAnswer(answer, state.head.revision, fields));
}

function responseTo(change: Change, { revision, changes = 0, branch }: Result, reader: Reader): Answered['response'] {
  const before = reader.movedTo({ revision: changes > 0 ? revision : revision + 1, sub: 0 });
  const answer = new Answer();
  const encode = (steps: Steps<Fields>): Uint8Array => encodeAnswer(answer, revision, atOnce(steps));
  switch (change.$case) {
    case 'put':
      return { $case: 'put', value: PutResponse.decode(encode(answer.put(before, change.value))) };
    case 'deleteRange': {
      const bytes = encode(answer.deleteRange(before, change.value, changes));
      return { $case: 'deleteRange', value: DeleteRangeResponse.decode(bytes) };
    }
    case 'txn':
      return { $case: 'txn', value: TxnResponse.decode(encode(answer.txn(before, branch!))) };
    default:
      return undefined;
  }
}

function encodeAnswer(answer: Answer, revision: number, fields: Fields): Uint8Array {
  const header = PutResponse.encode(PutResponse.fromPartial({ header: { revision: BigInt(revision) } })).finish();
  const whole = answer.finish(header, fields);
  const pieces: (Uint8Array | undefined)[] = whole instanceof LongAnswer ? [...Iterator.from(whole.pieces)] : [whole];
  const bytes = new Uint8Array(Buffer.concat(pieces.filter((piece) => piece !== undefined)));
  if (bytes.length !== whole.length) throw new Error(`an answer of ${whole.length} bytes has ${bytes.length}`);
  return bytes;
}

export const shown = ({ key, value }: KeyValue): string => `${text(key)}=${text(value)}`;
