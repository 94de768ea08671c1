/** Serves one store to etcd's clients, at addresses of its own. */
import { messageOf, SynodError } from '../../../../shared/base/errors.ts';
import { STORES_LOG } from '../../../../shared/machine/machines.ts';
import { DEFAULT_STORE, isPrivate, LIMIT_FIELDS } from '../../../../shared/machine/stores.ts';
import type { StoreEntry } from '../../../../shared/machine/stores.ts';
import type { LearnerNode } from '../../node.ts';
import { Compactor } from '../compactor.ts';
import type { Seen } from '../compactor.ts';
import { StoreNode } from '../node.ts';
import { hostPortText, urlAbove } from '../../../../shared/process/config/values.ts';
import type { ListenUrl } from '../../../../shared/process/config/values.ts';
import type { CallCounts } from '../../../../shared/rpc/call-counts.ts';
import { isLoopback } from '../../../../shared/rpc/loopback.ts';
import type { RunningServer, ServeOptions } from '../../../../shared/rpc/serve.ts';
import type { Host } from '../../../../shared/host/host.ts';
import { storeLog } from '../../../../shared/kv/log.ts';
import { AlarmType } from '../../../../shared/wire/gen-store/etcd/rpc.ts';
import type { StoreUse } from '../../../../shared/wire/gen/synod/v1/learner_service.ts';
import type { Calls, Traffic } from '../traffic.ts';
import { STORE_RIGHTS } from '../../../../shared/wire/store-rights.ts';
import type { LearnerConfig } from '../../config.ts';
import { gateway } from './gateway.ts';
import { listedStores, unlessDeleted } from '../store-list.ts';
import type { StoreStatus } from '../maintenance.ts';
import { learnerNamed, OwnMember } from '../own-member.ts';
import { pagesOf } from './pages.ts';
import { numberOf, storeIdOf } from '../../../../shared/host/store-ids.ts';
import { ServedStore } from '../served-store.ts';
import type { Renewing, ServedPorts, StoreSettings } from '../served-store.ts';
import { withEtcdSeries } from './series.ts';
import { storeServing } from './services.ts';

export interface StorePorts {
  readonly host: Host;
  readonly node: LearnerNode;
  /** The version of commands that a state machine understands at all learners. */
  readonly versionOf: (machine: string) => number;
  /** Other learners that answer. */
  readonly others: () => readonly number[];
  /** Why this learner hears no quorum of acceptors, if so. */
  readonly deafness: () => string | undefined;
  /** Leases age only by `StoreNode.advance`. Default: they age in real time. */
  readonly virtualTime?: VirtualTime | undefined;
}

export interface VirtualTime {
  /** Whoever advances the clock holds renewals back meanwhile. */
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
  /** One for each address. */
  #servers: readonly RunningServer[] = [];
  #pages: readonly RunningServer[] | undefined;
  /** False for a store that is moving here, until it has caught up. */
  #hasArrived: boolean;
  #opening: Promise<void> | undefined;
  #url: string | undefined;
  #isPublishing = false;
  #isStopped = false;
  readonly #seen: Seen[] = [];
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
    const usualId = (learner: number): bigint => numberOf(`${config.cluster} learner ${learner}`);
    this.#store = new ServedStore(
      storeNode,
      { member: usualId(config.id), cluster: storeIdOf(config.cluster, storeNode.log) },
      this.#settings(),
      ports,
    );
    this.#own = new OwnMember(this.#store, config.id, usualId, host.log);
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

  /** The size of its keys and values. It is undefined while the store is not loaded here, and so is `use`. */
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
    const scheme = this.#ports.host.storeDoors.schemeAt(at);
    const given = this.#config['etcd.url'];
    if (given === undefined) return `${scheme}://${hostPortText(at)}`;
    return urlAbove(given.includes('://') ? given : `${scheme}://${given}`, this.#entry.port);
  }

  get isServed(): boolean {
    return this.#url !== undefined;
  }

  /** Begins to follow the store. Before, it is only known. */
  start(): void {
    this.node.start();
    this.#compact();
  }

  /** Call it once the store `hasBegun`. Throws SynodError when it cannot listen. */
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

  /** The default store has further addresses with only the pages for monitors. Throws SynodError when it cannot listen. */
  async servePages(): Promise<void> {
    const listen = this.#entry.number === DEFAULT_STORE.number ? this.#config['etcd.metrics.listen'] : undefined;
    this.#pages ??= await this.#listen(listen ?? [], { services: [], setting: '--etcd-metrics-listen' });
  }

  /** The other learners of the store's group that answer. */
  #otherHolders(): number[] {
    const { node, others } = this.#ports;
    return others().filter((learner) => node.placement.isOwnedBy(learner, this.node.log));
  }

  /** The learners of a store's former groups stay among its members, and clients are not told of them. */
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

  /** At all addresses, or at none. */
  async #listen(
    listen: readonly ListenUrl[],
    serving: Pick<ServeOptions, 'services' | 'setting' | 'opening'>,
  ): Promise<RunningServer[]> {
    const { host } = this.#ports;
    const [callCounts, tenant] = [this.#callCounts, this.node.log];
    const pages = pagesOf(
      this.#store,
      withEtcdSeries(host.metrics, this.#store, this.#status, callCounts, !isPrivate(this.#entry)),
    );
    const privately = isPrivate(this.#entry) ? { name: this.#entry.name, ca: () => this.#entry.ca } : undefined;
    const servers: RunningServer[] = [];
    try {
      for (const at of listen) {
        const door = host.storeDoors.at(at, privately);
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

  /** Other limits count from now on. */
  limit(entry: StoreEntry): void {
    const before = this.#entry;
    if (LIMIT_FIELDS.every((limit) => entry[limit] === before[limit]) && entry.ca === before.ca) return;
    this.#entry = entry;
    if (entry.ca !== before.ca) for (const server of this.#servers) server.renew();
    this.#store.settings = this.#settings();
    this.#compact();
  }

  /** Ends the store at this learner while the learner goes on. */
  async end(): Promise<void> {
    await this.#close([...this.#servers, ...(this.#pages ?? [])]);
    this.stop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#stopCompacting();
    this.node.stop();
  }

  /** Clients find the other members of a store by these addresses. To be called now and then. */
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

  /** Nobody may see a revision that a deleted store had. And a client must not be sent to a learner that is still copying the store. */
  get hasBegun(): boolean {
    const { from } = this.#entry;
    if (!this.#hasArrived) return false;
    // Revisions never fall, so what is known here is enough. The default store is served also where it cannot be read,
    // and says why.
    return from === DEFAULT_STORE.from || (this.node.known?.head.revision ?? 0) >= from;
  }

  /** Raises the revision to the first one of this store. Throws SynodError when the cluster does not decide. */
  async begin(): Promise<void> {
    await this.node.ready();
    this.#hasArrived = true;
    if (!this.hasBegun) await this.node.submit({ request: { $case: 'begin', value: BigInt(this.#entry.from) } });
  }

  #compact(): void {
    const entry = this.#entry;
    const { keepMs, keepRevisions } = entry;
    this.#stopCompacting();
    const kept = {
      ms: keepMs ?? this.#config['store.keep.time'],
      revisions: keepRevisions ?? this.#config['store.keep.revisions'],
      isCurrent: () => this.#isCurrent(entry),
    };
    this.#stopCompacting = new Compactor(this.node, this.#ports.host.clock, kept, this.#seen).start();
  }

  /** A compaction counts at all learners, so one that is behind in the list of stores must not go by earlier limits. */
  async #isCurrent({ number, keepMs, keepRevisions }: StoreEntry): Promise<boolean> {
    if (number === DEFAULT_STORE.number) return true;
    const { node, others } = this.#ports;
    // A list that no learner has gets no newer limits, and the store must not fill up meanwhile.
    if (node.followed.stopOf(STORES_LOG) !== undefined)
      return this.node.state.live.events.bytes >= this.quotaBytes / 2 && node.missing.isLost(STORES_LOG, others());
    const now = await this.#entryNow();
    return now !== undefined && now.keepMs === keepMs && now.keepRevisions === keepRevisions;
  }

  /** This store in the list that a quorum has; undefined if it was deleted. */
  async #entryNow(): Promise<StoreEntry | undefined> {
    const { node, host } = this.#ports;
    await node.logs.of(STORES_LOG).barrier(host.timing.callMs);
    return listedStores(node.replica).get(this.node.log);
  }

  async #quotaNow(): Promise<number> {
    // While the log that says which stores there are is stopped here, the known quota holds.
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
      // No audit line, which has no limit: while a store has no users, every client may ask for these.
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
