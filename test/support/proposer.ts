/**
 * Runs a whole cluster in the test's process, for tests of proposers. It uses real gRPC on loopback, and in-memory
 * disks for acceptors.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startAcceptor } from '../../services/acceptor/grpc/start.ts';
import type { RunningAcceptor } from '../../services/acceptor/grpc/start.ts';
import { acceptorSettings } from '../../services/acceptor/config.ts';
import { learnerSettings } from '../../services/learner/config.ts';
import { startLearner } from '../../services/learner/grpc/start.ts';
import type { RunningLearner } from '../../services/learner/grpc/start.ts';
import { proposerSettings } from '../../services/proposer/config.ts';
import { startProposer } from '../../services/proposer/grpc/start.ts';
import type { RunningProposer } from '../../services/proposer/grpc/start.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { AcceptorServiceService } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { ProposerServiceService as Service } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import type { ProposeRequest, ProposeResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { errorOf } from '#shared/wire/status.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { createCluster } from './init.ts';
import { freePorts } from './ports.ts';
import { silentLog } from './silent-log.ts';
import { until } from './until.ts';
import { SECRET } from './secret.ts';

/** A long timeout, because a busy machine may stall the test's process, in which all members run. */
const BUSY_MS = 300_000;
const SEGMENT_BYTES = 256 * 1024;

export const CLUSTER = 'test';
export const CLIENT = Buffer.from('c1'.repeat(16), 'hex');

/**
 * Long timeouts for proposers. All roles share one thread here, and a stall of that thread must not look like a dead
 * proposer or lost votes, or time out the opening of a session.
 */
const PATIENT = { 'peer.silence.min': '2s', 'fast.timeout': '5s', 'call.deadline': '120s' };

type Members = 'acceptors' | 'proposers' | 'learners';
type HostOf = (role: Members, id: number) => string;

export class InProcessCluster {
  readonly proposers = new Map<number, RunningProposer>();
  readonly acceptors = new Map<number, RunningAcceptor>();
  readonly fatals: string[] = [];
  /** The free space that each acceptor's disk reports, by acceptor id. By default a disk reports none. */
  readonly freeBytes = new Map<number, number>();
  #learner: RunningLearner | undefined;
  readonly folder = mkdtempSync(join(tmpdir(), 'synod-proposer-'));
  readonly #disks = new Map<number, MemoryDisk>();
  readonly #connections = new Map<string, Connection>();
  #id = CLUSTER;
  #segmentBytes = SEGMENT_BYTES;
  readonly #faults: boolean;
  readonly #quorum: string;
  readonly #hostOf: HostOf;
  #addresses: Record<'acceptors' | 'proposers' | 'learners', Map<number, string>> = {
    acceptors: new Map(),
    proposers: new Map(),
    learners: new Map(),
  };

  private constructor(faults: boolean, quorum: string, hostOf: HostOf) {
    this.#faults = faults;
    this.#quorum = quorum;
    this.#hostOf = hostOf;
  }

  /**
   * Starts the acceptors (three by default) and a learner, and reserves ports for two proposers without starting them.
   * `hostOf` returns the host name under which a member is reached; the default is its IP address.
   */
  static async start({
    id = CLUSTER,
    faults = false,
    acceptors = 3,
    quorum = 'majority',
    hostOf = () => '127.0.0.1',
    segmentBytes = SEGMENT_BYTES,
  }: {
    id?: string;
    faults?: boolean;
    acceptors?: number;
    quorum?: string;
    hostOf?: HostOf;
    /** The size of a journal segment. It must be at least twice the size of the largest value. */
    segmentBytes?: number;
  } = {}): Promise<InProcessCluster> {
    const cluster = new InProcessCluster(faults, quorum, hostOf);
    cluster.#id = id;
    cluster.#segmentBytes = segmentBytes;
    const ports = await freePorts(acceptors + 3);
    const addresses = (from: number, to: number): Map<number, string> =>
      new Map(ports.slice(from, to).map((port, i) => [i + 1, `127.0.0.1:${port}`]));
    const [to, last] = [acceptors + 2, acceptors + 3];
    cluster.#addresses = {
      acceptors: addresses(0, acceptors),
      proposers: addresses(acceptors, to),
      learners: addresses(to, last),
    };
    await Promise.all([...cluster.#addresses.acceptors.keys()].map((id) => cluster.startAcceptor(id)));
    await createCluster(id, cluster.#addresses.acceptors);
    await cluster.startLearner();
    return cluster;
  }

  /**
   * Like `start`, but also starts both proposers, and waits until they are connected to each other, to every acceptor
   * and to the learner. `changes` overrides the proposers' settings.
   */
  static async startAll(
    options: Parameters<typeof InProcessCluster.start>[0] = {},
    changes: Record<string, string> = {},
  ): Promise<InProcessCluster> {
    const cluster = await InProcessCluster.start(options);
    try {
      await Promise.all([cluster.startProposer(1, changes), cluster.startProposer(2, changes)]);
      await cluster.ready();
      // Wait for all links. A proposer is ready with a classic quorum, but fast ballots need more, and an acceptor that
      // connects late misses votes.
      await until(() => [...cluster.proposers.values()].every((p) => p.links.rows().every((link) => link.connected)));
    } catch (error) {
      // The test never receives this cluster, so stop it here, or it would keep running during later tests.
      await cluster.end();
      throw error;
    }
    return cluster;
  }

  async ready(): Promise<void> {
    await until(() => [...this.proposers.values()].every((p) => p.notReady().length === 0));
    await until(() =>
      [...this.proposers.values()].every(
        (p) => p.node.machine.peers().filter((peer) => peer.alive).length === this.proposers.size - 1,
      ),
    );
  }

  async startAcceptor(id: number, ip = '127.0.0.1', settings: Record<string, string> = {}): Promise<void> {
    const disk = this.#disks.get(id)?.kill() ?? new MemoryDisk();
    this.#disks.set(id, Object.assign(disk, { freeBytes: () => Promise.resolve(this.freeBytes.get(id)) }));
    const config = acceptorSettings.parse({ ...this.#common('acceptors', id, ip), data: 'unused', ...settings });
    const small = { 'journal.segment.bytes': this.#segmentBytes, 'journal.bytes.max': 64 * this.#segmentBytes };
    const acceptor = await startAcceptor({ ...config, ...small }, disk, {
      log: silentLog,
      onFatal: (reason, error) => this.fatals.push(`${reason} ${String(error)}`),
      onRefused: (reason) => this.fatals.push(reason),
    });
    this.acceptors.set(id, acceptor);
  }

  /** Blocks all I/O on an acceptor's disk. Returns a function that unblocks it. */
  hangDisk(id: number): () => void {
    let release = (): void => undefined;
    const released = new Promise<void>((resolve) => (release = resolve));
    this.#disks.get(id)!.gate = () => released;
    return release;
  }

  async stopAcceptor(id: number, wipes = false): Promise<void> {
    await this.acceptors.get(id)?.stop(0);
    if (wipes) this.#disks.delete(id);
    this.acceptors.delete(id);
  }

  /** Names of the logs that acceptors know. */
  async logsOfAcceptors(): Promise<string[]> {
    const request = { header: undefined, log: '', after: '', limit: 0, all: false };
    const answers = await Promise.all(
      [...this.acceptors.values()].map(async ({ address }) => {
        const connection = connect(address, { fromStatus: (status) => errorOf(status).error });
        try {
          return await connection.unary(AcceptorServiceService.logs, request, { timeoutMs: 60_000 });
        } finally {
          connection.close();
        }
      }),
    );
    return answers.flatMap(({ logs }) => logs.map(({ log }) => log));
  }

  async startLearner(changes: Record<string, string> = {}): Promise<void> {
    const data = join(this.folder, 'learner');
    const config = learnerSettings.parse({ ...this.#common('learners', 1), data, ...changes });
    this.#learner = await startLearner(config, {
      log: silentLog,
      onFatal: (reason, error) => this.fatals.push(`${reason} ${String(error)}`),
      onRefused: (reason) => this.fatals.push(reason),
    });
  }

  get learner(): RunningLearner {
    if (this.#learner === undefined) throw new Error('the learner does not run');
    return this.#learner;
  }

  async stopLearner(): Promise<void> {
    await this.#learner?.stop(500);
    this.#learner = undefined;
  }

  async startProposer(id: number, changes: Record<string, string> = {}, ip = '127.0.0.1'): Promise<RunningProposer> {
    const config = proposerSettings.parse({ ...this.#common('proposers', id, ip), ...changes });
    const proposer = await startProposer(config, {
      log: silentLog,
      onFatal: (reason, error) => this.fatals.push(`${reason} ${String(error)}`),
      onRefused: (reason) => this.fatals.push(reason),
    });
    this.proposers.set(id, proposer);
    return proposer;
  }

  /** Stops a proposer without handing over its logs, as if it had crashed. */
  async killProposer(id: number): Promise<void> {
    const proposer = this.proposers.get(id);
    this.proposers.delete(id);
    proposer?.node.stop();
    await proposer?.stop(0);
  }

  /** A client's connection to a proposer. */
  client(id: number): Connection {
    const address = this.#addresses.proposers.get(id) ?? '';
    let connection = this.#connections.get(address);
    if (connection === undefined) {
      connection = connect(address, {
        fromStatus: (status) => errorOf(status).error,
        silenceMsMax: BUSY_MS,
      });
      this.#connections.set(address, connection);
    }
    return connection;
  }

  /** Returns the gRPC address of a member. */
  at(role: 'acceptors' | 'proposers' | 'learners', id: number): string {
    return this.#addresses[role].get(id) ?? '';
  }

  addressOf(proposer: number): string {
    return this.#addresses.proposers.get(proposer) ?? '';
  }

  /** Sends a proposal to proposer `id`. */
  propose(id: number, change: Partial<ProposeRequest> = {}, timeoutMs = 120_000): Promise<ProposeResponse> {
    return this.client(id).unary(Service.propose, request(change), { timeoutMs });
  }

  /** Opens the session of `CLIENT`. */
  async openSession(id: number, log: string): Promise<number> {
    const opened = await this.client(id).unary(
      Service.openSession,
      { header: undefined, log, client: CLIENT, protocol: 0 },
      { timeoutMs: 120_000 },
    );
    return opened.session;
  }

  /** Waits until all running proposers agree on a log's leader, and returns its id. */
  async leaderOf(log: string): Promise<number> {
    const leaders = (): (number | undefined)[] => [...this.proposers.values()].map((p) => p.node.machine.leaderOf(log));
    await until(() => leaders()[0] !== undefined && leaders().every((each) => each === leaders()[0]));
    return leaders()[0] ?? 0;
  }

  async end(): Promise<void> {
    for (const connection of this.#connections.values()) connection.close();
    await Promise.all([...this.proposers.values()].map((p) => p.stop(0)));
    await this.stopLearner();
    await Promise.all([...this.acceptors.values()].map((a) => a.stop(0)));
    rmSync(this.folder, { recursive: true, force: true });
  }

  #common(role: Members, id: number, ip = '127.0.0.1'): Record<string, string> {
    const list = (of: Members): string =>
      [...this.#addresses[of]]
        .map(([each, address]) => `${each}=${address.replace('127.0.0.1', this.#hostOf(of, each))}`)
        .join(',');
    return {
      cluster: this.#id,
      id: String(id),
      secret: SECRET,
      listen: (this.#addresses[role].get(id) ?? '').replace('127.0.0.1', ip),
      http: '127.0.0.1:0',
      acceptors: list('acceptors'),
      proposers: list('proposers'),
      learners: list('learners'),
      'log.level': 'silent',
      faults: String(this.#faults),
      quorum: this.#quorum,
      ...(role === 'proposers' ? PATIENT : {}),
    };
  }
}

export function request(change: Partial<ProposeRequest> = {}): ProposeRequest {
  const none = Buffer.alloc(0);
  return {
    header: undefined,
    log: 'a',
    protocol: 0,
    payload: Buffer.from('value'),
    client: none,
    session: 0,
    sequence: 0,
    acknowledged: 0,
    retry: false,
    decree: false,
    ...change,
  };
}
