/**
 * The infrastructure that every role needs: metrics, the event-loop monitor, fault injection, tracing, the admin HTTP
 * endpoints, a gRPC server with the shared services, readiness, and graceful shutdown.
 *
 * A role calls, in this order: `new Host`, `servePages` (early, so that a slow start can be monitored), `serve`,
 * `started`, and finally `stop`.
 *
 * One set of readiness checks feeds `/readyz`, gRPC health and `Status`.
 */
import { memoryOf } from '#shared/base/budget.ts';
import type { Budget, Memory } from '#shared/base/budget.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { timingOf } from '#shared/base/timing.ts';
import type { Timing } from '#shared/base/timing.ts';
import { shortened, SynodError } from '#shared/base/errors.ts';
import { quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { everyBeat } from '#shared/base/ticker.ts';
import type { Tracer } from '#shared/trace/tracer.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import { writeConfiguration } from '#shared/wire/codec/configuration.ts';
import type { Caller, Header } from '#shared/wire/codec/header.ts';
import type { Process, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import { isOperation } from '#shared/wire/rights.ts';
import type { Rights } from '#shared/wire/rights.ts';
import { serveAdmin } from '#shared/rpc/admin.ts';
import type { AdminServer, Checks } from '#shared/rpc/admin.ts';
import { realClock } from '#shared/process/clock.ts';
import { httpAddress } from './settings.ts';
import { hostPortText } from '#shared/process/config/values.ts';
import { Arrival } from './discovery/arrival.ts';
import type { ArrivalOptions } from './discovery/arrival.ts';
import { OwnAddress } from './discovery/own-address.ts';
import { Referral } from './discovery/referral.ts';
import { Faults } from '#shared/rpc/faults/faults.ts';
import type { CallHead } from '#shared/rpc/guard.ts';
import { connectionsMaxOf } from '#shared/rpc/descriptors.ts';
import { serve } from '#shared/rpc/serve.ts';
import type { LimitSettings, RunningServer, ServeOptions } from '#shared/rpc/serve.ts';
import { EventLoop } from '#shared/process/telemetry/event-loop.ts';
import { defaultMemoryBytes, youngSpaceAdvice } from '#shared/process/heap.ts';
import { Member } from './member.ts';
import type { Membership, MemberRole } from '#shared/rpc/membership.ts';
import { StoreListeners } from '#shared/rpc/store-listeners.ts';
import type { StoreListener, StoreListenersConfig } from '#shared/rpc/store-listeners.ts';
import { createMembership } from '#shared/rpc/create-membership.ts';
import type { MembershipConfig } from '#shared/rpc/create-membership.ts';
import { Metrics } from '#shared/process/telemetry/metrics.ts';
import { Tracing } from './tracing.ts';
import { VERSION } from '#shared/process/version.ts';
import { Admission } from '#shared/rpc/server/admission.ts';
import { REFUSALS } from '#shared/rpc/server/limits.ts';
import type { Refusal } from '#shared/rpc/server/limits.ts';

/** The dependencies that the surrounding process provides to a role. */
export interface RolePorts {
  readonly log: Log;
  /** R4: called when the process must exit immediately with a failure. */
  readonly onFatal: (reason: string, error: unknown) => void;
  /** Called when the process must exit, and a restart would fail in the same way until an operator acts. */
  readonly onRefused: (reason: string) => void;
  readonly clock?: Clock;
  readonly random?: Random;
  /** A file with the descriptors of the protocol. If it is given, the process serves gRPC reflection. */
  readonly reflectionFile?: string;
  /**
   * True if the role runs inside an application's process, in which case it collects no process-wide metrics. Default
   * false.
   */
  readonly isEmbedded?: boolean;
}

/** The handle of a started role. */
export interface RunningRole {
  /** The gRPC address and (below) the admin HTTP address, each with the port that was actually bound. */
  readonly address: string;
  readonly http: string;
  /** Stops the role gracefully. Work in progress gets up to `graceMs`. */
  stop(graceMs: number): Promise<void>;
}

/** The settings that a host reads; all roles have them (`commonSettings`). */
export interface HostConfig extends Partial<LimitSettings>, MembershipConfig, StoreListenersConfig {
  readonly faults: boolean;
  readonly 'call.deadline': number;
  readonly memory?: number | undefined;
  readonly 'heartbeat.interval'?: number;
  readonly 'round.timeout'?: number;
}

export interface HostOptions {
  /** The identity that this process puts in the header of its messages. */
  readonly header: Header;
  /** The quorum system, for `Status`. */
  readonly quorum: Pick<QuorumSystem, 'name' | 'setting'>;
  readonly config: HostConfig;
  readonly ports: RolePorts;
}

/** The readiness checks and the status that a role supplies to the admin HTTP endpoints. */
export interface RolePages extends Pick<ArrivalOptions, 'others' | 'reaches' | 'isPatient'> {
  readonly checks: Checks;
  /** The content of `/status.json`: plain data. */
  readonly status: () => unknown;
}

/** The gRPC services of a role, and the server options that the role chooses. */
export type RoleServices = Pick<
  ServeOptions,
  'facing' | 'services' | 'toStatus' | 'onInvariant' | 'onAnswered' | 'cluster'
>;

/** The role's own part of a graceful shutdown. `Host.stop` uses these fields in order. */
export interface RoleShutdown {
  /** Finishes the requests that were already accepted, while the servers are still running. */
  readonly drain?: () => Promise<unknown>;
  /** How many milliseconds the calls still in progress get after `drain`. */
  readonly callsMs: number;
  /** Stops the role's own work. The servers are closed by then, so no more calls arrive. */
  readonly close: () => Promise<void> | void;
}

/** How long `refuse` waits for pending responses to be sent before the process exits, in milliseconds. */
const LAST_ANSWERS_MS = 200;

export class Host {
  /** The identity that this process puts in its messages. The headers of incoming messages are checked against it. */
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
  /** The TLS and access settings of the store ports that `serveClients` opens. */
  readonly storeListeners: StoreListeners;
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
  /** One gRPC server for each port. The first one serves clients. */
  readonly #servers: RunningServer[] = [];
  /** The servers of the role itself, without those of stores. Their gRPC health follows the role's readiness. */
  readonly #ownServers: RunningServer[] = [];
  readonly #admission: Admission;
  #isStopping = false;

  constructor(options: HostOptions) {
    const { header, config, ports } = options;
    const { log, clock = realClock } = ports;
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
    this.membership = createMembership(config, header, this.metrics, log, renew);
    try {
      this.storeListeners = new StoreListeners(config, this.membership, log, renew);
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

  /** The bound gRPC address, or the configured one until `serve` has run. */
  get address(): string {
    return this.#servers[0]?.address ?? hostPortText(this.#options.config.listen);
  }

  /** The address of the admin HTTP endpoints. */
  get http(): string {
    return this.#pages?.address ?? hostPortText(httpAddress(this.#options.config));
  }

  get uptimeMs(): number {
    return this.clock.now() - this.#startedAt;
  }

  /**
   * The current configuration of acceptors. Undefined while the cluster is still in its first one, which the settings
   * describe.
   */
  get later(): Configuration | undefined {
    return this.#later;
  }

  /**
   * R17: switches to a later configuration of acceptors. A standby may also switch to the first configuration of
   * another cluster.
   */
  adopt(configuration: Configuration): void {
    this.#later = configuration.number === 1 ? undefined : configuration;
    this.#quorum = quorumOf(configuration);
    this.header.hasChanged = this.#later !== undefined;
  }

  /** Returns the reasons why the role is not ready. Empty if it is ready. */
  notReady(): string[] {
    return this.failedChecks().map(({ text }) => text);
  }

  /** Returns the readiness checks that fail. Programs should match on `name`; `text` is meant for people. */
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

  /** Reports the use and the limit of each share of the memory budget, in bytes, for `Status`. */
  queues(): Queue[] {
    const refused = refusedAt(this.#servers, 'memory');
    return sharesOf(this.memory).map((share) => ({
      name: `memory.${share.name}`,
      length: share.used,
      limit: share.max,
      refused: share === this.memory.requests ? refused : 0,
    }));
  }

  /** Starts the admin HTTP endpoints. Throws SynodError if it cannot listen. */
  async servePages({ checks, status, ...arrival }: RolePages): Promise<void> {
    const { header, log, clock, timing } = this;
    const reachesAcceptors = (): boolean => checks['acceptors']?.() === true;
    const found = new Arrival({ ...arrival, reachesAcceptors, role: header.role, id: header.id, clock, timing, log });
    this.#arrival = found;
    const refer = (): void => {
      log.info({ notReady: this.notReady() }, 'clients that came through a balancer are told to connect again');
      for (const each of this.#servers) each.refer();
    };
    // Acceptors are not interchangeable, so an acceptor never asks its callers to reconnect elsewhere.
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
    // An embedded role uses the application's heap, so give no advice about heap settings.
    if (ports.isEmbedded === true) return;
    const advice = youngSpaceAdvice();
    if (advice !== undefined) this.log.warn({}, advice);
  }

  /** Opens an additional gRPC port for clients, such as that of a store. Throws SynodError if it cannot listen. */
  async serveClients(
    { port, admit }: StoreListener,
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
    // As in etcd, this port always reports SERVING. Liveness probes use it, and a restart would not bring back a lost
    // quorum.
    server.setServing(true);
    this.#servers.push(server);
    return server;
  }

  /** Closes a server that `serveClients` returned. Calls in progress get up to `graceMs`. */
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

  /**
   * Writes an audit line for an operator's call that took effect or may have. Audit lines are exempt from the logger's
   * rate limit, so a flood of refused calls cannot suppress them.
   */
  #audit(call: CallHead, caller: Caller | undefined, error: unknown): void {
    const method = call.path;
    if (!isOperation(method) || (error instanceof SynodError && error.outcome === 'none')) return;
    const outcome = error === undefined ? 'done' : 'unknown';
    this.log.info({ audit: true, method, by: caller?.name, peer: call.peer, outcome }, 'an operation has ended');
  }

  /**
   * Call this once the role is running. It starts checking that the other members can reach this process, and keeps
   * gRPC health up to date. `facts` are added to the startup log line.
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

  /**
   * Ends this process if another process with the same id runs at `address`, the listed address for that id. Call this
   * after `serve`.
   */
  checkOwnAddress(role: MemberRole, address: () => string | undefined): void {
    const { header, clock, timing, log } = this;
    const own = new OwnAddress({
      header,
      address,
      status: (at, timeoutMs) => {
        const member = new Member(role, header.id, at, this);
        return member
          .statusSource()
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

  /**
   * Ends the process for a reason that needs an operator. Responses produced in the current tick of the event loop are
   * still sent.
   */
  refuse(reason: string): void {
    setImmediate(() => {
      const answered = Promise.all(this.#servers.map((each) => each.close(LAST_ANSWERS_MS)));
      void answered.then(() => {
        this.#options.ports.onRefused(reason);
      });
    });
  }

  /**
   * Stops the role and then the host's own services. It also works after a failed start. If a step fails, the remaining
   * steps still run, and the first error is thrown at the end.
   */
  async stop({ drain, callsMs, close }: RoleShutdown): Promise<void> {
    this.#isStopping = true;
    this.#pages?.setStopping();
    for (const each of this.#servers) each.setServing(false);
    const errors: unknown[] = [];
    for (const step of [
      drain,
      () => Promise.all(this.#servers.map((each) => each.close(callsMs))),
      close,
      () => this.#stopOwnServices(),
    ])
      try {
        await step?.();
      } catch (error) {
        errors.push(error);
      }
    if (errors.length > 0) throw errors[0];
  }

  async #stopOwnServices(): Promise<void> {
    for (const stop of this.#timers) stop();
    this.#arrival?.stop();
    this.eventLoop.stop();
    this.faults.stop();
    this.membership.close?.();
    this.storeListeners.close();
    await this.#pages?.close();
  }

  #updateHealth(): void {
    const isReady = this.notReady().length === 0;
    for (const each of this.#ownServers) each.setServing(isReady);
    void this.#referral?.update(isReady);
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

/** Returns the shares of the memory budget, except those whose bytes are all given to sub-shares. */
function sharesOf(memory: Memory): Budget[] {
  return memory.all.shares.filter(({ max }) => max > 0);
}

function refusedAt(servers: readonly RunningServer[], refusal: Refusal): number {
  return sum(servers, ({ counts }) => counts.refusals.get(refusal) ?? 0);
}

function sum<T>(all: readonly T[], of: (each: T) => number): number {
  return all.reduce((total, each) => total + of(each), 0);
}
