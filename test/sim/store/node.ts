/** The shipped store at a simulated learner. Clients reach it through the handlers of KV, Lease and Watch, on calls in memory. */
import { Compactor } from '../../../services/learner/etcd/compactor.ts';
import { nodeCryptography } from '../../../services/learner/etcd/grpc/cryptography.ts';
import { kvService } from '../../../services/learner/etcd/kv.ts';
import { leaseService } from '../../../services/learner/etcd/lease.ts';
import { CALL_MS, StoreNode } from '../../../services/learner/etcd/node.ts';
import type { StoreNodePorts } from '../../../services/learner/etcd/node.ts';
import { Secrets } from '../../../services/learner/etcd/secrets.ts';
import { ServedStore } from '../../../services/learner/etcd/served-store.ts';
import { watchService } from '../../../services/learner/etcd/watch.ts';
import type { LearnerNode } from '../../../services/learner/node.ts';
import { memoryOf } from '#shared/base/budget.ts';
import type { Clock } from '#shared/base/clock.ts';
import { SynodError } from '#shared/base/errors.ts';
import { everyMs } from '#shared/base/every.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import { Refusal } from '#shared/kv/errors.ts';
import { storeLog } from '#shared/kv/log.ts';
import { Pieces } from '#shared/wire/calls.ts';
import type { BidiHandler, Call } from '#shared/wire/calls.ts';
import { KVService, WatchCreateRequest, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import type {
  LeaseKeepAliveRequest,
  LeaseKeepAliveResponse,
  RangeRequest,
  ResponseHeader,
  TxnRequest,
  TxnResponse,
  WatchRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request, Response } from '../../linear/store/messages.ts';
import { eventOf } from '../../linear/store/watched.ts';
import type { WatchReply } from '../../linear/store/watched.ts';
import { text } from '../../linear/store/model.ts';
import { MemoryCall, MemoryStream } from '../../support/calls.ts';
import { silentLog } from '../../support/silent-log.ts';
import type { Read, WriteResponse } from './oracle.ts';
import type { StoreSetup } from './plan.ts';
import { onEvent } from '../../support/replica.ts';

export const STORE = storeLog(1);

const READ_MS = 1_500;
const PROGRESS_MS = 300;

export interface Watching {
  readonly key: string;
  readonly end: string;
  /** The start revision; 0 starts with the next change. */
  readonly from: number;
  /** Milliseconds between the client's reads from the stream; 0 reads at once. */
  readonly slowMs: number;
}

export interface SimStorePorts {
  readonly id: number;
  readonly learner: LearnerNode;
  readonly clock: Clock;
  readonly setup: StoreSetup;
  readonly others: StoreNodePorts['others'];
  /** Makes pending promise callbacks run before virtual time advances. */
  readonly stir: () => void;
  /** Fails the run with this error. */
  readonly fail: (error: unknown) => void;
}

export class SimStore {
  /** Stops serving the store. Call when the store leaves the learner's group. */
  readonly stop: () => void;
  readonly #ports: SimStorePorts;
  readonly #handlers: Readonly<Record<string, unknown>>;
  /** The functions that close the open watches. */
  readonly #watches = new Set<() => void>();
  readonly #numbers = new WeakMap<object, number>();
  /** How much of the log each read has seen. */
  readonly #seen = new WeakMap<Call, Omit<Read, 'response'>>();

  constructor(ports: SimStorePorts) {
    const { id, learner, clock, setup, others } = ports;
    const soon = (callback: () => void): void =>
      void clock.after(0, () => {
        ports.stir();
        callback();
      });
    const memory = memoryOf(2 ** 26, silentLog, clock);
    // Work takes no virtual time, so the scheduler gets a clock that advances at every reading. That ends a slice after
    // a few steps.
    let looks = 0;
    let isStopped = false;
    const node = new StoreNode(STORE, id, {
      learner,
      replicated: learner.logs.of(STORE),
      clock,
      timing: DEFAULT_TIMING,
      scheduler: new Scheduler({ now: () => (looks += 4), nextTick: soon }),
      answers: memory.answers,
      soon,
      others,
      unixMs: () => clock.now(),
    });
    const store = new ServedStore(
      node,
      { member: BigInt(id), cluster: 1n },
      { quotaBytes: Infinity, ttlMin: 1, progressMs: PROGRESS_MS },
      {
        secrets: new Secrets(nodeCryptography),
        watchMemory: memory.state,
        whyNoQuorum: () => undefined,
        isBehindOthers: () => false,
      },
    );
    const [submit, accessOf] = [node.submit.bind(node), store.accessOf.bind(store)];
    // The simulated store has no users, so `authRevision` is unused and can carry the call's number to the oracle.
    node.submit = (request, call, answer) =>
      submit({ ...request, authRevision: BigInt(this.#numbers.get(call ?? {}) ?? 0) }, call, answer);
    store.accessOf = (call) => {
      const { revision, compacted } = node.state.head;
      this.#seen.set(call, { next: learner.replica.progress(STORE)?.next ?? 0, readable: { revision, compacted } });
      return accessOf(call);
    };
    this.#ports = ports;
    this.#handlers = { ...kvService(store).handlers, ...leaseService(store).handlers, ...watchService(store).handlers };
    onEvent(learner.replica, 'result', ({ log, slot, result }) => {
      if (log === STORE && !isStopped) node.applied(slot, result as Outcome);
    });
    node.start();
    const stopCompacting = new Compactor(node, clock, { ms: setup.keepMs, revisions: setup.keepRevisions }, []).start();
    this.stop = () => {
      isStopped = true;
      // A learner closes the port of a store that has left its group, and with it all streams.
      for (const close of this.#watches) close();
      stopCompacting();
      node.stop();
    };
  }

  /**
   * Sends a write request to its handler, and rejects with the handler's error. `number` identifies the call to the
   * oracle.
   */
  async change(number: number, { $case, value }: Request): Promise<WriteResponse> {
    if ($case === 'leaseKeepAlive') return { response: { $case, value: await this.#renew(number, value) } };
    const call = new MemoryCall();
    this.#numbers.set(call, number);
    const answer = await this.#ask<{ header: ResponseHeader }>($case === 'compaction' ? 'compact' : $case, value, call);
    const hasResponse = $case !== 'compaction' && $case !== 'leaseRevoke';
    const response = hasResponse ? ({ $case, value: answer } as Response) : undefined;
    return { revision: answer.header.revision, response };
  }

  /** A command of version 9 has no result, so its proposal always ends in an error. */
  async proposeOld(command: Uint8Array): Promise<void> {
    try {
      await this.#ports.learner.logs.of(STORE).execute(command, { timeoutMs: CALL_MS });
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
    }
  }

  read(request: RangeRequest): Promise<Read> {
    return this.#read('range', request);
  }

  readTxn(request: TxnRequest): Promise<Read<TxnResponse>> {
    return this.#read('txn', request);
  }

  /** Opens a watch and passes each response to the callback. Returns a function that closes the watch. */
  watch({ key, end, from, slowMs }: Watching, tell: (heard: WatchReply) => void): () => void {
    const { clock, fail } = this.#ports;
    const stream = new MemoryStream<WatchResponse | Buffer, WatchRequest>({
      isReading: slowMs === 0,
      onReceived: (answer) => tell(parseWatchReply(Buffer.isBuffer(answer) ? WatchResponse.decode(answer) : answer)),
    });
    const create = { key: Buffer.from(key), rangeEnd: Buffer.from(end), startRevision: BigInt(from) };
    const value = WatchCreateRequest.fromPartial({ ...create, progressNotify: true });
    stream.open(this.#handlers['watch'] as never).write({ requestUnion: { $case: 'createRequest', value } });
    const timers = [
      everyMs(clock, 3 * PROGRESS_MS, () => stream.write({ requestUnion: { $case: 'progressRequest', value: {} } })),
      ...(slowMs === 0 ? [] : [everyMs(clock, slowMs, () => stream.read())]),
    ];
    stream.onCancelled(() => {
      for (const stop of timers) stop();
      // A SynodError is a normal end: the client notices the silence and reconnects. Any other error is a bug.
      if (stream.ending === 'failed' && !(stream.error instanceof SynodError)) fail(stream.error);
    });
    const close = (): void => {
      this.#watches.delete(close);
      stream.cancel();
    };
    this.#watches.add(close);
    return close;
  }

  async #ask<T>(method: string, request: unknown, call: Call): Promise<T> {
    const answer = await (this.#handlers[method] as (request: unknown, call: Call) => Promise<T>)(request, call);
    const bytes = answer instanceof Pieces ? Buffer.concat(await Array.fromAsync(answer.pieces)) : answer;
    return Buffer.isBuffer(bytes) ? (KVService[method as 'range'].responseDeserialize(bytes) as T) : answer;
  }

  /** Performs a read. A Refusal is returned as the response instead of thrown, so that the oracle can check it. */
  async #read<T>(method: string, request: unknown): Promise<Read<T>> {
    const call = new MemoryCall({ timeoutMs: READ_MS });
    const response = await this.#ask<T>(method, request, call).catch((error: unknown) => {
      if (error instanceof Refusal) return error;
      throw error;
    });
    return { next: 0, readable: { revision: 1, compacted: -1 }, ...this.#seen.get(call), response };
  }

  #renew(number: number, request: LeaseKeepAliveRequest): Promise<LeaseKeepAliveResponse> {
    return new Promise((resolve, reject) => {
      const stream = new MemoryStream<LeaseKeepAliveResponse, LeaseKeepAliveRequest>({ onReceived: resolve });
      this.#numbers.set(stream, number);
      stream.onCancelled(() =>
        reject(stream.error instanceof Error ? stream.error : new Error('the stream has ended')),
      );
      stream.open(this.#handlers['leaseKeepAlive'] as BidiHandler<LeaseKeepAliveRequest, LeaseKeepAliveResponse>);
      stream.write(request);
      stream.close();
    });
  }
}

function parseWatchReply({ header, created, compactRevision, events }: WatchResponse): WatchReply {
  const revision = Number(header?.revision);
  if (created) return { kind: 'created', revision };
  if (compactRevision > 0n) return { kind: 'compacted', revision: Number(compactRevision) };
  if (events.length === 0) return { kind: 'progress', revision };
  const changes = events.map(({ kv }) => ({
    revision: Number(kv!.modRevision),
    key: text(kv!.key),
    kv: kv!.version === 0n ? undefined : kv,
  }));
  return { kind: 'events', events: changes.map(eventOf), revision };
}
