/**
 * An in-memory log of a store that several learners apply. There is no consensus: every proposal is chosen, after an
 * optional delay. Each learner uses the real store and the real queue of waiting reads.
 */
import type { Outcome } from '#shared/kv/apply.ts';
import type { CommandResult } from '#shared/replica/types.ts';
import type { FollowedLogs } from '../../services/learner/followed-logs.ts';
import { Batch } from '#shared/base/batch.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Result } from '../../services/learner/replicated-log.ts';
import { Waiting } from '../../services/learner/waiting.ts';
import { StoreNode } from '../../services/learner/etcd/node.ts';
import { nodeCryptography } from '../../services/learner/etcd/grpc/cryptography.ts';
import { Secrets } from '../../services/learner/etcd/secrets.ts';
import { ServedStore } from '../../services/learner/etcd/served-store.ts';
import type { Identity, ServedPorts, StoreSettings } from '../../services/learner/etcd/served-store.ts';
import { Budget } from '#shared/base/budget.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { storeLog } from '#shared/kv/log.ts';
import { MemoryDisk, openMemoryReplica } from '../../services/local/embedded/memory-replica.ts';
import { followedLogs } from './followed.ts';
import { silentLog } from './silent-log.ts';

const LOG = storeLog(1);
const BALLOT = { round: 1, proposer: 1, incarnation: '0123456789abcdef', kind: CLASSIC } as const;

/** Creates the client-facing layer of a store, with a learner's default settings. */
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
      whyNoQuorum: () => undefined,
      isBehindOthers: () => false,
      ...ports,
    },
  );
}

export class StoreLog {
  /** The size in bytes of the `Memory.answers` budget, for learners that join from here on. */
  answersMax = 2 ** 28;
  /** The wall clock that all learners share. */
  unixMs = (): number => Date.now();
  readonly clock: Clock;
  /** Returns the delay before a proposal is chosen, and again before each learner applies it. 0 means at once. */
  readonly delayMs: () => number;
  readonly entries: Uint8Array[] = [];
  readonly learners: StoreLearner[] = [];
  /** The ids of learners that are reachable but do no background work for the store. */
  idle: readonly number[] = [];

  constructor(clock: Clock, delayMs = (): number => 0) {
    this.clock = clock;
    this.delayMs = delayMs;
  }

  /** Adds a learner with an empty disk. */
  async join(id: number): Promise<StoreLearner> {
    const identity = { cluster: 'test', learner: String(id), disk: 'ab' };
    const replica = await openMemoryReplica(new MemoryDisk(), { identity });
    const client = this.learners.length.toString(16).padStart(32, '0');
    const session = this.entries.length;
    this.entries.push(encodeEntry({ kind: 'open-session', client }));
    const learner = new StoreLearner(this, id, replica, { client, session });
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
  readonly replica: Replica;
  /** The callbacks of pending commands, by sequence number. */
  readonly #callers = new Map<number, (result: Result) => void>();
  readonly waiting: Waiting;
  readonly followed: FollowedLogs;
  readonly node: StoreNode;
  readonly #log: StoreLog;
  readonly #session: { readonly client: string; readonly session: number };
  #sequence = 0;

  constructor(log: StoreLog, id: number, replica: Replica, session: { client: string; session: number }) {
    this.id = id;
    this.replica = replica;
    this.#log = log;
    this.#session = session;
    this.waiting = new Waiting(log.clock);
    this.followed = followedLogs(replica, ({ name }) => this.waiting.stopped(name));
    this.node = new StoreNode(LOG, id, {
      unixMs: () => log.unixMs(),
      clock: log.clock,
      soon: (callback) => {
        setImmediate(callback);
      },
      timing: DEFAULT_TIMING,
      scheduler: new Scheduler({ now: () => performance.now(), nextTick: setImmediate }),
      answers: new Budget('answers', log.answersMax, silentLog, log.clock),
      replicated: {
        execute: (command, _deadline, onApplied) => this.#propose(command, onApplied),
        barrier: async () => void (await this.barrier.linearizable()),
      },
      others: () => [...log.idle, ...log.learners.map((each) => each.id)].filter((other) => other !== id),
      learner: this,
    });
    replica.listen((event) => {
      if (event.kind === 'stopped') this.followed.transition(LOG, { kind: 'fault', stopped: event.stopped });
      if (event.kind !== 'result') return;
      const { slot, command, result } = event;
      if (command.client === session.client) this.#callers.get(command.sequence)?.({ slot, result });
      this.node.applied(slot, result as Outcome);
    });
  }

  /** The first slot that this learner has not applied. */
  get end(): number {
    return this.replica.progress(LOG)?.next ?? 0;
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
      const run = this.replica.apply({ log: LOG, first: this.end, ballot: BALLOT, batch: Batch.of([entry]) });
      while (run.next().done !== true);
    }
    this.waiting.applied(LOG, this.end);
  }

  #propose(payload: Uint8Array, onApplied?: (result: CommandResult) => void): Promise<Result> {
    const sequence = ++this.#sequence;
    const entry = encodeEntry({
      ...{ kind: 'command', ...this.#session, sequence, payload },
      // Acknowledge with a lag, because several commands can be in flight at once.
      acknowledged: Math.max(0, sequence - 100),
    });
    return new Promise((resolve) => {
      this.#callers.set(sequence, (answer) => {
        this.#callers.delete(sequence);
        onApplied?.(answer.result);
        resolve(answer);
      });
      this.#log.later(() => this.#log.append(entry));
    });
  }
}
