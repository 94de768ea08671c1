/**
 * What every role's process runs around the role itself: metrics, the event-loop monitor, injected faults, tracing, the admin pages,
 * a gRPC server with the services that all roles share, readiness, and an orderly stop.
 *
 *   new Host ─▶ servePages (so that a long start can be watched) ─▶ serve ─▶ started … ─▶ stop
 *
 * One set of readiness checks feeds `/readyz`, gRPC health and `Status`.
 */
import { memoryOf } from '../base/budget.ts';
import type { Budget, Memory } from '../base/budget.ts';
import { Scheduler } from '../base/scheduler.ts';
import { timingOf } from '../base/timing.ts';
import type { Timing } from '../base/timing.ts';
import { shortened, SynodError } from '../base/errors.ts';
import { quorumOf } from '../membership/configuration.ts';
import type { Configuration } from '../membership/configuration.ts';
import type { QuorumSystem } from '../paxos/quorum/quorum.ts';
import { everyBeat } from '../base/ticker.ts';
import type { Tracer } from '../trace/tracer.ts';
import type { Clock, Random } from '../base/clock.ts';
import type { Log } from '../base/log.ts';
import { writeConfiguration } from '../wire/codec/configuration.ts';
import type { Caller, Header } from '../wire/codec/header.ts';
import type { Process, Queue } from '../wire/gen/synod/v1/common.ts';
import { isOperation } from '../wire/rights.ts';
import type { Rights } from '../wire/rights.ts';
import { serveAdmin } from '../rpc/admin.ts';
import type { AdminServer, Checks } from '../rpc/admin.ts';
import { realClock } from '../process/clock.ts';
import { httpAddress } from './settings.ts';
import { hostPortText } from '../process/config/values.ts';
import { Arrival } from './discovery/arrival.ts';
import type { ArrivalOptions } from './discovery/arrival.ts';
import { OwnAddress } from './discovery/own-address.ts';
import { Referral } from './discovery/referral.ts';
import { Faults } from '../rpc/faults/faults.ts';
import type { CallHead } from '../rpc/guard.ts';
import { connectionsMaxOf } from '../rpc/descriptors.ts';
import { serve } from '../rpc/serve.ts';
import type { LimitSettings, RunningServer, ServeOptions } from '../rpc/serve.ts';
import { EventLoop } from '../process/telemetry/event-loop.ts';
import { defaultMemoryBytes, youngSpaceAdvice } from '../process/heap.ts';
import { Member } from './member.ts';
import type { Membership, MemberRole } from '../rpc/membership.ts';
import { StoreDoors } from '../rpc/store-doors.ts';
import type { Door, StoreDoorsConfig } from '../rpc/store-doors.ts';
import { membershipOf } from '../rpc/membership-of.ts';
import type { MembershipConfig } from '../rpc/membership-of.ts';
import { Metrics } from '../process/telemetry/metrics.ts';
import { Tracing } from './tracing.ts';
import { VERSION } from '../process/version.ts';
import { Admission } from '../rpc/server/admission.ts';
import { REFUSALS } from '../rpc/server/limits.ts';
import type { Refusal } from '../rpc/server/limits.ts';

/** What a role's process gives to the role. */
export interface RolePorts {
  readonly log: Log;
  /** The process must end at once, with a failure (R4). */
  readonly onFatal: (reason: string, error: unknown) => void;
  /** The process must end, and each new start would end in the same way until an operator acts. */
  readonly onRefused: (reason: string) => void;
  readonly clock?: Clock;
  readonly random?: Random;
  /** A file with the descriptors of the protocol. If it is given, the process serves gRPC reflection. */
  readonly reflectionFile?: string;
  /** The role runs in somebody else's process, which it does not measure. Default false. */
  readonly isEmbedded?: boolean;
}

/** A role that runs. */
export interface RunningRole {
  /** The addresses of gRPC and of the admin pages, with the ports that were bound. */
  readonly address: string;
  readonly http: string;
  /** Ends the role in order. Work in progress gets up to `graceMs`. */
  stop(graceMs: number): Promise<void>;
}

/** The settings that a host reads; all roles have them (`commonSettings`). */
export interface HostConfig extends Partial<LimitSettings>, MembershipConfig, StoreDoorsConfig {
  readonly faults: boolean;
  readonly 'call.deadline': number;
  readonly memory?: number | undefined;
  readonly 'heartbeat.interval'?: number;
  readonly 'round.timeout'?: number;
}

export interface HostOptions {
  /** This process, as its messages name it. */
  readonly header: Header;
  /** The quorum system, for `Status`. */
  readonly quorum: Pick<QuorumSystem, 'name' | 'setting'>;
  readonly config: HostConfig;
  readonly ports: RolePorts;
}

/** What the admin pages show of a role, and when the role is ready. */
export interface RolePages extends Pick<ArrivalOptions, 'others' | 'reaches' | 'isPatient'> {
  readonly checks: Checks;
  /** The content of `/status.json`: plain data. */
  readonly status: () => unknown;
}

/** What a role serves by gRPC. */
export type RoleServices = Pick<
  ServeOptions,
  'facing' | 'services' | 'toStatus' | 'onInvariant' | 'onAnswered' | 'cluster'
>;

/** How a role ends. */
export interface RoleEnd {
  /** Answers what was taken in, while the servers still run. */
  readonly drain?: () => Promise<unknown>;
  /** Milliseconds that calls in progress get after that. */
  readonly callsMs: number;
  /** Ends the role's own work. No call arrives any more. */
  readonly close: () => Promise<void> | void;
}

/** How long answers may take to leave when the process must end. Milliseconds. */
const LAST_ANSWERS_MS = 200;

export class Host {
  /** This process, as its messages name it; and what it expects of the headers of others. */
  readonly header: Header & { hasChanged?: boolean };
  readonly log: Log;
  readonly clock: Clock;
  readonly timing: Timing;
  readonly memory: Memory;
  readonly scheduler = new Scheduler({ now: () => performance.now(), nextTick: setImmediate });
  readonly metrics: Metrics;
  readonly eventLoop: EventLoop;
  readonly faults: Faults;
  readonly membership: Membership;
  /** Of the ports of `serveClients`. */
  readonly storeDoors: StoreDoors;
  readonly #options: HostOptions;
  readonly #tracing: Tracing;
  readonly #startedAt: number;
  readonly #timers: (() => void)[] = [];
  #quorum: HostOptions['quorum'];
  #later: Configuration | undefined;
  #checks: Checks = {};
  #arrival: Arrival | undefined;
  #referral: Referral | undefined;
  #pages: AdminServer | undefined;
  /** One for each port; the first is for clients. */
  readonly #servers: RunningServer[] = [];
  /** Those of the role itself, whose gRPC health follows its readiness. */
  readonly #ownServers: RunningServer[] = [];
  readonly #admission: Admission;
  #isStopping = false;

  constructor(options: HostOptions) {
    const { header, config, ports } = options;
    const { log, clock = realClock } = ports;
    // Every role hashes whole values at fast ballots.
    this.#options = options;
    this.header = { ...header };
    this.#quorum = options.quorum;
    this.log = log;
    this.clock = clock;
    this.timing = timingOf(config['heartbeat.interval'], config['round.timeout']);
    this.memory = memoryOf(config.memory ?? defaultMemoryBytes(), log, clock);
    this.#admission = new Admission(this);
    this.#startedAt = clock.now();
    this.metrics = new Metrics({ role: header.role, id: header.id, isEmbedded: ports.isEmbedded === true });
    this.eventLoop = new EventLoop(clock, header.role, this.metrics);
    this.#tracing = new Tracing({ self: header, log, metrics: this.metrics, clock });
    const renew = (): void => {
      for (const each of [...this.#servers, this.#pages]) each?.renew();
    };
    this.membership = membershipOf(config, header, this.metrics, log, renew);
    try {
      this.storeDoors = new StoreDoors(config, this.membership, log, renew);
    } catch (error) {
      this.membership.close?.();
      throw error;
    }
    this.faults = new Faults({ on: config.faults, self: header, log, metrics: this.metrics, clock });
    exposeLoad(this.metrics, this.memory, () => this.#admission.waitingBytes, this.#servers);
    exposeConfiguration(this.metrics, () => this.#later?.number ?? 1);
  }

  get tracer(): Tracer {
    return this.#tracing.tracer;
  }

  /** Where gRPC is served; before `serve` the address as it was set. */
  get address(): string {
    return this.#servers[0]?.address ?? hostPortText(this.#options.config.listen);
  }

  /** Where the admin pages are served. */
  get http(): string {
    return this.#pages?.address ?? hostPortText(httpAddress(this.#options.config));
  }

  get uptimeMs(): number {
    return this.clock.now() - this.#startedAt;
  }

  /** The newest configuration; undefined while that is the first, which the settings name. */
  get later(): Configuration | undefined {
    return this.#later;
  }

  /** The role goes on in a later configuration (R17), or a standby in the first one of another cluster. */
  adopt(configuration: Configuration): void {
    this.#later = configuration.number === 1 ? undefined : configuration;
    this.#quorum = quorumOf(configuration);
    this.header.hasChanged = this.#later !== undefined;
  }

  /** Why the role cannot do its job now; empty when it can. */
  notReady(): string[] {
    return this.failedChecks().map(({ text }) => text);
  }

  /** Programs go by the name; the text is for people. */
  failedChecks(): { readonly name: string; readonly text: string }[] {
    if (this.#isStopping) return [{ name: 'running', text: 'running: it is stopping' }];
    return Object.entries(this.#checks).flatMap(([name, check]) => {
      const result = check();
      return result === true ? [] : { name, text: shortened(`${name}: ${result}`) };
    });
  }

  /** The part of `Status` that all roles share. */
  process(): Process {
    const [quorum, later, failed] = [this.#quorum, this.#later, this.failedChecks()];
    return {
      version: VERSION,
      uptimeMs: Math.round(this.uptimeMs),
      address: this.address,
      notReady: failed.map(({ text }) => text),
      failedChecks: failed.map(({ name }) => name),
      ...this.faults.status(),
      quorum: quorum.name,
      quorumSetting: quorum.setting,
      ...(later !== undefined && { configuration: writeConfiguration(later) }),
    };
  }

  /** The shares of the memory budget in bytes, for `Status`. */
  queues(): Queue[] {
    const refused = refusedAt(this.#servers, 'memory');
    return sharesOf(this.memory).map((share) => ({
      name: `memory.${share.name}`,
      length: share.used,
      limit: share.max,
      refused: share === this.memory.requests ? refused : 0,
    }));
  }

  /** Serves the admin pages. Throws SynodError when it cannot listen. */
  async servePages({ checks, status, ...arrival }: RolePages): Promise<void> {
    const { header, log, clock, timing } = this;
    const reachesAcceptors = (): boolean => checks['acceptors']?.() === true;
    const found = new Arrival({ ...arrival, reachesAcceptors, role: header.role, id: header.id, clock, timing, log });
    this.#arrival = found;
    const refer = (): void => {
      log.info({ notReady: this.notReady() }, 'clients that came through a balancer are told to connect again');
      for (const each of this.#servers) each.refer();
    };
    // No acceptor can stand in for another one.
    if (header.role !== 'acceptor')
      this.#referral = new Referral({ role: header.role, others: arrival.others, clock, timing, refer });
    this.#checks = { ...checks, found: () => found.check() };
    this.#pages = await serveAdmin({
      address: httpAddress(this.#options.config),
      metrics: this.metrics,
      checks: this.#checks,
      status,
      eventLoop: this.eventLoop,
      log,
      memory: this.memory,
      timing: this.timing,
      secured: this.membership.pages,
    });
  }

  /** Serves the role's gRPC services and the common ones. Throws SynodError when it cannot listen. */
  async serve({ services, ...role }: RoleServices): Promise<void> {
    const { config, ports } = this.#options;
    const common: Omit<ServeOptions, 'address'> = {
      onInvariant: (error) => {
        ports.onFatal('a call broke an invariant', error);
      },
      ...role,
      ...this.faults.served,
      services: [...services, this.faults.service, this.#tracing.service],
      log: this.log,
      limits: config,
      admission: this.#admission,
      admit: (call) => this.#admit(call),
      onHandled: (call, caller, error) => {
        this.#audit(call, caller, error);
      },
      deadlineMs: config['call.deadline'],
      ...(ports.reflectionFile === undefined ? {} : { reflectionFile: ports.reflectionFile }),
    };
    for (const port of this.membership.ports(config.listen)) {
      const server = await serve({ ...common, ...port });
      this.#servers.push(server);
      this.#ownServers.push(server);
    }
    // The memory of an embedded role is the application's.
    if (ports.isEmbedded === true) return;
    const advice = youngSpaceAdvice();
    if (advice !== undefined) this.log.warn({}, advice);
  }

  /** Serves other services to clients, at another address. Throws SynodError when it cannot listen. */
  async serveClients(
    { port, admit }: Door,
    { rights, ...options }: Omit<ServeOptions, 'address' | 'facing' | 'log'> & { readonly rights: Rights },
  ): Promise<RunningServer> {
    const { config } = this.#options;
    const server = await serve({
      limits: config,
      admission: this.#admission,
      ...port,
      ...options,
      facing: 'clients',
      log: this.log,
      admit: (call) => admit(call, rights),
    });
    // As in etcd. Liveness probes ask this, and a restart would bring no quorum back.
    server.setServing(true);
    this.#servers.push(server);
    return server;
  }

  /** Ends what `serveClients` began. Calls in progress get up to `graceMs`. */
  async endClients(server: RunningServer, graceMs: number): Promise<void> {
    await server.close(graceMs);
    this.#servers.splice(this.#servers.indexOf(server), 1);
  }

  #admit(call: CallHead): Caller | undefined {
    const caller = this.membership.admit(call);
    if (isOperation(call.path))
      this.log.info({ method: call.path, by: caller?.name, peer: call.peer }, 'an operation is asked for');
    return caller;
  }

  /** A flood of calls that are refused may push 'an operation is asked for' out of the log, but not this line. */
  #audit(call: CallHead, caller: Caller | undefined, error: unknown): void {
    const method = call.path;
    if (!isOperation(method) || (error instanceof SynodError && error.outcome === 'none')) return;
    const outcome = error === undefined ? 'done' : 'unknown';
    this.log.info({ audit: true, method, by: caller?.name, peer: call.peer, outcome }, 'an operation has ended');
  }

  /**
   * To be called once the role works: asks the other members whether they reach this start, and keeps gRPC health up to date. `facts`
   * about the role are added to its line in the log.
   */
  started(facts: object = {}): void {
    this.#arrival?.start();
    this.#updateHealth();
    this.every(this.timing.tickMs, () => {
      this.#updateHealth();
    });
    const { configuration } = this.header;
    const connectionsMax = connectionsMaxOf(this.#options.config['connections.max']);
    this.log.info(
      { grpc: this.address, http: this.http, configuration, connectionsMax, ...facts },
      `the ${this.header.role} serves`,
    );
  }

  /** Ends the process if another one with its id runs at `address`, which the list of members gives for that id. Call it after `serve`. */
  checkOwnAddress(role: MemberRole, address: () => string | undefined): void {
    const { header, clock, timing, log } = this;
    const own = new OwnAddress({
      header,
      address,
      status: (at, timeoutMs) => {
        const member = new Member(role, header.id, at, this);
        return member
          .asked()
          .status(timeoutMs)
          .finally(() => {
            member.close();
          });
      },
      refuse: (reason) => {
        this.refuse(reason);
      },
      clock,
      timing,
      log,
    });
    this.#timers.push(() => {
      own.stop();
    });
    own.start();
  }

  /** Calls `tick` at each multiple of `ms` milliseconds until the host has stopped. */
  every(ms: number, tick: () => void): void {
    this.#timers.push(everyBeat(this.clock, ms, tick));
  }

  /** Ends the process until an operator acts. Answers that were given in this tick of the event loop still leave. */
  refuse(reason: string): void {
    setImmediate(() => {
      const answered = Promise.all(this.#servers.map((each) => each.close(LAST_ANSWERS_MS)));
      void answered.then(() => {
        this.#options.ports.onRefused(reason);
      });
    });
  }

  /**
   * Ends the role and then everything around it. After a failed start it ends what was started. A step that fails does not keep the
   * others from being done; afterwards its error is thrown.
   */
  async stop({ drain, callsMs, close }: RoleEnd): Promise<void> {
    this.#isStopping = true;
    this.#pages?.setStopping();
    for (const each of this.#servers) each.setServing(false);
    const errors: unknown[] = [];
    for (const step of [
      drain,
      () => Promise.all(this.#servers.map((each) => each.close(callsMs))),
      close,
      () => this.#endOwn(),
    ])
      try {
        await step?.();
      } catch (error) {
        errors.push(error);
      }
    if (errors.length > 0) throw errors[0];
  }

  async #endOwn(): Promise<void> {
    for (const stop of this.#timers) stop();
    this.#arrival?.stop();
    this.eventLoop.stop();
    this.faults.stop();
    this.membership.close?.();
    this.storeDoors.close();
    await this.#pages?.close();
  }

  #updateHealth(): void {
    const isReady = this.notReady().length === 0;
    for (const each of this.#ownServers) each.setServing(isReady);
    void this.#referral?.look(isReady);
  }
}

export function exposeConfiguration(metrics: Metrics, number: () => number): void {
  metrics.gauges({ configuration: 'Number of the newest configuration that it knows' }, { configuration: number });
}

export function exposeLoad(
  metrics: Metrics,
  memory: Memory,
  waitingBytes: () => number,
  servers: readonly RunningServer[],
): void {
  const prefix = `synod_${metrics.role}`;
  const byShare = (of: 'used' | 'max') => () =>
    Object.fromEntries(sharesOf(memory).map((share) => [share.name, () => share[of]]));
  metrics.gaugesOf(
    `${prefix}_memory_used_bytes`,
    'Bytes in use of each share of the memory budget',
    'share',
    byShare('used'),
  );
  metrics.gaugesOf(
    `${prefix}_memory_max_bytes`,
    'The size of each share of the memory budget',
    'share',
    byShare('max'),
  );
  metrics.gaugeOf(`${prefix}_grpc_connections`, 'Open gRPC connections', () =>
    sum(servers, ({ counts }) => counts.connections),
  );
  metrics.gaugeOf(
    `${prefix}_grpc_unfinished_request_bytes`,
    'Bytes of requests that wait to be admitted',
    waitingBytes,
  );
  metrics.counterOf(
    `${prefix}_grpc_refused_total`,
    'Connections and calls refused, by limit; protocol: no correct HTTP/2; tls: no handshake or no right certificate',
    { limit: REFUSALS },
    () => REFUSALS.map((limit) => [{ limit }, refusedAt(servers, limit)] as const),
  );
}

/** Without those that are divided up entirely. */
function sharesOf(memory: Memory): Budget[] {
  return memory.all.shares.filter(({ max }) => max > 0);
}

function refusedAt(servers: readonly RunningServer[], refusal: Refusal): number {
  return sum(servers, ({ counts }) => counts.refusals.get(refusal) ?? 0);
}

function sum<T>(all: readonly T[], of: (each: T) => number): number {
  return all.reduce((total, each) => total + of(each), 0);
}
