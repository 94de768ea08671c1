/** Assembles a learner process: its node, connections, gRPC services and readiness checks. */
import { STORE_MACHINE, STORE_VERSION } from '#shared/kv/command.ts';
import { createHash, randomBytes } from 'node:crypto';
import { InvariantError } from '#shared/base/assert.ts';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { CLIENT_KEY_BYTES } from '#shared/machine/client-id.ts';
import { readFacts } from '#shared/machine/cluster-facts.ts';
import { machinesByLog, STORES_LOG } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { LearnerNode } from '../node.ts';
import { LearnerTrace } from '../trace.ts';
import { addressesOf, idsOf, isNewer, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { NO_ROSTER } from '#shared/membership/refusals.ts';
import { bitCount, type QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { newIncarnation, realRandom } from '#shared/process/clock.ts';
import { isFixed } from '#shared/process/config/values.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { createDirectory } from '#shared/host/discovery/create-directory.ts';
import { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import { ConfigurationFinder } from '#shared/host/discovery/configuration-finder.ts';
import { Host } from '#shared/host/host.ts';
import type { RolePages, RolePorts, RunningRole } from '#shared/host/host.ts';
import type { Member } from '#shared/host/member.ts';
import { ReplicaDamage } from '#shared/replica/damage.ts';
import type { Hash } from '#shared/replica/digest.ts';
import type { Replica } from '#shared/replica/replica.ts';
import { headerIn, writeHeader } from '#shared/wire/codec/header.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import { AcceptorStreams } from './acceptors.ts';
import type { LearnerConfig } from '../config.ts';
import { openCopy } from './copies.ts';
import { Data } from './data.ts';
import type { DataPorts } from './data.ts';
import type { VirtualTime } from '../etcd/grpc/server.ts';
import { Stores } from '../etcd/grpc/stores.ts';
import { saveDivergences, restoreDivergences } from './divergences.ts';
import { ProposerLinks } from './proposers.ts';
import { forgetLearner } from './forgetting.ts';
import { Machines } from '../serve/machines.ts';
import { LearnerMetrics } from '../metrics.ts';
import { loadMachines } from '#shared/host/own-machines.ts';
import type { LoadedMachines } from '#shared/host/own-machines.ts';
import { Peers } from './peers.ts';
import { Reads } from '../serve/reads.ts';
import { learnerService } from './service.ts';
import { SessionTables } from '../serve/session-tables.ts';
import { ReportedBackup } from '../reported-backup.ts';
import { StatusPages } from './status.ts';
import { Readiness } from '../readiness.ts';
import { Subscriptions } from '../serve/subscriptions.ts';

/**
 * Upper limit on the backlog, however much memory there is. Saving more at once would block the process for too long.
 */
const BACKLOG_BYTES_MAX = 64 * 1024 * 1024;
/** The part of the shutdown grace period that is reserved for saving the replica, in milliseconds. */
const STORE_MS = 500;

const newHash = (): Hash => createHash('sha256');

export interface LearnerPorts extends RolePorts, DataPorts {
  /** If set, leases age only through `Stores.advance`, not in real time. All learners need the same value. */
  readonly virtualTime?: VirtualTime | undefined;
  /** State machines to use instead of loading the module that the setting `machines` names. */
  readonly machines?: LoadedMachines['machines'] | undefined;
}

export interface RunningLearner extends RunningRole {
  readonly host: Host;
  readonly stores: Stores;
  readonly replica: Replica;
  readonly node: LearnerNode;
  /** Returns the logs that are damaged here or lack trimmed values, and that no other learner can supply. */
  readonly lost: () => string[];
}

/** Starts a learner. Rejects if its settings, data directory or replica are unusable. */
export async function startLearner(config: LearnerConfig, ports: LearnerPorts): Promise<RunningLearner> {
  const { id, learners } = config;
  if (isFixed(learners) && !learners.has(id))
    throw new SynodError(
      'INVALID_ARGUMENT',
      `--id is ${id}, and --learners names ${[...learners.keys()].join(', ')} only`,
    );
  const first = quorumSystem(config.quorum, [...config.acceptors.keys()]);
  // Log this first, because loading runs the module's own code, which may hang.
  if (config.machines !== undefined) ports.log.info({ module: config.machines }, 'loading state machines');
  const loaded = ports.machines ? { machines: ports.machines, moduleHash: '' } : await loadMachines(config.machines);
  const data = await Data.open(config, machinesByLog(loaded.machines), ports);
  let learner: LearnerProcess | undefined;
  try {
    learner = new LearnerProcess(config, first, data, loaded, ports);
    await learner.start();
    return learner;
  } catch (error) {
    await (learner === undefined ? data.close() : learner.stop(0));
    throw error;
  }
}

class LearnerProcess implements RunningLearner {
  readonly replica: Replica;
  readonly #config: LearnerConfig;
  readonly #trace: LearnerTrace;
  readonly #data: Data;
  readonly #ports: LearnerPorts;
  readonly #host: Host;
  readonly #counts: LearnerMetrics;
  readonly #listed: Readonly<Record<'proposers' | 'learners', ListedDirectory>>;
  readonly #proposers: ProposerLinks;
  readonly #machines: Machines;
  readonly #acceptors: AcceptorStreams;
  readonly #node: LearnerNode;
  readonly #peers: Peers;
  readonly #subscriptions: Subscriptions;
  readonly #status: StatusPages;
  readonly #backup: ReportedBackup;
  readonly #stores: Stores;
  readonly #readiness: Readiness;

  constructor(
    config: LearnerConfig,
    first: QuorumSystem,
    data: Data,
    { machines, moduleHash }: LoadedMachines,
    ports: LearnerPorts,
  ) {
    const { id, cluster, acceptors } = config;
    const { replica } = data;
    const configuration = configurationId(cluster, [...acceptors.keys()], first.setting);
    const header = { cluster, configuration, role: 'learner', id, incarnation: newIncarnation() } as const;
    const host = new Host({ header, quorum: first, config, ports });
    // R17: a newer configuration on disk takes precedence over the settings, which describe only the first one.
    const later = replica.known.later();
    if (later !== undefined) host.adopt(later);
    this.replica = replica;
    this.#config = config;
    this.#data = data;
    this.#ports = ports;
    this.#host = host;
    const listed = (role: 'proposer' | 'learner'): ListedDirectory =>
      new ListedDirectory(role, createDirectory(config[`${role}s`], role, config, host.log), replica.known.members());
    this.#listed = { proposers: listed('proposer'), learners: listed('learner') };
    this.#proposers = new ProposerLinks(this.#listed.proposers, host);
    this.#acceptors = this.#makeAcceptors();
    const ids = this.#acceptors.links.map(({ member }) => member.id);
    this.#trace = new LearnerTrace(host.tracer, ids);
    this.#node = this.#makeNode(later === undefined ? first : quorumOf(later), ids);
    const versioned = new Map<string, Pick<StateMachine, 'version'>>(machines).set(STORE_MACHINE, {
      version: STORE_VERSION,
    });
    this.#peers = new Peers(this.#listed.learners, host, this.#node, versioned, data.versions);
    this.#readiness = new Readiness(this.#node, {
      id,
      clock: host.clock,
      timing: host.timing,
      connected: () => this.#peers.connected(),
      trouble: (acceptor) => this.#acceptors.trouble(acceptor),
      whyFull: () => data.full,
    });
    const { clock, log, memory, scheduler, timing } = host;
    const resources = { clock, log, memory, scheduler, timing, wallMs: Date.now };
    this.#machines = new Machines(machines, this.#node, this.#peers.versions, resources, () =>
      this.#readiness.whyNoQuorum(),
    );
    this.#subscriptions = new Subscriptions(this.#node, host);
    this.#backup = new ReportedBackup(host.clock, () => replica.view(STORES_LOG, readFacts));
    this.#status = new StatusPages({
      host,
      node: this.#node,
      acceptors: this.#acceptors,
      peers: this.#peers,
      proposers: this.#proposers,
      subscriptions: this.#subscriptions,
      machines,
      moduleHash,
      compareMs: config['compare.interval'],
      storeBytes: () => data.bytes,
      stalled: () => this.#readiness.stalled,
      stores: () => this.#stores,
    });
    this.#stores = new Stores(config, {
      host,
      node: this.#node,
      others: () => this.#peers.connected(),
      versionOf: (machine) => this.#peers.versions.versionOf(machine),
      whyNoQuorum: () => this.#readiness.whyNoQuorum(),
      virtualTime: ports.virtualTime,
    });
    this.#counts = this.#makeCounts();
  }

  readonly lost = (): string[] => this.#node.missing.lost();

  get host(): Host {
    return this.#host;
  }

  get node(): LearnerNode {
    return this.#node;
  }

  get stores(): Stores {
    return this.#stores;
  }

  get address(): string {
    return this.#host.address;
  }

  get http(): string {
    return this.#host.http;
  }

  async start(): Promise<void> {
    const host = this.#host;
    restoreDivergences(this.#node, this.#data.disputed, this.#listed.learners);
    await host.servePages(this.#pages());
    await host.serve({
      services: [this.#service()],
      facing: 'clients',
      cluster: this.#config.cluster,
      onInvariant: (error) => {
        this.#fatal(error);
      },
    });
    this.#acceptors.start();
    this.#peers.start();
    this.#proposers.start();
    this.#node.start();
    await this.#stores.start(this.#config['etcd.listen']);
    const configurationFinder = new ConfigurationFinder(host, this.#config.acceptors, (newest) => {
      this.#reconfigure(newest);
    });
    host.every(host.timing.tickMs, () => {
      this.#tick();
    });
    host.every(2 * host.timing.tickMs, () => {
      // No known acceptor responds, so all may have been replaced. Ask the other learners for a newer configuration.
      if (this.#node.acceptors.answering === 0)
        void configurationFinder.ask(this.#peers.others() ?? [], (received) => this.#isNewer(received));
    });
    host.checkOwnAddress('learner', () => this.#peers.ownAddress);
    if (this.replica.logCount > 0 && (host.later ?? this.replica.known.roster()) === undefined)
      host.log.warn({}, NO_ROSTER);
    host.started({ disk: this.replica.identity.disk });
  }

  async stop(graceMs: number): Promise<void> {
    const { clock } = this.#host;
    const savesAt = clock.now() + graceMs - STORE_MS;
    await this.#host.stop({
      callsMs: Math.max(0, graceMs - STORE_MS),
      close: async () => {
        this.#stores.stop();
        this.#node.silence();
        this.#acceptors.close();
        this.#peers.versions.keep();
        saveDivergences(this.#node, this.#data.disputed);
        this.#peers.close();
        this.#proposers.close();
        // Finish applying, unless the disk is full. The next start learns again whatever is not applied and saved in
        // time.
        if (this.#data.full === undefined) await this.#node.stop(savesAt - clock.now());
      },
    });
    await this.#data.close();
  }

  #tick(): void {
    this.#peers.versions.keep();
    saveDivergences(this.#node, this.#data.disputed);
    this.#readiness.refresh();
    this.#proposers.maintain();
    this.#data.checkSpace();
    const quorum = this.#readiness.checkQuorum();
    this.#subscriptions.checkWaiting(quorum === true ? undefined : quorum);
    this.#node.acceptors.probe();
  }

  #pages(): RolePages {
    return {
      checks: this.#readiness.checks(),
      status: () => this.#status.json(),
      // Proposers and other learners must both be able to reach this process: the former load session tables from it,
      // and the latter compare digests.
      others: () => {
        const [learners, proposers] = [this.#peers.others(), this.#proposers.others()];
        return learners === undefined || proposers === undefined ? undefined : [...learners, ...proposers];
      },
      reaches: (role, id) => {
        if (role === Role.ROLE_LEARNER) return this.#peers.links.find((link) => link.id === id)?.stream.up;
        if (role === Role.ROLE_PROPOSER) return this.#proposers.links().find((link) => link.id === id)?.connected;
        const acceptor = this.#node.acceptors.all.find((each) => each.id === id);
        return acceptor === undefined ? undefined : acceptor.state === 'heard';
      },
    };
  }

  #service(): ReturnType<typeof learnerService> {
    const { header } = this.#host;
    const members = (): Member[] => this.#acceptors.links.map(({ member }) => member);
    return learnerService({
      expected: {
        ...header,
        get hasChanged() {
          return header.hasChanged === true;
        },
      },
      listed: this.#config.acceptors,
      ports: this.#host,
      reads: new Reads(this.#node, this.#host),
      machines: this.#machines,
      sessionTables: new SessionTables(this.#node, this.#host, newHash),
      forget: (request) => forgetLearner(request, members(), writeHeader(header)),
      subscriptions: this.#subscriptions,
      peers: this.#peers,
      copies: this.#node,
      placement: this.#node.placement,
      status: this.#status,
      backup: this.#backup,
      metrics: this.#counts,
      requireConfirmed: () => {
        this.#readiness.requireConfirmed();
      },
    });
  }

  #fatal(error: unknown): void {
    // Report a bug or a corrupt replica as a refusal to run, because restarting would not repair either.
    if (error instanceof InvariantError || error instanceof ReplicaDamage) this.#ports.onRefused(error.message);
    else this.#ports.onFatal(messageOf(error), error);
  }

  /** R17: switches to the acceptors of a newer configuration. */
  #reconfigure(newest: Configuration): void {
    const host = this.#host;
    if (!this.#isNewer(newest)) return;
    const acceptors = idsOf(newest);
    host.log.info({ number: newest.number, configuration: newest.id, acceptors }, 'a new configuration');
    host.adopt(newest);
    this.#node.reconfigure(newest);
    this.#acceptors.reconnect(addressesOf(newest, this.#config.acceptors), headerIn(host.header, newest));
    this.#trace.acceptors = acceptors;
  }

  #adoptMembers(members: ClusterMembers): void {
    this.#host.log.info({ number: members.number }, 'a new list of members');
    for (const directory of Object.values(this.#listed)) directory.adopt(members);
    this.#peers.count();
    // Judge digest mismatches again, because the size of a majority depends on the number of learners.
    this.#node.onDivergence();
    this.#stores.onMembers();
  }

  #isNewer(received: Configuration): boolean {
    return isNewer(received, this.#host.later);
  }

  #makeAcceptors(): AcceptorStreams {
    const { later, header } = this.#host;
    const listed = this.#config.acceptors;
    const addresses = later === undefined ? listed : addressesOf(later, listed);
    return new AcceptorStreams(addresses, headerIn(header, later), this.#host, {
      isNewer: (received) => this.#isNewer(received),
      onConfiguration: (newest) => {
        this.#reconfigure(newest);
      },
      learnerDisk: this.replica.identity.disk,
      zone: this.#config.zone,
      group: this.#config.group,
      acceptors: () => this.#node.acceptors,
      onVotes: (acceptor, slots) => {
        this.#counts.votes(acceptor, slots);
      },
    });
  }

  #makeNode(quorum: QuorumSystem, acceptors: readonly number[]): LearnerNode {
    const config = this.#config;
    const host = this.#host;
    // Votes, the backlog and session tables each get up to a quarter of the `state` budget. The rest is for the stores.
    const { state } = host.memory;
    // Store indexes get their own limit, outside the memory budget, because applying a command cannot wait for a
    // permit.
    this.replica.indexBytesMax = 2 * state.max;
    const quarter = state.max / 4;
    const votes = state.share('votes', quarter);
    const backlog = state.share('backlog', Math.min(quarter, BACKLOG_BYTES_MAX));
    this.replica.limitSessionTables(state.share('sessions', quarter).max);
    // Make errors in the node's callbacks fatal explicitly. With a user's module loaded, uncaught errors do not end the
    // process, but the node must not continue after a half-finished step.
    const guarded = (callback: () => void) => (): void => {
      try {
        callback();
      } catch (error) {
        this.#fatal(error);
      }
    };
    return new LearnerNode(
      {
        id: config.id,
        group: config.group,
        quorum,
        acceptors,
        replica: this.replica,
        newHash,
        queueBytesMax: backlog.max,
        machine: { heldBytes: votes.max / 2 },
        saveMs: config['apply.interval'],
        checkMs: config['check.interval'],
        compareMs: config['compare.interval'],
      },
      {
        clock: {
          now: host.clock.now.bind(host.clock),
          after: (ms, callback) => host.clock.after(ms, guarded(callback)),
        },
        random: this.#ports.random ?? realRandom,
        log: host.log,
        timing: host.timing,
        scheduler: host.scheduler,
        proposers: this.#proposers,
        newKey: () => randomBytes(CLIENT_KEY_BYTES),
        soon: (callback) => {
          host.scheduler.soon(guarded(callback));
        },
        toAcceptor: (acceptor, message) => this.#acceptors.send(acceptor, message),
        toLearner: (learner, comparisons) => {
          this.#peers.send(learner, comparisons);
        },
        learners: () => this.#peers.reachable(),
        others: () => this.#peers.ids,
        onMembers: (members) => {
          this.#adoptMembers(members);
        },
        copy: (learner, question) => ({
          ...openCopy(this.#peers.connectionTo(learner), this.#host.header, question),
          isUnconfirmed: !this.#peers.isUp(learner),
        }),
        fillGap: (log, from, to) => {
          this.#proposers.fillGap(log, from, to);
        },
        lateBecause: () => this.#readiness.whyNoQuorum() ?? this.#data.lateBecause,
        note: (note) => {
          this.#counts.note(note);
          this.#stores.note(note);
          this.#host.tracer.recent.note(note);
        },
        onTransaction: (slots, ms) => {
          this.#counts.transaction(slots, ms);
        },
        onCopied: (outcome) => {
          this.#counts.copied(outcome);
        },
        trace: this.#trace,
        onFatal: (error) => {
          this.#fatal(error);
        },
      },
    );
  }

  #makeCounts(): LearnerMetrics {
    const { replica } = this;
    const { machine, backlog, agreement, waiting, followed, acceptors } = this.#node;
    const sum = (of: 'next' | 'held'): number =>
      [...replica.logs()].reduce((total, progress) => total + progress[of], 0);
    return new LearnerMetrics(this.#host.metrics, this.#trace.acceptors, {
      lag_slots: () => this.#node.lag(),
      applied_slots: () => sum('next'),
      held_slots: () => sum('held'),
      logs: () => replica.logCount,
      behind_logs: () => machine.behind,
      stuck_logs: () => this.#readiness.stuck,
      subscribers: () => this.#subscriptions.length,
      waiting_reads: () => waiting.length,
      apply_queue_bytes: () => backlog.bytes,
      dropped_votes: () => backlog.dropped,
      digest_mismatches: () => agreement.mismatches,
      stopped_logs: () => followed.stoppedCount,
      store_bytes: () => this.#data.bytes,
      disk_nearly_full: () => Number(replica.isNearlyFull),
      connected_acceptors: () => bitCount(acceptors.answering),
      ...this.#stores.gauges(),
      ...this.#backup.gauges(() => Date.now()),
    });
  }
}
