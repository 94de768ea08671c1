/** Serves one store to etcd clients, on the store's own ports. */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { STORES_LOG } from '#shared/machine/machines.ts';
import { DEFAULT_STORE, isPrivate, LIMIT_FIELDS } from '#shared/machine/stores.ts';
import type { StoreEntry } from '#shared/machine/stores.ts';
import type { LearnerNode } from '../../node.ts';
import { Compactor } from '../compactor.ts';
import type { RevisionSample } from '../compactor.ts';
import { StoreNode } from '../node.ts';
import { hostPortText, urlAbove } from '#shared/process/config/values.ts';
import type { ListenUrl } from '#shared/process/config/values.ts';
import type { CallCounts } from '#shared/rpc/call-counts.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import type { RunningServer, ServeOptions } from '#shared/rpc/serve.ts';
import type { Host } from '#shared/host/host.ts';
import { storeLog } from '#shared/kv/log.ts';
import { AlarmType } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreUse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { Calls, Traffic } from '../traffic.ts';
import { STORE_RIGHTS } from '#shared/wire/store-rights.ts';
import type { LearnerConfig } from '../../config.ts';
import { gateway } from './gateway.ts';
import { listedStores, unlessDeleted } from '../store-list.ts';
import type { StoreStatus } from '../maintenance.ts';
import { learnerNamed, OwnMember } from '../own-member.ts';
import { monitoringPages } from './pages.ts';
import { hashToId, storeIdOf } from '#shared/host/store-ids.ts';
import { ServedStore } from '../served-store.ts';
import type { Renewing, ServedPorts, StoreSettings } from '../served-store.ts';
import { withEtcdSeries } from './series.ts';
import { storeServing } from './services.ts';

export interface StorePorts {
  readonly host: Host;
  readonly node: LearnerNode;
  /** Returns the newest command version of a state machine that all learners understand. */
  readonly versionOf: (machine: string) => number;
  /** Returns the ids of the other learners that are connected. */
  readonly others: () => readonly number[];
  /** Returns a message if this learner lacks a quorum of acceptors, and otherwise undefined. */
  readonly whyNoQuorum: () => string | undefined;
  /** If set, leases age only through `StoreNode.advance`, not in real time. */
  readonly virtualTime?: VirtualTime | undefined;
}

export interface VirtualTime {
  /** Wraps each lease renewal, so that the code that advances the clock can hold renewals back meanwhile. */
  readonly renewing: Renewing;
}

/** What all stores of a learner share. */
export type SharedPorts = StorePorts & ServedPorts;

const NO_SPACE = {
  quota: 'a store has reached its quota, so the alarm NOSPACE is raised. Delete keys and compact, then switch it off',
  disk: "this learner's disk is nearly full, so the alarm NOSPACE is raised. Make room, then switch it off",
  memory:
    'the indexes of the stores have used up their memory at this learner, so the alarm NOSPACE is raised. Delete keys and compact, or raise --max-old-space-size; then switch it off',
};

export class StoreServer {
  readonly #config: LearnerConfig;
  readonly #ports: SharedPorts;
  readonly #store: ServedStore;
  readonly #own: OwnMember;
  readonly #callCounts: CallCounts = new Map();
  #entry: StoreEntry;
  /** One gRPC server for each listen address. */
  #servers: readonly RunningServer[] = [];
  #pages: readonly RunningServer[] | undefined;
  /** False while the store is moving to this learner's group and has not caught up yet. */
  #hasArrived: boolean;
  #opening: Promise<void> | undefined;
  #url: string | undefined;
  #isPublishing = false;
  #isStopped = false;
  readonly #revisionSamples: RevisionSample[] = [];
  #stopCompacting = (): void => undefined;

  constructor(config: LearnerConfig, ports: SharedPorts, entry: StoreEntry) {
    const { host, node } = ports;
    const log = storeLog(entry.number);
    this.#config = config;
    this.#ports = ports;
    this.#entry = entry;
    this.#hasArrived = node.placement.owns(log);
    const storeNode = new StoreNode(log, config.id, {
      learner: node,
      replicated: entry.number === DEFAULT_STORE.number ? node.logs.of(log) : unlessDeleted(node, log),
      clock: host.clock,
      timing: host.timing,
      scheduler: host.scheduler,
      answers: host.memory.answers,
      unixMs: Date.now,
      soon: (callback) => {
        host.scheduler.soon(callback);
      },
      others: () => this.#otherHolders(),
      tracer: host.tracer,
      hasVirtualTime: ports.virtualTime !== undefined,
    });
    const defaultId = (learner: number): bigint => hashToId(`${config.cluster} learner ${learner}`);
    this.#store = new ServedStore(
      storeNode,
      { member: defaultId(config.id), cluster: storeIdOf(config.cluster, storeNode.log) },
      this.#settings(),
      ports,
    );
    this.#own = new OwnMember(this.#store, config.id, defaultId, host.log);
  }

  get node(): StoreNode {
    return this.#store.node;
  }

  get entry(): StoreEntry {
    return this.#entry;
  }

  get traffic(): Traffic {
    return this.#store.traffic;
  }

  get calls(): Calls {
    return this.traffic.totals;
  }

  /** The size of the store's keys and values in bytes. Undefined, like `use`, until the store is loaded here. */
  get bytes(): number | undefined {
    return this.node.known?.live.events.bytes;
  }

  get use(): StoreUse | undefined {
    const { node, traffic } = this;
    if (node.known === undefined) return undefined;
    const { live, head, members } = node.known;
    return {
      keys: live.index.keyCount,
      revision: head.revision,
      quota: this.quotaBytes,
      alarms: [...new Set(members.alarms.map(({ alarm }) => (alarm === AlarmType.NOSPACE ? 'NOSPACE' : 'CORRUPT')))],
      writesPerSecond: traffic.perSecond('writes'),
      readsPerSecond: traffic.perSecond('reads'),
      refusedPerSecond: traffic.perSecond('refused'),
    };
  }

  get quotaBytes(): number {
    return this.#store.settings.quotaBytes;
  }

  /** Where clients reach this store; undefined while it is not served. */
  get url(): string | undefined {
    return this.#url;
  }

  /** Where clients would reach this store if it listened at these addresses. */
  urlAt(listen: readonly ListenUrl[]): string {
    const at = listen.find(({ host }) => !isLoopback(host)) ?? listen[0];
    if (at === undefined) throw new Error('a store has no address');
    const scheme = this.#ports.host.storeListeners.schemeAt(at);
    const given = this.#config['etcd.url'];
    if (given === undefined) return `${scheme}://${hostPortText(at)}`;
    return urlAbove(given.includes('://') ? given : `${scheme}://${given}`, this.#entry.port);
  }

  get isServed(): boolean {
    return this.#url !== undefined;
  }

  /** Starts following the store's log and compacting it. Clients are served only after `serve`. */
  start(): void {
    this.node.start();
    this.#compact();
  }

  /**
   * Starts listening for clients. Call this once `hasBegun` is true. Throws a SynodError if an address cannot be bound.
   */
  async serve(listen: readonly ListenUrl[]): Promise<void> {
    const { host } = this.#ports;
    const store = this.#store;
    if (this.#isStopped) throw new SynodError('CANCELLED', 'the learner is stopping');
    const serving = storeServing(store, this.#status, (members) =>
      this.#own.withSelf(
        members.filter((member) => this.#isHolder(member)),
        this.url,
      ),
    );
    this.#opening ??= store.catchingUp.untilUseful();
    const servers = await this.#listen(listen, { ...serving, opening: this.#opening, setting: '--etcd-listen' });
    this.#servers = servers;
    this.#url = this.urlAt(listen.map((at, index) => ({ ...at, port: servers[index]?.port ?? 0 })));
    const etcd = servers.map(({ address }) => address).join();
    host.log.info({ etcd, store: this.#entry.name }, 'the learner serves clients of etcd');
  }

  /**
   * For the default store, serves the monitoring endpoints on the addresses of `etcd.metrics.listen`. Throws a
   * SynodError if one cannot be bound.
   */
  async servePages(): Promise<void> {
    const listen = this.#entry.number === DEFAULT_STORE.number ? this.#config['etcd.metrics.listen'] : undefined;
    this.#pages ??= await this.#listen(listen ?? [], { services: [], setting: '--etcd-metrics-listen' });
  }

  /** Returns the ids of the other connected learners that own this store. */
  #otherHolders(): number[] {
    const { node, others } = this.#ports;
    return others().filter((learner) => node.placement.isOwnedBy(learner, this.node.log));
  }

  /**
   * Whether to show a member to clients. The learners of a store's former groups remain in its member list, but no
   * longer serve it.
   */
  #isHolder({ name }: { readonly name: string }): boolean {
    const learner = learnerNamed(name);
    return (
      learner === undefined ||
      learner === this.#config.id ||
      this.#ports.node.placement.isFollowedBy(learner, this.node.log)
    );
  }

  get #status(): StoreStatus {
    const { node } = this.#ports;
    return {
      defragment: () => node.defragmenter.defragment(this.node.log),
      applied: () => node.replica.progress(this.node.log)?.next ?? 0,
      leader: () => this.#own.leaderAmong([this.#config.id, ...this.#otherHolders()]),
      answering: () =>
        this.#own.idsOf([
          this.#config.id,
          ...this.#ports.others().filter((id) => node.placement.isFollowedBy(id, this.node.log)),
        ]),
    };
  }

  /** Listens on all the addresses. If one fails, closes the others and throws. */
  async #listen(
    listen: readonly ListenUrl[],
    serving: Pick<ServeOptions, 'services' | 'setting' | 'opening'>,
  ): Promise<RunningServer[]> {
    const { host } = this.#ports;
    const [callCounts, tenant] = [this.#callCounts, this.node.log];
    const pages = monitoringPages(
      this.#store,
      withEtcdSeries(host.metrics, this.#store, this.#status, callCounts, !isPrivate(this.#entry)),
    );
    const privately = isPrivate(this.#entry) ? { name: this.#entry.name, ca: () => this.#entry.ca } : undefined;
    const servers: RunningServer[] = [];
    try {
      for (const at of listen) {
        const door = host.storeListeners.at(at, privately);
        const http: ServeOptions['http'] = (routes) =>
          gateway(routes, pages, (call) => door.admit(call, STORE_RIGHTS), host.scheduler, tenant);
        servers.push(await host.serveClients(door, { ...serving, http, callCounts, tenant, rights: STORE_RIGHTS }));
      }
      return servers;
    } catch (error) {
      await this.#close(servers);
      throw error;
    }
  }

  async #close(servers: readonly RunningServer[]): Promise<void> {
    const { host } = this.#ports;
    await Promise.all(servers.map((each) => host.endClients(each, host.timing.tickMs)));
  }

  /** Applies changed limits, or a changed certificate authority, from the list of stores. */
  limit(entry: StoreEntry): void {
    const before = this.#entry;
    if (LIMIT_FIELDS.every((limit) => entry[limit] === before[limit]) && entry.ca === before.ca) return;
    this.#entry = entry;
    if (entry.ca !== before.ca) for (const server of this.#servers) server.renew();
    this.#store.settings = this.#settings();
    this.#compact();
  }

  /** Closes the store's ports and stops it, while the learner keeps running. */
  async end(): Promise<void> {
    await this.#close([...this.#servers, ...(this.#pages ?? [])]);
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopCompacting();
    this.node.stop();
  }

  /**
   * Records this learner's URL in the store's member list, from which clients discover their endpoints. Call this
   * periodically.
   */
  async publish(): Promise<void> {
    const { node, url } = this;
    if (url === undefined || this.#isPublishing || this.#ports.node.followed.stopOf(node.log) !== undefined) return;
    this.#isPublishing = true;
    try {
      await this.#own.publish(url);
    } catch (error) {
      this.#ports.host.log.debug(
        { error: messageOf(error), store: this.#entry.name },
        'the store does not know yet where clients reach this learner',
      );
    } finally {
      this.#isPublishing = false;
    }
  }

  /**
   * Whether the store may be served. It must have reached its first revision, so that clients never see a revision that
   * a deleted store had, and it must not still be moving here.
   */
  get hasBegun(): boolean {
    const { from } = this.#entry;
    if (!this.#hasArrived) return false;
    // Revisions never decrease, so the local state is enough to decide. The default store is served even if it is
    // unreadable, so that clients get the reason.
    return from === DEFAULT_STORE.from || (this.node.known?.head.revision ?? 0) >= from;
  }

  /**
   * Catches up, and raises the revision to the store's first one if necessary. Throws a SynodError if there is no
   * quorum.
   */
  async begin(): Promise<void> {
    await this.node.ready();
    this.#hasArrived = true;
    if (!this.hasBegun) await this.node.submit({ request: { $case: 'begin', value: BigInt(this.#entry.from) } });
  }

  #compact(): void {
    const entry = this.#entry;
    const { keepMs, keepRevisions } = entry;
    this.#stopCompacting();
    const limits = {
      ms: keepMs ?? this.#config['store.keep.time'],
      revisions: keepRevisions ?? this.#config['store.keep.revisions'],
      isCurrent: () => this.#isCurrent(entry),
    };
    this.#stopCompacting = new Compactor(this.node, this.#ports.host.clock, limits, this.#revisionSamples).start();
  }

  /**
   * Checks with a quorum that the store's history limits are unchanged. A compaction affects all learners, so one whose
   * list of stores is stale must not use old limits.
   */
  async #isCurrent({ number, keepMs, keepRevisions }: StoreEntry): Promise<boolean> {
    if (number === DEFAULT_STORE.number) return true;
    const { node, others } = this.#ports;
    // If the list of stores is lost at all learners, the limits cannot change. Compact by the known ones once the store
    // is half full, so that it does not fill up.
    if (node.followed.stopOf(STORES_LOG) !== undefined)
      return this.node.state.live.events.bytes >= this.quotaBytes / 2 && node.missing.isLost(STORES_LOG, others());
    const now = await this.#entryNow();
    return now !== undefined && now.keepMs === keepMs && now.keepRevisions === keepRevisions;
  }

  /**
   * Returns this store's entry after a linearizable read of the list of stores, or undefined if the store was deleted.
   */
  async #entryNow(): Promise<StoreEntry | undefined> {
    const { node, host } = this.#ports;
    await node.logs.of(STORES_LOG).barrier(host.timing.callMs);
    return listedStores(node.replica).get(this.node.log);
  }

  async #quotaNow(): Promise<number> {
    // Use the known quota for the default store, and while the log of the list of stores is stopped here.
    const isKnown =
      this.#entry.number === DEFAULT_STORE.number || this.#ports.node.followed.stopOf(STORES_LOG) !== undefined;
    const now = isKnown ? undefined : await this.#entryNow();
    return (now ?? this.#entry).quota ?? this.#config['store.quota'];
  }

  #settings(): StoreSettings {
    return {
      quotaBytes: this.#entry.quota ?? this.#config['store.quota'],
      quotaNow: () => this.#quotaNow(),
      onNoSpace: (cause) => {
        this.#ports.host.log.warn({ store: this.#entry.name }, NO_SPACE[cause]);
      },
      // Do not log this as an audit line. Those are not rate limited, and any client may make these requests while
      // authentication is off.
      onManaging: (change, user, { caller, peer }) => {
        this.#ports.host.log.info(
          { store: this.#entry.name, change, user, by: caller?.name, peer },
          'a caller asks to change the members, users or roles of a store',
        );
      },
      ttlMin: Math.ceil(this.#config['store.lease.min'] / 1_000),
      progressMs: this.#config['store.progress'],
      rate: this.#entry.rate,
      owner: this.#entry.owner,
    };
  }
}
