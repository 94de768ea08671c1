/**
 * Starts and stops a server for each store that is placed in this learner's group. The stores are the default one and
 * those that operators created (`shared/machine/stores.ts`). Each has its own port.
 */
import type { Outcome } from '#shared/kv/apply.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { RETENTION_LOG, STORES_LOG } from '#shared/machine/machines.ts';
import { retention } from '#shared/machine/retention.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import type { StoreEntry, StoresList } from '#shared/machine/stores.ts';
import { groupsOf } from '#shared/membership/groups.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { ListenUrl } from '#shared/process/config/values.ts';
import { storeLog, storeNumber } from '#shared/kv/log.ts';
import type { StoreAddress } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { LearnerConfig } from '../../config.ts';
import type { Gauges } from '../../metrics.ts';
import { cachedWhileBehind } from '../../cached-while-behind.ts';
import { presentClaims } from './claims.ts';
import type { Claim } from './claims.ts';
import { nodeCryptography } from './cryptography.ts';
import { Secrets } from '../secrets.ts';
import { nameOf } from '../own-member.ts';
import { exposeStores } from './store-metrics.ts';
import { StoreServer } from './server.ts';
import type { SharedPorts, StorePorts } from './server.ts';

const PORT_MAX = 65_535;
const DEFAULT_LOG = storeLog(DEFAULT_STORE.number);

/** The listen addresses of the default store. Other stores add their port offset to them. */
type Listen = readonly ListenUrl[];

export class Stores {
  readonly #config: LearnerConfig;
  readonly #ports: SharedPorts;
  /** The server of each store that this learner follows, by the name of its log. */
  readonly #servers = new Map<string, StoreServer>();
  /** The stores of all groups, by log. */
  #all: ReadonlyMap<string, StoreEntry> = new Map([[DEFAULT_LOG, DEFAULT_STORE]]);
  /** The reason for each store that cannot be served here, by log. */
  readonly #failed = new Map<string, string>();
  /**
   * The stores for which `StoreServer.begin` is running. It needs a quorum, and must finish before a store is served.
   */
  readonly #beginning = new Set<StoreServer>();
  /** The logs of deleted stores that could not be ended, and for which a warning was already logged. */
  readonly #unended = new Set<string>();
  /** The position in the stores log up to which the servers have been updated, or −1 if another update is needed. */
  #seen = -1;
  /**
   * The other learners' URLs, cached during an update. Otherwise startup would read all stores' member lists once for
   * each store.
   */
  #claims: { readonly at: number; readonly all: readonly Claim[] } | undefined;
  #isUpdating = false;
  #isEnding = false;
  #isStopped = false;
  /** Stops listening to the stores log. Undefined until `start` has made its first update. */
  #unlisten: (() => void) | undefined;

  constructor(config: LearnerConfig, ports: StorePorts) {
    this.#config = config;
    const { state } = ports.host.memory;
    this.#ports = {
      ...ports,
      secrets: new Secrets(nodeCryptography),
      // Watches may use all of the `state` budget that the node has not claimed.
      watchMemory: state.share('watches', state.max),
      isBehindOthers: (log) => this.#isBehindOthers(log),
      renewing: ports.virtualTime?.renewing,
    };
    exposeStores(ports.host.metrics, ports.node.placement.group, () => this.#servers.values());
    ports.node.replica.listen((event) => {
      if (event.kind === 'result') this.#servers.get(event.log)?.node.applied(event.slot, event.result as Outcome);
    });
  }

  /** Where clients reach the default store at this learner; undefined if it serves none. */
  get url(): string | undefined {
    return this.#servers.get(DEFAULT_LOG)?.url;
  }

  get places(): StoreAddress[] {
    if (this.#config['etcd.listen'] === undefined) return [];
    const { replica, followed } = this.#ports.node;
    return Array.from(this.#all, ([log, { number, name }]) => {
      const server = this.#servers.get(log);
      return {
        number,
        name,
        groups: [...groupsOf(replica.known.members(), log)],
        bytes: server?.bytes,
        use: server?.use,
        url: server?.url ?? '',
        failure: this.#failed.get(log) ?? '',
        copiedBytes: followed.find(log)?.copiedBytes ?? 0,
        isFull: server?.node.known?.members.isFull === true,
      };
    });
  }

  gauges(): Pick<Gauges, 'kv_revision' | 'kv_bytes' | 'kv_bytes_max' | 'kv_full' | 'kv_watches' | 'kv_watches_behind'> {
    const sum = (of: (server: StoreServer) => number): number =>
      [...this.#servers.values()].reduce((total, server) => total + of(server), 0);
    return {
      kv_revision: () => sum(({ node }) => node.known?.head.revision ?? 0),
      kv_bytes: () => this.#fullest()?.node.known?.live.events.bytes ?? 0,
      kv_bytes_max: () => this.#fullest()?.quotaBytes ?? 0,
      kv_full: () => sum(({ node }) => Number(node.known?.members.isFull === true)),
      kv_watches: () => sum(({ node }) => node.watches.length),
      kv_watches_behind: () => sum(({ node }) => node.watches.behind),
    };
  }

  /**
   * Starts serving the stores. Without `listen` none is served, but the logs of deleted stores are still ended. Rejects
   * with UNAVAILABLE if an address cannot be bound, unless its port is merely in use.
   */
  async start(listen: Listen | undefined): Promise<void> {
    const { host, node } = this.#ports;
    if (listen !== undefined && node.placement.owns(DEFAULT_LOG)) {
      const server = this.#add(DEFAULT_STORE);
      await server.servePages();
      await server.serve(listen).catch((error: unknown) => {
        if (!(error instanceof SynodError)) throw error;
        // A port that is in use is retried later. Any other bind failure ends the process, as UNAVAILABLE so that a
        // supervisor restarts it, because the address may appear later.
        if (error.code === 'FAILED_PRECONDITION' || error.reason === 'address-missing')
          throw new SynodError('UNAVAILABLE', error.message, 'none', error);
      });
    }
    await this.#update(listen, false);
    this.#unlisten = node.waiting.listen(STORES_LOG, () => {
      void this.#update(listen);
    });
    const lacking = cachedWhileBehind(
      () => node.missing.all().filter((log) => storeNumber(log) !== undefined),
      node.machine,
      host.clock,
    );
    host.every(host.timing.tickMs, () => {
      // Update again if a store's log is missing and has no server. The log becomes known only when acceptors list it,
      // and may belong to a deleted store that must be ended.
      if (lacking().some((log) => !this.#servers.has(log))) this.#seen = -1;
      void this.#update(listen);
      for (const server of this.#servers.values()) {
        server.traffic.sample();
        void server.publish();
      }
    });
  }

  /** Call this for each new list of members, which may move stores between groups. */
  onMembers(): void {
    this.#seen = -1;
    if (this.#unlisten !== undefined) void this.#update(this.#config['etcd.listen']);
  }

  /** Resolves once this learner has applied the current list of stores. Rejects if it cannot reach a quorum. */
  async catchUp(): Promise<void> {
    const { node, host } = this.#ports;
    await node.logs.of(STORES_LOG).barrier(host.timing.callMs);
  }

  note(note: Note): void {
    if (note.kind === 'learned') this.#servers.get(note.log)?.node.learnedFrom(note.ballot.proposer);
  }

  /** Ages the leases of all stores by `ms` milliseconds of virtual time. */
  async advance(ms: number): Promise<void> {
    await Promise.all([...this.#servers.values()].map(({ node }) => node.advance(ms)));
  }

  stop(): void {
    this.#isStopped = true;
    this.#unlisten?.();
    for (const server of this.#servers.values()) server.stop();
  }

  /**
   * Starts and stops servers to match the list of stores. Whatever fails is retried by a later call. `mayPropose` is
   * false during startup, when no proposer is known yet.
   */
  async #update(listen: Listen | undefined, mayPropose = true): Promise<void> {
    const { replica, followed, placement } = this.#ports.node;
    const members = replica.known.members();
    const slots = replica.progress(STORES_LOG)?.next ?? 0;
    if (this.#isStopped || this.#isUpdating || slots === this.#seen) return;
    this.#isUpdating = true;
    try {
      // While the stores log is stopped here, keep serving the stores already known; after a restart that is only the
      // default store. The stopped log's rows may be stale, and a port in them may belong to another store by now.
      const isKnown = followed.stopOf(STORES_LOG) === undefined;
      const list: Omit<StoresList, 'changes'> = isKnown
        ? (decodeJson(replica.ask(STORES_LOG, encodeJson({}))) as StoresList)
        : { stores: [...this.#all.values()], last: 0 };
      const wanted = new Map([DEFAULT_STORE, ...list.stores].map((entry) => [storeLog(entry.number), entry]));
      this.#all = wanted;
      const ends = [...this.#servers].map(async ([log, server]) => {
        if (wanted.has(log) && placement.follows(log)) return;
        this.#servers.delete(log);
        this.#failed.delete(log);
        await server.end();
      });
      await Promise.all(ends);
      let isDone = isKnown;
      if (listen !== undefined)
        for (const [log, entry] of wanted) {
          if (!placement.follows(log)) continue;
          const server = this.#servers.get(log) ?? this.#add(entry);
          server.limit(entry);
          if (!server.isServed) isDone = (await this.#serve(server, entry, listen, wanted)) && isDone;
        }
      isDone = mayPropose && this.#endDeleted(wanted, list.last) && isDone;
      this.#seen = isDone && members === replica.known.members() ? slots : -1;
    } catch (error) {
      // A SynodError means that the stores log has just stopped. The next update handles that.
      if (!(error instanceof SynodError)) throw error;
    } finally {
      this.#claims = undefined;
      this.#isUpdating = false;
    }
  }

  #isBehindOthers(log: string): boolean {
    const { node, others } = this.#ports;
    const [known] = node.machine.status([log]);
    const isBehind = node.missing.has(log) || (known !== undefined && known.applied <= known.head);
    return (
      !this.#isStopped &&
      isBehind &&
      others().length > 0 &&
      node.followed.stopOf(log) === undefined &&
      !node.missing.isLost(log, others())
    );
  }

  #add(entry: StoreEntry): StoreServer {
    const server = new StoreServer(this.#config, this.#ports, entry);
    this.#servers.set(server.node.log, server);
    server.start();
    return server;
  }

  async #serve(
    server: StoreServer,
    entry: StoreEntry,
    listen: Listen,
    all: ReadonlyMap<string, StoreEntry>,
  ): Promise<boolean> {
    try {
      const own = listen.map((at) => ({ ...at, port: at.port === 0 ? 0 : at.port + entry.port }));
      const highest = Math.max(...own.map(({ port }) => port));
      if (highest > PORT_MAX)
        throw new SynodError('FAILED_PRECONDITION', `its port would be ${highest}: choose a lower etcd.listen`);
      const url = server.urlAt(own);
      if (this.#config['etcd.url'] !== undefined && !URL.canParse(url))
        throw new SynodError('FAILED_PRECONDITION', `its address would be ${url}: choose a lower port in etcd.url`);
      // Check that no other learner uses this URL, except for the default store, whose port the operator chose.
      if (entry.port !== 0 && highest !== 0) this.#requireUnclaimed(url, entry, all);
      if (!server.hasBegun) {
        void this.#begin(server, listen);
        return false;
      }
      await server.servePages();
      await server.serve(own);
      this.#failed.delete(server.node.log);
      return true;
    } catch (error) {
      this.#fail(server, error);
      return false;
    }
  }

  /**
   * Runs `StoreServer.begin` in the background. It never succeeds for a store whose log is lost, and that must block
   * neither other stores nor startup.
   */
  async #begin(server: StoreServer, listen: Listen): Promise<void> {
    if (this.#beginning.has(server)) return;
    this.#beginning.add(server);
    try {
      await server.begin();
    } catch (error) {
      // Report the failure only if it matters. Another learner may have begun the store meanwhile, and a store that is
      // moving here may take long to copy.
      const isMoving = !this.#ports.node.placement.owns(server.node.log);
      if (!this.#isStopped && !isMoving && !server.isServed && this.#servers.get(server.node.log) === server)
        this.#fail(server, error);
      return;
    } finally {
      this.#beginning.delete(server);
      // Force another update: the store may have been deleted before this first entry created its log, which must then
      // be ended.
      this.#seen = -1;
    }
    await this.#update(listen);
  }

  #fail({ node, entry }: StoreServer, error: unknown): void {
    const reason = messageOf(error);
    if (this.#failed.get(node.log) !== reason)
      this.#ports.host.log.warn({ store: entry.name, reason }, 'a store cannot be served here yet; it is tried again');
    this.#failed.set(node.log, reason);
  }

  /**
   * Throws if another learner serves a different store at this URL. A learner on the same host frees its port while it
   * restarts, and if this learner took it, that learner's clients would write to the wrong store.
   */
  #requireUnclaimed(url: string, { number }: StoreEntry, all: ReadonlyMap<string, StoreEntry>): void {
    const { clock, timing } = this.#ports.host;
    // Take the timestamp after reading, so that a slow read does not expire the cache before the next store uses it.
    if (this.#claims === undefined || clock.now() - this.#claims.at >= timing.tickMs)
      this.#claims = { all: presentClaims(this.#readClaims(all)), at: clock.now() };
    const other = this.#claims.all.find(({ entry, urls }) => entry.number !== number && urls.includes(url));
    if (other !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `${url} is the address of store "${other.entry.name}" at ${other.learner}: give learners on one host etcd.listen ports that are not a multiple of 10 apart. If that learner is gone for good, remove it from that store (etcdctl member remove)`,
      );
  }

  #readClaims(all: ReadonlyMap<string, StoreEntry>): Claim[] {
    const { replica } = this.#ports.node;
    const own = nameOf(this.#config.id);
    return [...all].flatMap(([log, entry]) => {
      const members = replica.store(log)?.members.all ?? [];
      return members
        .filter(({ name }) => name !== own)
        .map(({ name, clientURLs }) => ({ entry, learner: name, urls: clientURLs }));
    });
  }

  /**
   * Starts ending the logs of deleted stores, which removes their data and blocks further writes. Every learner tries
   * this. Returns true if no such log is left.
   */
  #endDeleted(wanted: ReadonlyMap<string, StoreEntry>, last: number): boolean {
    const { node } = this.#ports;
    // A log with a number above `last` is not deleted: it belongs to a new store that this learner does not know yet.
    const isDeleted = (log: string): boolean => !wanted.has(log) && (storeNumber(log) ?? Infinity) <= last;
    const deleted = [...new Set([...node.replica.names(), ...node.missing.all()])].filter(isDeleted);
    if (deleted.length === 0) this.#unended.clear();
    else if (!this.#isEnding) void this.#end(deleted);
    return deleted.length === 0;
  }

  /**
   * Proposes the end of these logs, in the background. The retention log may be unavailable for a long time, and stores
   * must still open and close meanwhile.
   */
  async #end(logs: readonly string[]): Promise<void> {
    const { node, host, versionOf } = this.#ports;
    this.#isEnding = true;
    for (const log of logs)
      try {
        if (this.#isStopped) break;
        const command = retention.check(encodeJson({ end: log }), versionOf('retention'));
        await node.logs.of(RETENTION_LOG).execute(command, { timeoutMs: host.timing.callMs });
      } catch (error) {
        const level = this.#unended.has(log) ? 'debug' : 'warn';
        this.#unended.add(log);
        this.#ports.host.log[level](
          { log, error: messageOf(error) },
          'the keys of a deleted store are not removed yet',
        );
      }
    this.#isEnding = false;
  }

  #fullest(): StoreServer | undefined {
    const known = [...this.#servers.values()].filter(({ node }) => node.known !== undefined);
    const part = ({ node, quotaBytes }: StoreServer): number => (node.known?.live.events.bytes ?? 0) / quotaBytes;
    return known.reduce<StoreServer | undefined>(
      (most, each) => (most === undefined || part(each) > part(most) ? each : most),
      undefined,
    );
  }
}
