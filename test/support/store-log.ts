/**
 * A log of a store that several learners apply, in memory. Whatever is proposed is chosen: there is no consensus, but there are delays. Each
 * learner has the store and the waiting readers of a real one.
 */
import { STORE_VERSION } from '../../shared/kv/machine.ts';
import { Batch } from '../../shared/base/batch.ts';
import { encodeEntry } from '../../shared/machine/entry.ts';
import type { Result } from '../../services/learner/replicated-log.ts';
import { StoppedLogs } from '../../services/learner/stopped.ts';
import { Waiting } from '../../services/learner/waiting.ts';
import { StoreNode } from '../../services/learner/etcd/node.ts';
import { nodeCryptography } from '../../services/learner/etcd/grpc/cryptography.ts';
import { SNAPSHOTS_MAX } from '../../services/learner/etcd/reads.ts';
import { Secrets } from '../../services/learner/etcd/secrets.ts';
import { Semaphore } from '../../services/learner/etcd/semaphore.ts';
import { ServedStore } from '../../services/learner/etcd/served-store.ts';
import type { Identity, ServedPorts, StoreSettings } from '../../services/learner/etcd/served-store.ts';
import { Budget } from '../../shared/base/budget.ts';
import { Scheduler } from '../../shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { CLASSIC } from '../../shared/paxos/ballot.ts';
import type { Clock } from '../../shared/base/clock.ts';
import type { Replica } from '../../shared/replica/replica.ts';
import { storeLog, withStores } from '../../shared/kv/log.ts';
import { MemoryDisk, openMemoryReplica } from '../../services/local/embedded/memory-replica.ts';
import { silentLog } from './silent-log.ts';
import { onResult } from './replica.ts';

const LOG = storeLog(1);
const BALLOT = { round: 1, proposer: 1, incarnation: '0123456789abcdef', kind: CLASSIC } as const;

/** A store as its clients see it, with the default settings of a learner. */
export function servedStore(
  node: StoreNode,
  settings: Partial<StoreSettings> = {},
  identity: Identity = { member: 1n, cluster: 1n },
  ports: Partial<ServedPorts> = {},
): ServedStore {
  return new ServedStore(
    node,
    identity,
    { quotaBytes: 2 ** 31, ttlMin: 2, progressMs: 600_000, ...settings },
    {
      secrets: new Secrets(nodeCryptography),
      watchMemory: new Budget('watches', 2 ** 28, silentLog, node.ports.clock),
      unixMs: Date.now,
      deafness: () => undefined,
      isBehindOthers: () => false,
      ...ports,
    },
  );
}

export class StoreLog {
  /** Bytes of `Memory.answers` at the learners that join. */
  answersMax = 2 ** 28;
  /** See `StoreNodePorts`. */
  markAbove: number | undefined;
  readonly clock: Clock;
  /** Until a proposal is chosen, and until each learner applies it. Milliseconds; 0: at once. */
  readonly delayMs: () => number;
  readonly entries: Uint8Array[] = [];
  readonly learners: StoreLearner[] = [];
  /** The ids of learners that answer, and do no work for the store. */
  idle: readonly number[] = [];

  constructor(clock: Clock, delayMs = (): number => 0) {
    this.clock = clock;
    this.delayMs = delayMs;
  }

  /** A learner that starts with an empty disk. */
  async join(id: number): Promise<StoreLearner> {
    const identity = { cluster: 'test', learner: String(id), disk: 'ab' };
    const store = await openMemoryReplica(new MemoryDisk(), { identity, machineOf: withStores(() => undefined) });
    const client = this.learners.length.toString(16).padStart(32, '0');
    const session = this.entries.length;
    this.entries.push(encodeEntry({ kind: 'open-session', client }));
    const learner = new StoreLearner(this, id, store, { client, session });
    this.learners.push(learner);
    for (const each of this.learners) each.apply();
    return learner;
  }

  append(entry: Uint8Array): number {
    const slot = this.entries.push(entry) - 1;
    for (const learner of this.learners)
      this.later(() => {
        learner.apply(slot + 1);
      });
    return slot;
  }

  later(callback: () => void): void {
    const ms = this.delayMs();
    if (ms === 0) callback();
    else this.clock.after(ms, callback);
  }
}

export class StoreLearner {
  readonly id: number;
  readonly store: Replica;
  /** Those who wait for their commands, by sequence number. */
  readonly #callers = new Map<number, (result: Result) => void>();
  readonly waiting: Waiting;
  readonly stopped: StoppedLogs;
  readonly node: StoreNode;
  readonly #log: StoreLog;
  readonly #session: { readonly client: string; readonly session: number };
  #sequence = 0;

  constructor(log: StoreLog, id: number, store: Replica, session: { client: string; session: number }) {
    this.id = id;
    this.store = store;
    this.#log = log;
    this.#session = session;
    this.waiting = new Waiting(log.clock);
    this.stopped = new StoppedLogs(silentLog, this.waiting);
    this.node = new StoreNode(LOG, id, {
      version: () => STORE_VERSION,
      markAbove: log.markAbove,
      clock: log.clock,
      soon: (callback) => {
        setImmediate(callback);
      },
      timing: DEFAULT_TIMING,
      scheduler: new Scheduler({ now: () => performance.now(), nextTick: setImmediate }),
      answers: new Budget('answers', log.answersMax, silentLog, log.clock),
      snapshots: new Semaphore(SNAPSHOTS_MAX),
      replicated: {
        execute: (command) => this.#propose(command),
        barrier: async () => void (await this.barrier.linearizable()),
      },
      others: () => [...log.idle, ...log.learners.map((each) => each.id)].filter((other) => other !== id),
      learner: this,
    });
    onResult(store, (_log, slot, { client, sequence }, result) => {
      if (client === session.client) this.#callers.get(sequence)?.({ slot, result });
      this.node.applied(slot);
    });
  }

  /** All slots below are applied here. */
  get end(): number {
    return this.store.progress(LOG)?.next ?? 0;
  }

  readonly barrier = {
    linearizable: async (): Promise<number> => {
      const end = this.#log.entries.length;
      await this.barrier.applied(LOG, end);
      return end;
    },
    applied: async (_log: string, next: number): Promise<void> => {
      if (this.end < next) await this.waiting.until(LOG, next, Infinity, true);
    },
  };

  /** Applies the entries below `next`. */
  apply(next = this.#log.entries.length): void {
    while (this.end < next) {
      const entry = this.#log.entries[this.end];
      if (entry === undefined) break;
      const run = this.store.apply({ log: LOG, first: this.end, ballot: BALLOT, batch: Batch.of([entry]) });
      while (run.next().done !== true);
    }
    this.waiting.applied(LOG, this.end);
  }

  #propose(payload: Uint8Array): Promise<Result> {
    const sequence = ++this.#sequence;
    const entry = encodeEntry({
      ...{ kind: 'command', ...this.#session, sequence, payload },
      // Several are on their way at a time.
      acknowledged: Math.max(0, sequence - 100),
    });
    return new Promise((resolve) => {
      this.#callers.set(sequence, resolve);
      this.#log.later(() => this.#log.append(entry));
    });
  }
}
