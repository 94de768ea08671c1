/**
 * A client for one side of the differential test, etcd or Synod. It normalizes responses so that the sides can be
 * compared.
 */
import { Metadata } from '@grpc/grpc-js';
import type { Client, ClientDuplexStream, ServiceError } from '@grpc/grpc-js';
import { LeaseService, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  WatchRequest,
  WatchResponse,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import { grpcClient } from './grpc-client.ts';
import { until } from './until.ts';
import type { AnyMethod, Step } from './etcd-workload.ts';

/** Response fields that legitimately differ between two clusters, and are left out of the comparison. */
const OWN: ReadonlySet<string> = new Set(['clusterId', 'memberId', 'raftTerm']);

/** Converts a response to plain data for comparison. */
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
  /** The authentication token to send with calls, if any. */
  token: string | undefined;
  readonly #client: Client;
  readonly #watch: ClientDuplexStream<WatchRequest, WatchResponse>;
  readonly #renewals: ClientDuplexStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly #renewed: LeaseKeepAliveResponse[] = [];
  readonly #watchResponses: WatchResponse[] = [];
  /** The ids of watches that were created and that this client has not cancelled. */
  readonly #open = new Set<bigint>();

  constructor(address: string) {
    this.#client = grpcClient(address);
    this.#watch = this.#stream(WatchService.watch);
    this.#watch.on('data', (response: WatchResponse) => this.#watchResponses.push(response));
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
    // Ignore the error with which a stream ends when the client is closed.
    stream.on('error', () => undefined);
    return stream;
  }

  /** Performs one step, and returns its response or its error status. */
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
        // Wait for the watch to be created, because the server assigns ids in order of creation.
        const created = (): WatchResponse[] => this.#watchResponses.filter((response) => response.created);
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
        // The server does not respond to cancelling an unknown watch, so do not wait for it.
        if (!this.#open.delete(watchId)) return undefined;
        const ends = (): number =>
          this.#watchResponses.filter((each) => each.watchId === watchId && each.canceled).length;
        const before = ends();
        await until(() => ends() > before);
        return undefined;
      }
    }
  }

  call(method: AnyMethod, request: object): Promise<unknown> {
    return this.begin(method, request).answer;
  }

  /** Like `call`, but also returns a function that cancels the call. */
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

  /** The history of each watch, by id: its creation, its events in order, and its cancellation. */
  get watched(): Map<string, unknown[]> {
    const all = new Map<string, unknown[]>();
    for (const { watchId, events, canceled, created, compactRevision, cancelReason } of this.#watchResponses) {
      const watch = all.get(String(watchId)) ?? [];
      all.set(String(watchId), watch);
      if (created) watch.push('created');
      watch.push(...events.map(comparable));
      if (canceled) watch.push({ canceled, compactRevision: String(compactRevision), cancelReason });
    }
    return all;
  }

  /** Whether the events of one revision were ever split across two watch responses. */
  get hasSplit(): boolean {
    const last = new Map<bigint, bigint | undefined>();
    return this.#watchResponses.some(({ watchId, events }) => {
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
