/** Assembles a running acceptor from its data directory, core, gRPC services and readiness checks. */
import { RETENTION_LOG } from '#shared/machine/machines.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { markRefused, requireUnrefused } from '#shared/journal/index.ts';
import type { Core } from '../core.ts';
import { Configurations } from '../reconfiguration/configurations.ts';
import type { ConfigurationsPorts } from '../reconfiguration/configurations.ts';
import { unavailable } from '../membership.ts';
import { resolveAddresses } from '#shared/membership/member-list.ts';
import { explain, withCode } from '#shared/membership/refusals.ts';
import type { Refusal } from '#shared/membership/refusals.ts';
import { AcceptorTrace } from '../trace.ts';
import { ACCEPTORS_MIN, type QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import { newId, newIncarnation, realRandom, within } from '#shared/process/clock.ts';
import { configurationId } from '#shared/host/configuration.ts';
import { createDirectory } from '#shared/host/discovery/create-directory.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { Host } from '#shared/host/host.ts';
import type { RolePages, RolePorts, RunningRole } from '#shared/host/host.ts';
import { requireComplete } from '#shared/process/files.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import { watchDisk } from '#shared/process/watched.ts';
import type { Member } from '#shared/host/member.ts';
import type { Disk } from '#shared/base/disk.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import type { AcceptorServiceStatusResponse } from '#shared/wire/gen/synod/v1/acceptor_service.ts';
import { Role } from '#shared/wire/gen/synod/v1/common.ts';
import type { Link, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { logsMaxOf, type AcceptorConfig } from '../config.ts';
import { configurationService } from './configuration-service.ts';
import { Followers } from '../followers.ts';
import { ListedAcceptors } from './listed-acceptors.ts';
import { MemberChanges } from './member-changes.ts';
import { listConnected } from '../members/reconciler.ts';
import { countMissingHolders, judgeZones } from '../members/survival.ts';
import { ListedProposers } from './listed-proposers.ts';
import { acceptorActivity, acceptorMetrics, callMetrics } from '../metrics.ts';
import type { AcceptorMetrics } from '../metrics.ts';
import { Peers } from './peers.ts';
import { openDataDirectory } from '../data-directory.ts';
import { acceptorService } from './service.ts';
import { Sessions } from '../sessions.ts';
import type { FollowerPorts } from '../followers.ts';
import { divideMemory, type Limits } from '../limits.ts';
import type { Directory } from '#shared/host/discovery/directory.ts';
import { overQuota, statusResponse } from './status.ts';
import { timedDisk } from './timed-disk.ts';
import type { TimedDisk } from './timed-disk.ts';
import { objectionsTo } from './reach.ts';

/** Interval at which idle connections to other acceptors are closed, in milliseconds. */
const UNUSED_MS = 2_000;
/**
 * Another acceptor is shown as disconnected after this many milliseconds without a response. Normally it answers a call
 * every second.
 */
const DISCONNECTED_MS = 15_000;
/**
 * Time limits during shutdown, in milliseconds: for answering the messages already received, and for reporting the last
 * journal position to the other acceptors.
 */
const DRAIN_MS = 500;
const ANNOUNCE_MS = 300;
/**
 * When a sync has been pending for this many milliseconds, the acceptor reports its disk as stalled and is not ready,
 * because all promises and votes wait for that sync.
 */
const SYNC_MS_MAX = 5_000;
/** The acceptor reports that it is not ready when its event loop lags by this many milliseconds. */
const LAG_MS_MAX = 1_000;

export interface RunningAcceptor extends RunningRole {
  readonly host: Host;
  readonly configurations: Configurations;
  /** The acceptor's core in the newest configuration. Throws UNAVAILABLE if it is not a member of that one. */
  readonly core: Core;
  /** The streams of proposers and of learners. */
  readonly sessions: Sessions;
  readonly followers: Followers;
  /** Stops immediately, without draining or reporting the journal position to the other acceptors. */
  abandon(): Promise<void>;
}

/** An opened data directory, locked by this process. */
export interface Data {
  readonly disk: Disk;
  readonly release: () => Promise<void>;
}

/**
 * Opens and locks the data directory. Throws FAILED_PRECONDITION if it is unusable or locked by another process.
 * `onLost` is called if the lock or a segment file is later removed or replaced; the process must then end.
 */
export async function openData(path: string, onLost: (reason: string) => void = () => undefined): Promise<Data> {
  requireComplete(path);
  const directory = await openDirectoryDisk(path);
  const lock = await lockDirectory(path, onLost);
  const { disk, unwatch } = watchDisk(directory, path, '.seg', onLost);
  return {
    disk,
    release: () =>
      lock
        .release()
        .finally(unwatch)
        .finally(() => directory.close()),
  };
}

/**
 * Starts an acceptor on a disk, and resolves once its server listens. It votes only after its membership is confirmed,
 * which `/readyz` shows.
 */
export async function startAcceptor(config: AcceptorConfig, disk: Disk, ports: RolePorts): Promise<RunningAcceptor> {
  const acceptor = new AcceptorProcess(config, ports);
  try {
    await acceptor.start(disk);
    return acceptor;
  } catch (error) {
    await acceptor.abandon();
    throw error;
  }
}

class AcceptorProcess implements RunningAcceptor {
  readonly #config: AcceptorConfig;
  readonly #ports: RolePorts;
  readonly #self: Header;
  readonly #host: Host;
  readonly #metrics: AcceptorMetrics;
  readonly #peers: Peers;
  readonly #streams: FollowerPorts;
  readonly #limits: Limits;
  /** The addresses from the `proposers` and `learners` settings, either fixed or resolved through DNS. */
  readonly #named: Readonly<Record<'proposer' | 'learner', Directory | undefined>>;
  readonly #proposers: ListedProposers;
  readonly sessions: Sessions;
  readonly followers: Followers;
  #disk: TimedDisk | undefined;
  /** Set before the journals are read, so that a failed start can close it. Check `#isRead` before using its state. */
  #own: Configurations | undefined;
  #isRead = false;
  #lacksSpace = false;

  constructor(config: AcceptorConfig, ports: RolePorts) {
    const { cluster, id, acceptors } = config;
    const quorum = quorumOf(config);
    const configuration = configurationId(cluster, [...acceptors.keys()], quorum.setting);
    this.#config = config;
    this.#ports = ports;
    this.#self = { cluster, configuration, role: 'acceptor', id, incarnation: undefined };
    this.#host = new Host({ header: this.#self, quorum, config, ports });
    this.#metrics = acceptorMetrics(this.#host.metrics);
    this.#peers = new Peers(this.#host);
    const later = (): Configurations['later'] => this.#own?.later;
    this.#limits = divideMemory(this.#host.memory, this.#host.timing);
    const streams: FollowerPorts = {
      get expected() {
        return { cluster, configuration: later()?.id ?? configuration };
      },
      later,
      onOvertaken: (hello) => this.#own?.onLearnerAhead(hello),
      core: () => this.core,
      members: () => this.configurations.members,
      dropped: this.#metrics.dropped,
      windowBytes: this.#limits.windowBytes,
      timing: this.#host.timing,
      log: ports.log,
      clock: this.#host.clock,
    };
    this.#streams = streams;
    this.#named = {
      proposer: config.proposers && createDirectory(config.proposers, 'proposer', config, ports.log),
      learner: config.learners && createDirectory(config.learners, 'learner', config, ports.log),
    };
    this.#proposers = new ListedProposers((id) => this.#addresses('proposer').get(id), this.#host);
    this.sessions = new Sessions(streams, (owner) => this.#proposers.isAtAddress(owner));
    this.followers = new Followers(streams);
  }

  get host(): Host {
    return this.#host;
  }

  get address(): string {
    return this.#host.address;
  }

  get http(): string {
    return this.#host.http;
  }

  get configurations(): Configurations {
    if (this.#own === undefined || !this.#isRead) throw new SynodError('UNAVAILABLE', 'the journal is being read');
    return this.#own;
  }

  get core(): Core {
    const own = this.configurations;
    if (own.core !== undefined) return own.core;
    throw unavailable(own, own.refusal ?? { kind: 'stopping' });
  }

  async start(disk: Disk): Promise<void> {
    const host = this.#host;
    await host.servePages({
      ...this.#readiness(),
      status: () => (this.#isRead ? toJson(this.#status()) : { notReady: host.notReady() }),
    });
    const own = await this.#restore(disk);
    this.#watchSpace(disk);
    if (own.later !== undefined) host.adopt(own.later);
    for (const named of Object.values(this.#named)) named?.watch({ onMember: () => undefined, answers: () => false });
    const changes = new MemberChanges(own, this.followers, this.#peers, this.#self);
    await host.serve({
      services: [
        acceptorService({
          own,
          present: this.#streams,
          self: host.header,
          listed: new ListedAcceptors(host),
          peers: this.#peers,
          sessions: this.sessions,
          followers: this.followers,
          changes,
          status: async () => ({ ...this.#status(), activity: await acceptorActivity(host.metrics) }),
        }),
        configurationService(own, changes, this.#config.cluster, () => this.followers.size > 0),
      ],
      facing: 'roles',
      onInvariant: (error) => {
        own.stopSending();
        this.#ports.onFatal('an invariant broke', error);
      },
      onAnswered: callMetrics(host.metrics),
    });
    this.#exposeGauges(own);
    host.every(UNUSED_MS, () => {
      this.#peers.closeUnused();
    });
    own.start();
    host.started();
  }

  async stop(graceMs: number): Promise<void> {
    const own = this.configurations;
    const ms = Math.min(graceMs, DRAIN_MS);
    await this.#host.stop({
      drain: async () => {
        await own.drain(ms);
        this.followers.sendAll();
        if (own.core !== undefined) await this.#announce(own.core);
      },
      callsMs: ms,
      close: () => this.#close(),
    });
  }

  /** Stops immediately. Also releases whatever a failed `start` had opened. */
  async abandon(): Promise<void> {
    await this.#host.stop({ callsMs: 0, close: () => this.#close() });
  }

  async #close(): Promise<void> {
    for (const named of Object.values(this.#named)) named?.stop();
    this.#proposers.close();
    await this.#own?.close();
    this.#peers.close();
  }

  /**
   * Reports the last journal position to the other acceptors, so that they can detect a restart from an older copy of
   * this disk (R5).
   */
  async #announce(core: Core): Promise<void> {
    try {
      await within(this.#host.clock, ANNOUNCE_MS, core.membership.announce());
    } catch (error) {
      this.#ports.log.warn(
        { error: messageOf(error) },
        'could not report the end of the journal to the other acceptors',
      );
    }
  }

  async #restore(disk: Disk): Promise<Configurations> {
    const { log, onFatal } = this.#ports;
    const config = this.#config;
    const { cluster, configuration, id } = this.#self;
    const segmentBytes = config['journal.segment.bytes'];
    const isSegment = (name: string): boolean => name.endsWith('.seg');
    const timed = timedDisk(disk, this.#host.clock, isSegment, this.#metrics.synced);
    this.#disk = timed;
    await requireUnrefused(disk);
    const data = await openDataDirectory(
      timed,
      {
        cluster,
        configuration,
        id,
        segmentBytes,
        bytesMax: config['journal.bytes.max'],
        // The reserve must cover the write queue: with a slow disk, queued entries may have to be written above the
        // limit before a trim can free anything.
        reserveBytes: segmentBytes + Math.max(segmentBytes, this.#limits.queueBytes),
        machine: { graceMs: config['leader.grace'] },
        space: { logsMax: logsMaxOf(config), relief: RETENTION_LOG },
      },
      {
        newId,
        onOpened: ({ journal: { newest, first }, verdict }) => {
          log[verdict.kind === 'torn' ? 'warn' : 'info'](
            { verdict, newest, first },
            `the journal is open: ${verdict.kind}`,
          );
        },
        onUnrepaired: () => {
          log.warn(
            {},
            'identity.json or its copy was damaged or missing, and there is no space to replace it. Free some before the acceptors are changed; the next start repairs what is left',
          );
        },
        onDamagedReserve: (configuration) => {
          log.warn({ configuration }, 'an unused journal was damaged, and is made anew: check the disk');
        },
        onJournalFailed: (error) => {
          this.#own?.stopSending();
          onFatal('the journal could not be written (R4)', error);
        },
      },
    );
    const own = new Configurations(
      data,
      {
        id,
        first: { id: configuration, quorum: quorumOf(config).setting, addresses: config.acceptors },
        incarnation: newIncarnation(),
        replaceAfterMs: config['replace.after'],
        limits: this.#limits,
        members: { ...this.#named, zone: config.zone, holdersMin: config['trim.holders'] },
      },
      this.#ownPorts(),
    );
    this.#own = own;
    await own.open();
    this.#isRead = true;
    log.info({ logs: own.core?.machine.state.logCount ?? 0 }, 'the journal is replayed');
    return own;
  }

  /**
   * Polls the free disk space, which the plan of a reconfiguration reports. Only one query runs at a time, because each
   * would block a thread while the disk hangs.
   */
  #watchSpace({ freeBytes }: Disk): void {
    let asking: Promise<void> | undefined;
    const look = (): void => {
      asking ??= freeBytes?.()
        .catch(() => undefined)
        .then((free = Infinity) => {
          this.#lacksSpace = free < this.#config['journal.segment.bytes'];
          asking = undefined;
        });
    };
    look();
    this.#host.every(this.#host.timing.tickMs, look);
  }

  #ownPorts(): ConfigurationsPorts {
    const { log, onFatal, random = realRandom } = this.#ports;
    return {
      clock: this.#host.clock,
      scheduler: this.#host.scheduler,
      wallNow: Date.now,
      lacksSpace: () => this.#lacksSpace,
      random,
      log,
      proposers: this.sessions,
      learners: this.followers,
      trace: new AcceptorTrace(this.#host.tracer, (token) => this.followers.learnerOf(token)),
      soon: setImmediate,
      peer: (acceptor, address) => this.#peers.peer(acceptor, address),
      unreached: (change) => objectionsTo(change, (role) => this.#addresses(role), this.#host),
      connected: () => listConnected(this.sessions, this.followers),
      onMembers: () => {
        this.sessions.onMembers();
        this.followers.onMembers();
      },
      note: this.#metrics.note,
      recorded: this.#metrics.recorded,
      busy: this.#metrics.busy,
      onVoting: () => undefined, // the readiness checks notice it
      onChanged: (newest) => {
        this.#host.adopt(newest);
        this.sessions.endAll(newest);
        this.followers.endAll(newest);
      },
      // Unlike `onFatal`, a refusal shuts down gracefully, so that the other acceptors still receive the responses that
      // explain the disagreement.
      onRefused: (reason, finding) => void this.#refuse(reason, finding === 'behind'),
      onFatal: (reason, error) => {
        this.#own?.stopSending();
        onFatal(reason, error);
      },
    };
  }

  /**
   * Ends the process after its disk was refused; the acceptor has already stopped sending. With `isLasting`, first
   * writes a marker file that makes every later start fail too.
   */
  async #refuse(reason: string, isLasting: boolean): Promise<void> {
    if (isLasting && this.#disk !== undefined)
      await markRefused(this.#disk, reason).catch((error: unknown) => {
        this.#ports.log.error(
          { error: messageOf(error) },
          'the refusal may not be stored: do not start on this disk again',
        );
      });
    this.#host.refuse(reason);
  }

  #addresses(role: 'proposer' | 'learner'): ReadonlyMap<number, string> {
    return resolveAddresses(this.configurations.members.list, role, this.#named[role]?.members ?? new Map());
  }

  /** The other acceptors of the newest configuration. */
  #others(): Member[] {
    const own = this.#own;
    const endpoints = (own?.later?.members ?? own?.listed ?? []).filter(({ acceptor }) => acceptor !== own?.acceptor);
    return endpoints.map((endpoint) =>
      this.#peers.member(endpoint.acceptor, own?.addressOf(endpoint) ?? endpoint.address),
    );
  }

  /**
   * Builds the readiness checks. To be ready, this process must also have been found by the proposers and learners that
   * are connected to other acceptors.
   */
  #readiness(): Omit<RolePages, 'status'> {
    const { eventLoop } = this.#host;
    return {
      checks: {
        journal: () => (this.#isRead ? true : 'is being read'),
        member: () => {
          if (!this.#isRead) return 'not yet known';
          const { refusal, silentBecause = '' } = this.configurations;
          return refusal === undefined || withCode(silentBecause, refusal.kind);
        },
        complete: () => this.#stillToCopy ?? true,
        disk: () => this.#diskTrouble ?? true,
        'event-loop': () => (eventLoop.lagMs < LAG_MS_MAX ? true : `${eventLoop.lagMs.toFixed(0)} ms late`),
      },
      others: () => this.#others().map((peer) => peer.statusSource()),
      reaches: (role, id) => {
        if (role === Role.ROLE_ACCEPTOR) return undefined;
        return this.#links().some((link) => link.role === role && link.id === id);
      },
      isPatient: true,
    };
  }

  /**
   * Describes the progress of the state transfer; undefined if there is none. A member that is still copying can vote,
   * but depends on the other acceptors' disks. Reporting it as not ready keeps a node drain or rolling update from
   * taking one of those down.
   */
  get #stillToCopy(): string | undefined {
    if (!this.#isRead) return undefined;
    const { isMember, isComplete, number, copied, logs, speaks, trouble } = this.configurations.standing;
    if (!isMember || isComplete) return undefined;
    const stuck = speaks && trouble !== '' ? `; ${trouble}` : '';
    const done = logs === 0 ? 'it has listed no logs to copy so far' : `it has copied ${copied} of ${logs} logs`;
    return `not yet; ${done} for configuration ${number}${stuck}`;
  }

  /** A 'disk-stalled' refusal if a sync is overdue; otherwise undefined. */
  get #stall(): Refusal | undefined {
    const ms = this.#disk?.syncingMs ?? 0;
    return ms < SYNC_MS_MAX ? undefined : { kind: 'disk-stalled', ms };
  }

  get #diskTrouble(): string | undefined {
    return this.#stall && explain({ acceptor: this.#config.id, disk: '' }, this.#stall);
  }

  #status(): AcceptorServiceStatusResponse {
    const own = this.configurations;
    return statusResponse(this.#host, own, {
      journalBytesMax: this.#config['journal.bytes.max'],
      proposers: this.sessions.working(),
      learners: this.followers.working(),
      queues: this.#queues(own.core),
      links: this.#links(),
      syncMs: this.#disk?.syncMs,
      silentBecause: own.silentBecause ?? this.#diskTrouble,
      refusal: own.refusal ?? this.#stall,
    });
  }

  #queues(core: Core | undefined): Queue[] {
    const streams = [...this.sessions.status(), ...this.followers.status()].map(({ queuedBytes }) => queuedBytes);
    return [
      {
        name: 'journal.queue.bytes',
        length: core?.node.queuedBytes ?? 0,
        limit: this.#limits.queueBytes,
        refused: core?.busy ?? 0,
      },
      // Each stream has its own send queue. Report the longest.
      {
        name: 'stream.queue.bytes',
        length: Math.max(0, ...streams),
        limit: this.#limits.windowBytes,
        refused: 0,
      },
    ];
  }

  #links(): Link[] {
    const links = this.#others().map((peer) => peer.link((peer.heardMsAgo ?? Infinity) < DISCONNECTED_MS));
    const now = this.#host.clock.now();
    const heard = (at: number) => ({ connected: true, heardMsAgo: Math.max(0, Math.round(now - at)) });
    for (const { proposer, peer, queuedBytes, lastFrameAt } of this.sessions.status())
      links.push({ role: Role.ROLE_PROPOSER, id: proposer, address: peer, ...heard(lastFrameAt), queuedBytes });
    for (const { learner, peer, queuedBytes, lastFrameAt } of this.followers.status())
      links.push({ role: Role.ROLE_LEARNER, id: learner, address: peer, ...heard(lastFrameAt), queuedBytes });
    return links;
  }

  #exposeGauges(own: Configurations): void {
    const bytes = (): number => own.core?.journal.bytes ?? 0;
    this.#metrics.gauges({
      journal_bytes: bytes,
      journal_bytes_max: () => this.#config['journal.bytes.max'],
      journal_segments: () => Math.ceil(bytes() / this.#config['journal.segment.bytes']),
      journal_queued_bytes: () => own.core?.journal.queuedBytes ?? 0,
      journal_has_room: () => Number(own.core?.journal.hasRoom ?? true),
      // Report 0 when the whole journal is full: all logs are refused then, and `journal_has_room` shows that.
      refused_logs: () => (own.core?.journal.hasRoom === true ? overQuota(own.core).length : 0),
      held_messages: () => own.core?.node.held ?? 0,
      logs: () => own.core?.machine.state.logCount ?? 0,
      logs_max: () => logsMaxOf(this.#config),
      speaks: () => Number(own.silentBecause === undefined),
      spare: () => Number(own.core === undefined && !own.standing.isMember),
      complete: () => Number(own.standing.isComplete),
      logs_to_copy: () => {
        const { isComplete, logs, copied } = own.standing;
        return isComplete ? 0 : Math.max(0, logs - copied);
      },
      sessions: () => this.sessions.size,
      followers: () => this.followers.size,
      holders_missing: () => {
        const state = own.core?.machine.state;
        return state === undefined ? 0 : countMissingHolders(state, this.followers.working());
      },
      followers_behind: () => this.followers.behind,
    });
    this.#metrics.zones(() => judgeZones(own, this.sessions.working(), this.followers.working()));
  }
}

/**
 * Returns the quorum system's name and canonical setting. The acceptor needs them only for its status, and to refuse
 * callers that use a different one.
 */
function quorumOf({ quorum, acceptors }: AcceptorConfig): Pick<QuorumSystem, 'name' | 'setting'> {
  if (acceptors.size < ACCEPTORS_MIN) return { name: quorum, setting: quorum };
  return quorumSystem(quorum, [...acceptors.keys()]);
}

/** Converts a message to plain JSON data for `/status.json`, with bytes as hex strings. */
function toJson(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString('hex');
  if (Array.isArray(value)) return value.map(toJson);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, toJson(inner)]));
}
