/** One side of a comparison, etcd or Synod: what it answers, with what must differ left out. */
import { Metadata } from '@grpc/grpc-js';
import type { Client, ClientDuplexStream, ServiceError } from '@grpc/grpc-js';
import { LeaseService, WatchService } from '../../shared/wire/gen-store/etcd/rpc.ts';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  WatchRequest,
  WatchResponse,
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from './grpc-client.ts';
import { until } from './until.ts';
import type { AnyMethod, Step } from './etcd-workload.ts';

/** Members and clusters have other ids, and other terms. Time goes on. */
const OWN: ReadonlySet<string> = new Set(['clusterId', 'memberId', 'raftTerm']);

/** Plain data that two sides can be compared by. */
export function comparable(value: unknown): unknown {
  if (typeof value === 'bigint') return `${value}`;
  if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
  if (Array.isArray(value)) return value.map(comparable);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(
    Object.entries(value).flatMap(([key, each]) =>
      OWN.has(key) || each === undefined ? [] : [[key, comparable(each)]],
    ),
  );
}

export class Peer {
  /** Of a user of the store. */
  token: string | undefined;
  readonly #client: Client;
  readonly #watch: ClientDuplexStream<WatchRequest, WatchResponse>;
  readonly #renewals: ClientDuplexStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #renewed: LeaseKeepAliveResponse[] = [];
  readonly #heard: WatchResponse[] = [];
  /** Watches that were created, and that nobody cancelled here. */
  readonly #open = new Set<bigint>();

  constructor(address: string) {
    this.#client = grpcClient(address);
    this.#watch = this.#stream(WatchService.watch);
    this.#watch.on('data', (response: WatchResponse) => this.#heard.push(response));
    this.#renewals = this.#stream(LeaseService.leaseKeepAlive);
    this.#renewals.on('data', (response: LeaseKeepAliveResponse) => this.#renewed.push(response));
  }

  #stream<Req, Res>(method: {
    readonly path: string;
    readonly requestSerialize: (request: Req) => Buffer;
    readonly responseDeserialize: (bytes: Buffer) => Res;
  }): ClientDuplexStream<Req, Res> {
    const { path, requestSerialize, responseDeserialize } = method;
    const stream = this.#client.makeBidiStreamRequest(path, requestSerialize, responseDeserialize);
    // A closed client ends its streams with an error.
    stream.on('error', () => undefined);
    return stream;
  }

  /** The answer, or the status, of one step. */
  async do(step: Step): Promise<unknown> {
    switch (step.kind) {
      case 'call':
        return this.call(step.method, step.request);
      case 'renew': {
        const before = this.#renewed.length;
        this.#renewals.write(step.request);
        await until(() => this.#renewed.length > before);
        return comparable(this.#renewed.at(-1));
      }
      case 'watch': {
        // Ids are given in the order in which watches are created.
        const created = (): WatchResponse[] => this.#heard.filter((response) => response.created);
        const before = created().length;
        this.#watch.write({ requestUnion: { $case: 'createRequest', value: step.request } });
        await until(() => created().length > before);
        const response = created().at(-1);
        if (response !== undefined && !response.canceled) this.#open.add(response.watchId);
        return comparable(response);
      }
      case 'cancel': {
        const { watchId } = step;
        this.#watch.write({ requestUnion: { $case: 'cancelRequest', value: { watchId } } });
        // Nobody answers for a watch that there is not.
        if (!this.#open.delete(watchId)) return undefined;
        const ends = (): number => this.#heard.filter((each) => each.watchId === watchId && each.canceled).length;
        const before = ends();
        await until(() => ends() > before);
        return undefined;
      }
    }
  }

  call(method: AnyMethod, request: object): Promise<unknown> {
    return this.begin(method, request).answer;
  }

  /** The same, with a way to give the call up. */
  begin(method: AnyMethod, request: object): { readonly answer: Promise<unknown>; readonly cancel: () => void } {
    let cancel = (): void => undefined;
    const metadata = new Metadata();
    if (this.token !== undefined) metadata.set('token', this.token);
    const answer = new Promise((resolve) => {
      const call = this.#client.makeUnaryRequest(
        method.path,
        method.requestSerialize as (request: object) => Buffer,
        method.responseDeserialize,
        request,
        metadata,
        (error: ServiceError | null, response?: unknown) => {
          resolve(error === null ? comparable(response) : { code: error.code, text: error.details });
        },
      );
      cancel = () => {
        call.cancel();
      };
    });
    return { answer, cancel };
  }

  /** What each watch has had: its events in order, each with its revision, and how it ended. */
  get watched(): Map<string, unknown[]> {
    const all = new Map<string, unknown[]>();
    for (const { watchId, events, canceled, created, compactRevision, cancelReason } of this.#heard) {
      const watch = all.get(String(watchId)) ?? [];
      all.set(String(watchId), watch);
      if (created) watch.push('created');
      watch.push(...events.map(comparable));
      if (canceled) watch.push({ canceled, compactRevision: String(compactRevision), cancelReason });
    }
    return all;
  }

  /** Whether any answer held a part of a revision, which the next one went on with. */
  get hasSplit(): boolean {
    const last = new Map<bigint, bigint | undefined>();
    return this.#heard.some(({ watchId, events }) => {
      const isSplit = events.length > 0 && events[0]?.kv?.modRevision === last.get(watchId);
      if (events.length > 0) last.set(watchId, events.at(-1)?.kv?.modRevision);
      return isSplit;
    });
  }

  close(): void {
    this.#watch.cancel();
    this.#renewals.cancel();
    this.#client.close();
  }
}
