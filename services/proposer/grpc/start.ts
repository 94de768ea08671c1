/** Assembles a running proposer: its node, its connections, its gRPC services, and its readiness checks. */
import { ProposerNode } from '../node.ts';
import type { ProposerNodeOptions } from '../node.ts';
import { ProposerTrace } from '../trace.ts';
import { hasBothQuorums, idsOf, isNewer, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { findMember, NO_MEMBERS } from '#shared/membership/member-list.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import { FAILED_PROBES_MAX } from '#shared/paxos/proposer/probe.ts';
import { bitCount } from '#shared/paxos/quorum/quorum.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { newId, newIncarnation, realRandom, within } from '#shared/process/clock.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { createDirectory } from '#shared/host/discovery/create-directory.ts';
import { ListedDirectory } from '#shared/host/discovery/listed-directory.ts';
import { ConfigurationFinder } from '#shared/host/discovery/configuration-finder.ts';
import { Host } from '#shared/host/host.ts';
import type { RolePages, RolePorts, RunningRole } from '#shared/host/host.ts';
import type { Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { statusOf } from '#shared/wire/status.ts';
import { silenceMsOf } from '../config.ts';
import type { ProposerConfig } from '../config.ts';
import { Links } from './links.ts';
import { proposerMetrics } from '../metrics.ts';
import type { ProposerMetrics } from '../metrics.ts';
import { RefusedError } from '../propose.ts';
import type { ProposePorts } from '../propose.ts';
import { proposerServices } from './service.ts';
import { statusPage, sumsOf } from '../status.ts';
import type { StatusParts } from '../status.ts';

export interface RunningProposer extends RunningRole {
  readonly host: Host;
  readonly node: ProposerNode;
  readonly links: Links;
  /** Returns the reasons why the proposer is not ready; empty if it is ready. */
  notReady(): string[];
  /** Stops the proposer at once, without handing over its logs. */
  abandon(): Promise<void>;
}

/** Starts a proposer. Throws SynodError when it cannot listen. */
export async function startProposer(config: ProposerConfig, ports: RolePorts): Promise<RunningProposer> {
  const proposer = new ProposerProcess(config, ports);
  try {
    await proposer.start();
    return proposer;
  } catch (error) {
    await proposer.abandon();
    throw error;
  }
}

class ProposerProcess implements RunningProposer {
  readonly host: Host;
  readonly node: ProposerNode;
  readonly links: Links;
  readonly #config: ProposerConfig;
  readonly #metrics: ProposerMetrics;
  readonly #trace: ProposerTrace;
  readonly #configurationFinder: ConfigurationFinder;
  #members = NO_MEMBERS;
  #isPreferred = false;

  constructor(config: ProposerConfig, ports: RolePorts) {
    const { cluster, id, acceptors } = config;
    const acceptorIds = [...acceptors.keys()];
    const quorum = quorumSystem(config.quorum, acceptorIds);
    const configuration = configurationId(cluster, acceptorIds, quorum.setting);
    const incarnation = newIncarnation();
    const header = { cluster, configuration, role: 'proposer', id, incarnation } as const;
    const host = new Host({ header, quorum, config, ports });
    const metrics = proposerMetrics(host.metrics, acceptorIds);
    this.host = host;
    this.#config = config;
    this.#metrics = metrics;
    this.#trace = new ProposerTrace(host.tracer, acceptorIds);
    this.#configurationFinder = new ConfigurationFinder(host, acceptors, (newest) => {
      this.#reconfigure(newest);
    });
    this.links = this.#makeLinks();
    this.node = this.#makeNode({ proposer: id, incarnation }, quorum, ports);
    host.tracer.recent.waiting = () => this.node.intake.unanswered();
    this.#exposeGauges(metrics);
  }

  get address(): string {
    return this.host.address;
  }

  get http(): string {
    return this.host.http;
  }

  get #quorum(): QuorumSystem {
    return this.node.machine.quorum;
  }

  notReady(): string[] {
    return this.host.notReady();
  }

  async start(): Promise<void> {
    await this.host.servePages({ ...this.#readiness(), status: () => statusPage(this.#status()) });
    await this.host.serve({
      services: proposerServices({
        host: this.host,
        node: this.node,
        peers: this.links.peers,
        propose: this.#proposePorts(),
        status: () => this.#status(),
        listed: this.#config.acceptors,
      }),
      // Clients and other proposers share this port, so use the connection limits for members. Those for clients would
      // cut the long-lived streams of proposers.
      facing: 'roles',
      cluster: this.#config.cluster,
      toStatus: (error) => statusOf(error, error instanceof RefusedError ? error.leader : undefined),
    });
    this.links.start();
    this.node.start();
    this.host.checkOwnAddress('proposer', () => this.links.addressOf(this.#config.id));
    this.host.every(this.host.timing.tickMs, () => {
      this.#updatePreference();
    });
    this.host.started();
  }

  /**
   * Stops gracefully. Half of `graceMs` is spent on answering proposals and handing over logs. Calls that are still
   * open at the end fail with outcome `unknown`.
   */
  async stop(graceMs: number): Promise<void> {
    await this.host.stop({
      drain: () => within(this.host.clock, graceMs / 2, this.node.drain()),
      callsMs: graceMs / 4,
      close: () => {
        this.#close();
      },
    });
  }

  /** Stops at once. It also cleans up after a failed start. */
  async abandon(): Promise<void> {
    await this.host.stop({
      callsMs: 0,
      close: () => {
        this.#close();
      },
    });
  }

  #close(): void {
    this.node.stop();
    this.links.close();
  }

  /** R17: switches to the acceptors of a newer configuration. */
  #reconfigure(newest: Configuration): void {
    const { host, links } = this;
    if (!isNewer(newest, host.later)) return;
    const acceptors = idsOf(newest);
    host.log.info({ number: newest.number, configuration: newest.id, acceptors }, 'a new configuration');
    host.adopt(newest);
    links.acceptors.close();
    this.node.reconfigure(quorumOf(newest), () => {
      this.#metrics.reconfigure(acceptors);
      this.#trace.acceptors = acceptors;
      // Do not connect if an even newer configuration has arrived meanwhile: the core is about to switch to that one,
      // and must get no messages from this one.
      if (host.later === newest) links.connect(newest);
    });
  }

  #adoptMembers(members: ClusterMembers): void {
    if (members.number <= this.#members.number) return;
    this.host.log.info({ number: members.number }, 'a new list of members');
    this.#members = members;
    this.links.adopt(members);
  }

  /**
   * Updates whether this proposer advertises itself as preferred. Other proposers then hand their logs over to it, so
   * it must be in the preferred zone, reach a quorum, and be ready.
   */
  #updatePreference(): void {
    const { leaderZone } = this.#members;
    const isPreferred =
      leaderZone !== '' &&
      findMember(this.#members, { role: 'proposer', id: this.#config.id })?.zone === leaderZone &&
      hasBothQuorums(this.#quorum, this.links.acceptors.responsive) &&
      this.notReady().length === 0;
    if (isPreferred !== this.#isPreferred) this.node.post({ kind: 'preferred', isPreferred });
    this.#isPreferred = isPreferred;
  }

  #proposePorts(): ProposePorts {
    const { host, links } = this;
    return {
      expected: host.header,
      self: this.#config.id,
      log: host.log,
      clock: host.clock,
      newId,
      addressOf: (proposer) => links.addressOf(proposer),
      leaderOf: (log) => this.#leaderForClients(log),
      acceptorAt: (position) => links.acceptors.ids[position] ?? 0,
      knowsLog: (log, ms) => links.acceptors.knows(log, this.#quorum.isPhase1, ms),
      timeoutMs: this.#config['call.deadline'],
    };
  }

  #makeLinks(): Links {
    const { host } = this;
    const config = this.#config;
    return new Links(
      {
        acceptors: config.acceptors,
        proposers: new ListedDirectory('proposer', createDirectory(config.proposers, 'proposer', config, host.log)),
        learners: new ListedDirectory('learner', createDirectory(config.learners, 'learner', config, host.log)),
      },
      {
        header: host.header,
        log: host.log,
        clock: host.clock,
        faults: host.faults,
        membership: host.membership,
        post: (event) => {
          this.node.post(event);
        },
        timing: host.timing,
        scheduler: host.scheduler,
        memory: host.memory.state.share('calls to learners', host.memory.state.max / 4),
        onConfiguration: (newest) => {
          this.#reconfigure(newest);
        },
        onMembers: (members) => {
          this.#adoptMembers(members);
        },
        zone: config.zone,
        onHearsay: (reported) => {
          if (isNewer(reported, host.later)) void this.#configurationFinder.check(reported);
        },
      },
    );
  }

  #makeNode(self: ProposerNodeOptions['self'], quorum: QuorumSystem, ports: RolePorts): ProposerNode {
    const { host, links } = this;
    const config = this.#config;
    const options: ProposerNodeOptions = {
      self,
      quorum,
      proposers: links.peers.known,
      machine: machineOptions(config, host.memory.state.max),
      openMs: config['call.deadline'],
      timing: host.timing,
      proposalsMax: config['proposals.in-flight.max'],
      history: {
        proposalsMax: config['history.proposals'],
        wallNow: Date.now,
        steadyNow: () => host.clock.now(),
      },
    };
    return new ProposerNode(options, {
      clock: host.clock,
      random: ports.random ?? realRandom,
      log: host.log,
      soon: setImmediate,
      newId,
      toAcceptor: (acceptor, message) => {
        links.acceptors.send(acceptor, message);
      },
      toPeer: (proposer, message) => {
        links.peers.send(proposer, message);
      },
      loadSessions: (log, slot) => {
        links.learners.loadSessions(log, slot);
      },
      readSlot: (log, slot) => {
        links.learners.readSlot(log, slot);
      },
      stoppedBecause: (log) => links.learners.stoppedBecause(log),
      onTurnEnd: () => {
        links.acceptors.flush();
      },
      note: this.#metrics.note,
      trace: this.#trace,
      onFatal: (error) => {
        ports.onFatal('the proposer broke an invariant', error);
      },
    });
  }

  #status(): StatusParts {
    return {
      header: this.host.header,
      machine: this.node.machine,
      process: this.host.process(),
      queues: [...this.#queues(), ...this.host.queues()],
      links: this.links.rows(this.#config['heartbeat.interval']),
    };
  }

  #queues(): Queue[] {
    const limit = this.#config['proposals.in-flight.max'];
    const { machine, ownSessions, intake } = this.node;
    return [
      { name: 'proposals.in-flight.max', length: machine.pending + intake.waiting, limit, refused: 0 },
      { name: 'session.waiting', length: ownSessions.waiting, limit, refused: 0 },
      { name: 'logs.waiting', length: intake.waiting, limit, refused: 0 },
    ];
  }

  /** The readiness check for the acceptors. Returns true, or the reason for failing. */
  #reachesAcceptors(): true | string {
    const { links } = this;
    const { machine } = this.node;
    const isLed = (): boolean => machine.ledCount > 0 || machine.peers().some((peer) => peer.alive && peer.led > 0);
    const { connected } = links.acceptors;
    const { quorum } = machine;
    // Stay ready with only a phase-2 quorum as long as some log has a leader. Probes fail without a phase-1 quorum, but
    // an existing leader keeps working, so clients need not go elsewhere.
    if (!quorum.isPhase1(connected) && quorum.isPhase2(connected) && isLed()) return true;
    // Check the connections before the probes. Both fail in this case, but only the connections give the cause.
    if (!hasBothQuorums(quorum, connected))
      return `connected to ${bitCount(connected)} of ${quorum.size} (${quorum.name}); ${links.acceptors.troubles().join('; ')}`;
    if (machine.failedProbes < FAILED_PROBES_MAX) return true;
    return `the last ${machine.failedProbes} probes were not answered by a quorum (${quorum.name})`;
  }

  /**
   * Returns the leader to suggest to clients. This proposer names itself only if it reaches a quorum: an idle leader
   * that is partitioned off does not learn of its successor, and would keep attracting clients.
   */
  #leaderForClients(log: string): number | undefined {
    const { machine } = this.node;
    const leader = machine.leaderOf(log);
    if (leader !== this.#config.id) return leader;
    return this.#reachesAcceptors() === true && machine.quorum.isPhase2(this.links.acceptors.responsive)
      ? leader
      : undefined;
  }

  #readiness(): Omit<RolePages, 'status'> {
    const { links, node } = this;
    const { machine } = node;
    return {
      checks: {
        running: () => (machine.isDraining ? 'it is stopping' : true),
        acceptors: () => this.#reachesAcceptors(),
        learners: () => {
          if (links.learners.reachable > 0) return true;
          const trouble = links.learnersTrouble;
          return `no learner answers (--learners)${trouble === undefined ? '' : `; ${trouble}`}`;
        },
      },
      others: () => links.others(),
      reaches: (role, id) => links.rows().find((row) => row.role === role && row.id === id)?.connected,
    };
  }

  #exposeGauges(metrics: ProposerMetrics): void {
    const { links, node } = this;
    const { machine } = node;
    metrics.gauges({
      ended: (protocol, outcome) => node.history.countOf(protocol, outcome),
      inFlight: () => sumsOf(machine).inFlight,
      queued: () => sumsOf(machine).queued,
      pending: () => machine.pending + node.intake.waiting,
      pendingMax: () => this.#config['proposals.in-flight.max'],
      leaderless: () => sumsOf(machine).leaderless,
      waiting: () => node.ownSessions.waiting,
      waitingForLogs: () => node.intake.waiting,
      led: () => machine.ledCount,
      peersAlive: () => node.livePeers().length,
      // The connection to a paused acceptor stays open, so these count only acceptors that answer heartbeats.
      acceptorsConnected: () => bitCount(links.acceptors.responsive),
      isConnected: (position) => (links.acceptors.responsive & (1 << position)) !== 0,
      hasQuorum: (phase) => machine.quorum[phase === 'prepare' ? 'isPhase1' : 'isPhase2'](links.acceptors.responsive),
      stoppedLogs: () => machine.stopped.size,
      learnersReachable: () => links.learners.reachable,
    });
  }
}

/** Derives the options of the Paxos core from the settings. `stateBytes` is the memory that the core may use. */
function machineOptions(config: ProposerConfig, stateBytes: number): ProposerNodeOptions['machine'] {
  return {
    silenceMsMin: silenceMsOf(config),
    silenceMsMax: (4 / 3) * silenceMsOf(config),
    fastMs: config['fast.timeout'],
    fastRecovery: config['fast.recovery'],
    fastCollisionsMax: config['fast.collisions.max'],
    pipeline: config.pipeline,
    tableBytesMax: (3 / 4) * stateBytes,
    abandonedBytesMax: stateBytes / 4,
    probeMs: config['probe.interval'],
  };
}
