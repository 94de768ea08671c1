/**
 * A fixture for tests of backups: an in-memory learner replica, and backup followers that the test runs one round at a
 * time.
 */
import { createHash } from 'node:crypto';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Request } from '#shared/kv/command.ts';
import { Learner as PaxosLearner } from '#shared/paxos/learner.ts';
import { FollowedLogs } from '../../services/learner/followed-logs.ts';
import type { FollowedLog } from '../../services/learner/followed-log.ts';
import { Follower } from '../../services/backup/follower.ts';
import type { FollowerSettings } from '../../services/backup/follower.ts';
import type { Learner } from '../../services/backup/learner.ts';
import { COPY_LIMITS } from '../../services/learner/copy/receive.ts';
import { CopySource } from '../../services/learner/copy/source.ts';
import { MemoryDisk, openMemoryReplica } from '../../services/local/embedded/memory-replica.ts';
import type { Target } from '#shared/backup/target.ts';
import { Batch } from '#shared/base/batch.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { storeLog } from '#shared/kv/log.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { machineLog, MACHINES, machinesByLog, STORES_LOG } from '#shared/machine/machines.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { StoresList } from '#shared/machine/stores.ts';
import { DEFAULT_GROUP, owns } from '#shared/membership/groups.ts';
import type { Placement } from '#shared/membership/groups.ts';
import { CLASSIC } from '#shared/paxos/ballot.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { ManualClock } from './manual-clock.ts';
import { silentLog } from './silent-log.ts';
import { commandOf } from './store.ts';
import type { TestCommand } from './store.ts';

export const STORE = storeLog(1);
export const BEGIN = Date.parse('2027-01-05T09:00:00Z');

const BALLOT = { round: 1, proposer: 1, incarnation: '0123456789abcdef', kind: CLASSIC } as const;
const CLIENT = 'c'.repeat(32);

/** Creates the per-log state of a replica, for tests that do not run a whole learner. */
export function followedLogs(
  replica: Replica,
  onStopChanged: (log: FollowedLog) => void = () => undefined,
): FollowedLogs {
  return new FollowedLogs(replica, new PaxosLearner(majority(3), 0), silentLog, onStopChanged);
}

/** A fake learner. All of them share one replica, but each serves only the logs placed in its group. */
export interface FollowedLearner {
  readonly group: string;
  isDown?: boolean;
  /** Outdated placements that this learner uses, as if it had not yet received the current ones. */
  oldPlacements?: readonly Placement[] | undefined;
}

export class Followed {
  readonly store: Replica;
  /** The wall clock of the followers. */
  now = BEGIN;
  cluster = 'followed';
  learners: FollowedLearner[] = [{ group: DEFAULT_GROUP }];
  placements: readonly Placement[] = [];
  /** Called before a learner starts to send a copy of a log. */
  onCopy: (log: string, isWhole: boolean) => void = () => undefined;
  readonly #clock = new ManualClock();
  readonly #source: CopySource;

  private constructor(store: Replica) {
    const scheduler = new Scheduler({ now: () => 0, nextTick: setImmediate });
    const giver = {
      ...{ replica: store, followed: followedLogs(store), scheduler, copyLimits: COPY_LIMITS },
      newHash: () => createHash('sha256'),
      missing: { isLost: () => false },
    };
    this.store = store;
    this.#source = new CopySource(giver, this.#clock);
  }

  static async open(): Promise<Followed> {
    const identity = { cluster: 'followed', learner: '1', disk: 'ab' };
    const machineOf = machinesByLog(MACHINES);
    return new Followed(await openMemoryReplica(new MemoryDisk(), { identity, machineOf }));
  }

  get revision(): number {
    return this.store.storeRevision(STORE);
  }

  /** Appends the payloads to the log, as if they had been chosen in one batch. */
  append(log: string, ...payloads: readonly (string | Uint8Array)[]): void {
    const first = this.store.progress(log)?.next ?? 0;
    const entries = first === 0 ? [encodeEntry({ kind: 'open-session', client: CLIENT })] : [];
    for (const value of payloads) {
      const sequence = first + entries.length;
      const payload = Buffer.from(value);
      entries.push(
        encodeEntry({ kind: 'command', client: CLIENT, session: 0, sequence, acknowledged: sequence - 1, payload }),
      );
    }
    for (const _pause of this.store.apply({ log, first, ballot: BALLOT, batch: Batch.of(entries) }));
  }

  execute(machine: string, command: object): void {
    this.append(machineLog(machine), encodeJson(command));
    for (const log of [...this.store.names()]) if (this.store.isEnded(log)) this.store.end(log);
  }

  command(command: TestCommand, log = STORE): void {
    this.append(log, commandOf(command));
  }

  /** Applies one command with a put for each key. */
  put(...keys: readonly string[]): void {
    this.command({ requests: keys.map((key) => putOf(key)) });
  }

  follower(target: Target, settings: Partial<FollowerSettings> = {}): Follower {
    const findLearners = () => Promise.resolve(this.learners.map((each) => (): Learner => this.#learner(each)));
    return new Follower(
      { target, findLearners, log: silentLog, clock: this.#clock, unixMs: () => this.now },
      { intervalMs: 1_000, snapshotMs: Infinity, keepMs: Infinity, ...settings },
    );
  }

  /** Runs `count` rounds, one simulated second apart. Each round waits for any snapshot that it starts. */
  async rounds(follower: Follower, count = 1): Promise<void> {
    for (let round = 0; round < count; round++) {
      this.now += 1_000;
      await follower.round();
      await follower.settled();
    }
  }

  #learner(learner: FollowedLearner): Learner {
    const { store } = this;
    const { group } = learner;
    const placements = (): readonly Placement[] => learner.oldPlacements ?? this.placements;
    const isOwned = (log: string): boolean => owns({ placements: placements() }, group, log);
    const requireAnswer = (log = ''): void => {
      if (learner.isDown === true) throw new SynodError('UNAVAILABLE', 'the learner is down');
      if (!isOwned(log)) throw new SynodError('UNAVAILABLE', `log "${log}" is in another group`);
    };
    return {
      address: 'memory',
      cluster: () => Promise.resolve(this.cluster),
      list: async () => {
        requireAnswer();
        const logs = [...store.logs()].map(({ log, first, next }) => ({ log, first, applied: next }));
        return { logs: logs.filter(({ log }) => isOwned(log)), doubt: undefined, group, placements: placements() };
      },
      stores: async () => decodeJson(store.ask(STORES_LOG, encodeJson({}))) as StoresList,
      isEnded: async (_cluster, log) => {
        requireAnswer(log);
        return store.isEnded(log);
      },
      copy: (_cluster, question) => {
        requireAnswer(question.log);
        this.onCopy(question.log, question.whole);
        const parts = this.#source.parts(question);
        return { from: 'memory', parts: { next: async () => parts.next() }, close: () => void parts.return() };
      },
      close: () => undefined,
    };
  }
}

export function putOf(key: string, lease = 0n): Request {
  const value = PutRequest.fromPartial({ key: Buffer.from(key), value: Buffer.from(`of ${key}`), lease });
  return { request: { $case: 'put', value } };
}
