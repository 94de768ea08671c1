/**
 * Runs real learners with fake acceptors in the test's process, over real gRPC on free ports, in a temporary directory.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Clock } from '#shared/base/clock.ts';
import { SERVER_LIMITS } from '#shared/rpc/server/limits.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { errorOf } from '#shared/wire/status.ts';
import type { LearnerConfig } from '../../services/learner/config.ts';
import { startLearner } from '../../services/learner/grpc/start.ts';
import type { RunningLearner } from '../../services/learner/grpc/start.ts';
import { FakeAcceptor } from './fake-acceptor.ts';
import { freePorts } from './ports.ts';
import { silentLog } from './silent-log.ts';
import { NO_TLS } from './no-tls.ts';
import { SECRET } from './secret.ts';

/** A long timeout, because a busy machine may stall the test's process, in which all members run. */
const BUSY_MS = 300_000;

export const CLIENT = 'c1'.repeat(16);

export const open = (client = CLIENT): Uint8Array => encodeEntry({ kind: 'open-session', client });
export const command = (session: number, sequence: number, text: string, acknowledged = 0): Uint8Array =>
  encodeEntry({ kind: 'command', client: CLIENT, session, sequence, acknowledged, payload: Buffer.from(text) });
export const noOp = (): Uint8Array => encodeEntry({ kind: 'no-op' });

/** The default limits on connections and calls. */
const CALLERS = {
  'connections.max': SERVER_LIMITS.connectionsMax,
  'connection.calls.max': SERVER_LIMITS.callsPerConnectionMax,
};

export class LearnerCluster {
  readonly acceptors: FakeAcceptor[] = [];
  readonly folder = mkdtempSync(join(tmpdir(), 'synod-learner-'));
  readonly refusals: string[] = [];
  readonly fatals: string[] = [];
  /** The clock for learners started from here on. Default: the real clock. */
  clock: Clock | undefined;
  #ports: number[] = [];
  readonly #learners = new Map<number, RunningLearner>();
  readonly #connections: Connection[] = [];

  /** Starts three acceptors, and reserves ports for `learners` learners without starting them. */
  static async start(learners = 1): Promise<LearnerCluster> {
    const cluster = new LearnerCluster();
    const ports = await freePorts(3 + 1 + learners);
    for (const [i, port] of ports.splice(0, 3).entries()) {
      const acceptor = new FakeAcceptor(i + 1);
      await acceptor.listen(`127.0.0.1:${port}`);
      cluster.acceptors.push(acceptor);
    }
    cluster.#ports = ports;
    return cluster;
  }

  async startLearner(id = 1, changes: Partial<LearnerConfig> = {}, store?: Replica): Promise<RunningLearner> {
    const config = this.#config(id, changes);
    const learner = await startLearner(config, {
      log: silentLog,
      onFatal: (reason) => this.fatals.push(reason),
      onRefused: (reason) => this.refusals.push(reason),
      ...(this.clock === undefined ? {} : { clock: this.clock }),
      ...(store === undefined ? {} : { replica: store }),
    });
    this.#learners.set(id, learner);
    return learner;
  }

  async stopLearner(id: number): Promise<void> {
    await this.#learners.get(id)?.stop(600);
    this.#learners.delete(id);
  }

  /** A client's connection to a learner. */
  client(learner: RunningLearner): Connection {
    const connection = connect(learner.address, {
      fromStatus: (status) => errorOf(status).error,
      silenceMsMax: BUSY_MS,
    });
    this.#connections.push(connection);
    return connection;
  }

  /** Makes `voters` (by default all acceptors) vote for the entries. */
  vote(log: string, first: number, entries: readonly Uint8Array[], voters = this.acceptors): void {
    for (const acceptor of voters) acceptor.vote(log, first, entries);
  }

  async end(): Promise<void> {
    for (const connection of this.#connections) connection.close();
    for (const id of [...this.#learners.keys()]) await this.stopLearner(id);
    for (const acceptor of this.acceptors) await acceptor.close();
    rmSync(this.folder, { recursive: true, force: true });
  }

  #config(id: number, changes: Partial<LearnerConfig>): LearnerConfig {
    const learners = this.#ports.slice(1).map((port, i) => [i + 1, `127.0.0.1:${port}`] as const);
    return {
      cluster: 'test',
      id,
      zone: undefined,
      group: undefined,
      listen: { host: '127.0.0.1', port: this.#ports[id] ?? 0 },
      http: { host: '127.0.0.1', port: 0 },
      quorum: 'majority',
      memory: undefined,
      'log.level': 'silent',
      ...CALLERS,
      'call.deadline': 5_000,
      'stop.grace': 1_000,
      reflection: false,
      faults: false,
      secret: SECRET,
      ...NO_TLS,
      acceptors: new Map(this.acceptors.map((a) => [a.id, a.address])),
      // No proposer listens at this address.
      proposers: new Map([[1, `127.0.0.1:${String(this.#ports[0])}`]]),
      learners: new Map(learners),
      data: join(this.folder, `learner-${id}`),
      machines: undefined,
      'apply.interval': 5,
      'check.interval': 60_000,
      'compare.interval': 20,
      'etcd.listen': undefined,
      'etcd.url': undefined,
      'etcd.insecure': false,
      'etcd.metrics.listen': undefined,
      'etcd.cert': undefined,
      'etcd.key': undefined,
      'etcd.ca': undefined,
      'etcd.crl': undefined,
      'etcd.clients': undefined,
      'etcd.tls.min': 'TLS1.2',
      'etcd.ciphers': undefined,
      'store.quota': 2 ** 31,
      'store.keep.time': undefined,
      'store.keep.revisions': undefined,
      'store.lease.min': 2_000,
      'store.progress': 600_000,
      'discovery.interval': 100,
      'discovery.forget': 60_000,
      'discovery.server': undefined,
      ...changes,
    };
  }
}
