/** The status of a learner: its logs, links and queues. */
import type { LearnerNode } from '../node.ts';
import type { Host } from '#shared/host/host.ts';
import { LIMITS, RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import { SortedNames } from '#shared/base/sorted-names.ts';
import { bytesOf, ID_BYTES } from '#shared/wire/codec/fields.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import { writeRemembered } from '#shared/wire/codec/introduction.ts';
import { writeMembers } from '#shared/wire/codec/members.ts';
import type { Link, Queue } from '#shared/wire/gen/synod/v1/common.ts';
import type { LearnerLog } from '#shared/wire/gen/synod/v1/learner.ts';
import type {
  LearnerServiceLogsRequest,
  LearnerServiceLogsResponse,
  LearnerServiceStatusResponse,
  RememberedAcceptor,
} from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { AcceptorStreams } from './acceptors.ts';
import type { LoadedMachines } from '#shared/host/own-machines.ts';
import type { Stores } from '../etcd/grpc/stores.ts';
import type { Peers } from './peers.ts';
import type { ProposerLinks } from './proposers.ts';
import { cachedWhileBehind } from '../cached-while-behind.ts';
import type { Subscriptions } from '../serve/subscriptions.ts';

export interface StatusOptions extends LoadedMachines {
  readonly host: Host;
  readonly node: LearnerNode;
  readonly acceptors: AcceptorStreams;
  readonly peers: Peers;
  readonly proposers: ProposerLinks;
  readonly subscriptions: Subscriptions;
  /** The setting `compare.interval`, in milliseconds. */
  readonly compareMs: number;
  /** Returns the logs that lack slots and have made no progress recently. */
  readonly stalled: () => readonly string[];
  readonly storeBytes: () => number;
  /** Returns the stores, and the addresses at which etcd clients reach them on this learner. */
  readonly stores: () => Pick<Stores, 'url' | 'places'>;
}

const LOGS_MAX = 1_000;
/** Maximum number of stopped logs that a status lists. The rest are only counted, and the method `logs` lists them. */
const STOPPED_MAX = LIMITS.statusLogsMax;

/**
 * Selects the logs that a status lists. They are sorted, so that truncated lists from different learners can be
 * compared, with Synod's own logs first because more depends on them.
 */
export function namedInStatus(logs: readonly string[]): string[] {
  const isOwn = (log: string): number => Number(log.startsWith(RESERVED_LOG_PREFIX));
  return logs
    .toSorted()
    .sort((a, b) => isOwn(b) - isOwn(a))
    .slice(0, STOPPED_MAX);
}

export class StatusPages {
  readonly #options: StatusOptions;
  readonly #names = new SortedNames();
  readonly #missing: () => Pick<LearnerServiceStatusResponse, 'unappliedLogs' | 'lost' | 'lacking' | 'logs'>;

  constructor(options: StatusOptions) {
    const { node, host } = options;
    this.#options = options;
    const isOwned = (log: string): boolean => node.placement.owns(log);
    const findMissing = () => {
      const unappliedLogs = this.#neverApplied().length;
      return {
        logs: node.replica.logCount + unappliedLogs,
        unappliedLogs,
        lost: namedInStatus(node.missing.lost().filter(isOwned)),
        lacking: namedInStatus(node.missing.all().filter(isOwned)),
      };
    };
    // Count stopped logs as behind for the purpose of caching, because `findMissing` iterates over those too.
    const logs = {
      get behind() {
        return node.machine.behind + node.followed.stoppedCount;
      },
    };
    this.#missing = cachedWhileBehind(findMissing, logs, host.clock);
  }

  status(): Omit<LearnerServiceStatusResponse, 'backupExpected'> {
    const { host, node, proposers, subscriptions, storeBytes, stores, peers, machines, moduleHash } = this.#options;
    const { replica, followed, placement } = node;
    const members = replica.known.members();
    return {
      process: host.process(),
      header: writeHeader(host.header),
      disk: bytesOf(replica.identity.disk, ID_BYTES, 'disk'),
      trusted: followed.differing.size === 0,
      ...this.#missing(),
      subscribers: subscriptions.length,
      storeBytes: storeBytes(),
      queues: this.#queues(),
      links: this.#links(),
      acceptors: this.#remembered(),
      activity: undefined,
      stopped: followed.stopped(STOPPED_MAX),
      stoppedLogs: followed.stoppedCount,
      stalled: this.#options
        .stalled()
        .filter(
          (log) => log.startsWith(MACHINE_LOG_PREFIX) && followed.stopOf(log) === undefined && placement.owns(log),
        )
        .sort()
        .slice(0, STOPPED_MAX),
      lacksProposer: proposers.isPartitioned,
      proposers: proposers.links(),
      etcdUrl: stores().url ?? '',
      stores: stores().places,
      group: placement.group,
      members: members && writeMembers(members),
      machines: Array.from(machines, ([name, { version = 1 }]) => ({
        name,
        version,
        versionInUse: peers.versions.versionOf(name),
      })),
      moduleHash,
    };
  }

  logs(request: LearnerServiceLogsRequest): LearnerServiceLogsResponse {
    const limit = request.limit === 0 ? LOGS_MAX : Math.min(request.limit, LOGS_MAX);
    if (request.log !== '') return { logs: this.#has(request.log) ? [this.#log(request.log)] : [], more: false };
    const logs: LearnerLog[] = [];
    for (const name of this.#names.after(request.after, this.#logs())) {
      if (!request.all && name.startsWith(RESERVED_LOG_PREFIX)) continue;
      if (logs.length === limit) return { logs, more: true };
      logs.push(this.#log(name));
    }
    return { logs, more: false };
  }

  /** Returns the status for the HTTP endpoint `/status.json`. */
  json(): unknown {
    const { host, node, acceptors, peers } = this.#options;
    const { header } = host;
    const { replica, machine, followed } = node;
    const { process, logs, subscribers, storeBytes, queues, etcdUrl, lacksProposer } = this.status();
    return {
      role: 'learner',
      id: header.id,
      cluster: header.cluster,
      configuration: header.configuration,
      disk: replica.identity.disk,
      group: node.placement.group,
      process,
      stopped: followed.stopped(STOPPED_MAX),
      stoppedLogs: followed.stoppedCount,
      logs,
      behind: machine.behind,
      subscribers,
      storeBytes,
      etcdUrl,
      lacksProposer,
      queues,
      acceptors: node.acceptors.all.map(({ id, position, state, reason }) => ({
        id,
        address: acceptors.links[position]?.member.address,
        state,
        reason: acceptors.trouble(position) ?? reason,
        sendsValues: position === node.acceptors.source,
        remembered: replica.known.remembered(id),
      })),
      learners: peers.links.map(({ id, member, stream, disk }) => ({
        id,
        address: member.address,
        connected: stream.up,
        disk,
      })),
    };
  }

  #log(log: string): LearnerLog {
    const { replica, machine, agreement, followed } = this.#options.node;
    const progress = replica.progress(log);
    const held = progress?.held ?? 0;
    const applied = progress?.next ?? 0;
    return {
      log,
      applied,
      held,
      agreed: agreement.agreed(log, held),
      first: progress?.first ?? 0,
      seen: Math.max(applied, machine.seen(log)),
      sessions: replica.loadedSessions(log)?.size ?? 0,
      waitsFor: this.#options.node.waitsFor(log),
      stopped: followed.stopOf(log)?.reason ?? '',
    };
  }

  /** Returns the names of all logs, except stores that are moving to this group or have left it. */
  #logs(): string[] {
    const { replica, placement } = this.#options.node;
    return [...replica.names(), ...this.#neverApplied()].filter((log) => placement.owns(log));
  }

  /**
   * Returns the logs that stopped or went missing before any slot was applied, and that are therefore not in the
   * replica.
   */
  #neverApplied(): string[] {
    const { node } = this.#options;
    const logs = new Set([...node.followed.stoppedNames(), ...node.missing.all()]);
    return [...logs].filter((log) => node.replica.progress(log) === undefined);
  }

  #has(log: string): boolean {
    const { node } = this.#options;
    if (!node.placement.owns(log)) return false;
    return (
      node.replica.progress(log) !== undefined || node.followed.find(log)?.stop !== undefined || node.missing.has(log)
    );
  }

  #queues(): Queue[] {
    const { backlog } = this.#options.node;
    return [{ name: 'apply.queue', length: backlog.bytes, limit: backlog.bytesMax, refused: backlog.dropped }];
  }

  #links(): Link[] {
    const { node, acceptors, peers, compareMs } = this.#options;
    const intervalMs = Math.ceil(compareMs);
    return [
      ...acceptors.links.map(({ member, stream }, position) =>
        member.link((node.acceptors.answering & (1 << position)) !== 0, stream.queuedBytes),
      ),
      ...peers.links.map(({ member, stream }) => ({ ...member.link(stream.up, stream.queuedBytes), intervalMs })),
    ];
  }

  #remembered(): RememberedAcceptor[] {
    const { acceptors, replica } = this.#options.node;
    return acceptors.all.flatMap(({ id, position }) => {
      const remembered = replica.known.remembered(id);
      if (remembered === undefined) return [];
      return [{ acceptor: id, remembered: writeRemembered(remembered), sendsValues: position === acceptors.source }];
    });
  }
}
