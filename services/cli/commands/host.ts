/** `synodctl host add|replace|remove|list`: changes all roles of a machine at once. */
import { SynodError } from '#shared/base/errors.ts';
import { isSameMember } from '#shared/membership/member-list.ts';
import type { Seen } from '#shared/ops/configuration/acceptors.ts';
import { isLastChange } from '#shared/ops/configuration/progress.ts';
import { diagnose } from '#shared/ops/diagnosis/diagnose.ts';
import { revokedMembers } from '#shared/ops/directory/founding.ts';
import { groupByHost, parseGroup, parseHosts, placeMembers, requireSameGroup } from '#shared/ops/directory/hosts.ts';
import type { NamedHost } from '#shared/ops/directory/hosts.ts';
import type { Member } from '#shared/ops/directory/record.ts';
import { gather } from '#shared/ops/gather.ts';
import { isReady } from '#shared/ops/member.ts';
import { table } from '#shared/ops/table.ts';
import { showLine } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { OK } from '../context.ts';
import { openCluster } from '../hosts/cluster.ts';
import type { Cluster, ClusterOptions } from '../hosts/cluster.ts';
import { describeSurvival, findGroup, idsIn, judgeLayout, readLayout } from '../hosts/layout.ts';
import type { Layout } from '../hosts/layout.ts';
import { changeHosts, HOST_CHANGE_FLAGS } from '../hosts/run.ts';
import type { HostOptions } from '../hosts/run.ts';
import { listNames } from '../hosts/steps.ts';
import type { Io } from '../io.ts';
import { command, group } from '../declare.ts';
import { syntax, CLUSTER_FLAGS } from '../flags.ts';
import { repeated } from '../parse.ts';

export const DIR_HELP = 'the cluster directory made by synodctl init, which also has the addresses of the cluster';

export const WITNESS_FLAG = syntax().option(
  '--witness <[zone=]host>',
  'a host that runs only an acceptor; can be repeated',
  repeated(String),
);

const ADDING_FLAGS = syntax(HOST_CHANGE_FLAGS)
  .requiredOption('--dir <dir>', DIR_HELP)
  .option('--no-wait', 'only write the directories of the new members; start the members, then run the command again');

/**
 * The hosts of a cluster. While a change is unfinished, the cluster directory may list members that the cluster does
 * not have.
 */
class Hosts {
  readonly cluster: Cluster;
  readonly layout: Layout;
  readonly #known: readonly Member[];
  readonly #isRevoked: (member: Member) => boolean;
  #lastId: number;

  static async read(options: ClusterOptions, io: Io): Promise<Hosts> {
    const cluster = await openCluster(options, io);
    const isRevoked = cluster.directory === undefined ? () => false : await revokedMembers(cluster.directory);
    return new Hosts(cluster, await cluster.acceptors.look(), isRevoked);
  }

  constructor(cluster: Cluster, seen: Seen, isRevoked: (member: Member) => boolean) {
    this.#isRevoked = isRevoked;
    this.cluster = cluster;
    this.layout = readLayout(seen);
    const recorded = cluster.directory?.members ?? [];
    this.#known = [
      ...recorded,
      ...this.layout.members.filter((member) => !recorded.some((each) => isSameMember(each, member))),
    ];
    // Never reuse an id, because the certificates of a removed member stay revoked forever.
    const acceptors = seen.history.flatMap(({ members }) => members.map(({ acceptor }) => acceptor));
    this.#lastId = Math.max(...acceptors, ...[...this.#known, ...seen.members.removed].map(({ id }) => id));
  }

  find(host: string): Member[] {
    return groupByHost(this.#known).get(host) ?? [];
  }

  isInCluster(member: Member): boolean {
    return this.layout.members.some((each) => isSameMember(each, member));
  }

  require(host: string): Member[] {
    const members = this.find(host);
    if (members.length > 0) return members;
    const hosts = [...groupByHost(this.#known).keys()].join(', ');
    throw new SynodError(
      'NOT_FOUND',
      `no member runs on ${host}; the hosts are ${hosts}. If it has just been removed, finish with up.sh or synodctl init`,
    );
  }

  /**
   * Returns the members for a new host. If an earlier run has begun to add the host, returns the members that were
   * assigned then.
   */
  place(named: NamedHost): Member[] {
    const members = this.find(named.host);
    while (members.length === 0) {
      // A host without a zone is assumed to fail independently of all others, so the cluster would overstate what it
      // survives.
      if (named.zone === undefined && this.layout.members.every(({ zone }) => zone !== undefined))
        throw new UsageError(`this cluster has zones, so name that of the new host: ZONE=${named.host}`);
      const placed = placeMembers(named, ++this.#lastId, this.layout.members);
      if (!placed.some(this.#isRevoked)) return placed;
    }
    const other = members.find(({ zone }) => zone !== (named.zone ?? zone));
    if (other !== undefined)
      throw new SynodError(
        'ALREADY_EXISTS',
        `${named.host} has ${listNames(members)} already, in ${other.zone === undefined ? 'no zone' : `zone ${other.zone}`}. To change its zone, see docs/run/zones.md`,
      );
    requireSameGroup(named, members);
    return members;
  }
}

const addCommand = command({
  name: 'add',
  summary: 'Add machines, each as HOST or ZONE=HOST.',
  details: 'The command writes their directories, and waits until you have started them.',
  examples: [
    'synodctl host add --dir prod 10.0.0.4 10.0.0.5',
    'synodctl host add --dir prod west=10.1.0.1 --witness cloud=10.2.0.1',
  ],
  takes: syntax(ADDING_FLAGS, WITNESS_FLAG)
    .argument('[hosts...]')
    .option('--group <name>', 'the group that their learners join (default: default)', parseGroup),
  async run([args], options, { io }) {
    const { group } = options;
    const named = parseHosts(args, options.witness).map((each) => ({ ...each, group }));
    if (named.length === 0) throw new UsageError('name at least one HOST or ZONE=HOST');
    const hosts = await Hosts.read(options, io);
    const add = named.flatMap((each) => hosts.place(each));
    for (const { host } of named)
      if (hosts.find(host).some(({ isJoining }) => isJoining !== true))
        io.err(`${host} is a host of this cluster already, so it is only checked.`);
    return changeHosts(hosts.cluster, hosts.layout, { add }, options);
  },
});

const removeCommand = command({
  name: 'remove',
  summary: 'Remove machines from the cluster, whether they are running or not, and revoke their certificates.',
  examples: ['synodctl host remove --dir prod 10.0.0.4 10.0.0.5'],
  takes: syntax(HOST_CHANGE_FLAGS).argument('<hosts...>').requiredOption('--dir <dir>', DIR_HELP),
  async run([args], options, { io }) {
    const named = parseHosts(args);
    const hosts = await Hosts.read(options, io);
    return changeHosts(
      hosts.cluster,
      hosts.layout,
      { remove: named.flatMap(({ host }) => hosts.require(host)) },
      options,
    );
  },
});

/** The new host gets the roles and the group of the old one, and also its zone unless the argument names another. */
const replaceCommand = command({
  name: 'replace',
  summary: 'Replace a machine with a new one.',
  details: 'Without a new machine, the old one rejoins with empty disks.',
  examples: ['synodctl host replace --dir prod 10.0.0.2 10.0.0.6', 'synodctl host replace --dir prod 10.0.0.2'],
  takes: syntax(ADDING_FLAGS).argument('<old>').argument('[new]'),
  async run([oldHost, newHost = oldHost], options, { io }) {
    const [old, next] = parseHosts(newHost === oldHost ? [oldHost] : [oldHost, newHost]) as [NamedHost, NamedHost?];
    const hosts = await Hosts.read(options, io);
    if (next === undefined) return renewHost(old.host, hosts, options);
    const begun = hosts.find(next.host);
    const isBegun = begun.length > 0;
    // An earlier run may have crashed after it removed the old host, and before it recorded the new one as a full
    // member.
    const hasJoined = isBegun && begun.every((member) => member.isJoining === true && hosts.isInCluster(member));
    const remove = hasJoined ? hosts.find(old.host) : hosts.require(old.host);
    if (begun.some(({ isJoining }) => isJoining !== true))
      throw new SynodError(
        'ALREADY_EXISTS',
        `${next.host} is a host of this cluster already. Name a new machine, or take ${old.host} out with synodctl host remove`,
      );
    const roles = [...new Set(remove.map(({ role }) => role))];
    const add = hosts.place({
      host: next.host,
      zone: next.zone ?? (isBegun ? undefined : remove[0]?.zone),
      roles,
      group: findGroup(remove),
    });
    return changeHosts(hosts.cluster, hosts.layout, { add, remove }, options);
  },
});

/**
 * Brings a host back with empty disks. Refuses if its acceptor still has its disk: a user who forgot the second
 * argument must not be told to wipe a healthy host.
 */
async function renewHost(host: string, hosts: Hosts, options: HostOptions): Promise<number> {
  const renew = hosts.require(host);
  const seen = await hosts.cluster.acceptors.look();
  const replace = idsIn(renew, 'acceptor').map((acceptor) => ({ acceptor }));
  const hasItsDisk = seen.standings.some(({ acceptor, isMember }) => isMember && acceptor === replace[0]?.acceptor);
  if (hasItsDisk && !isLastChange(seen, { replace }))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the acceptor on ${host} has not lost its disk, and nothing was changed. To put another machine in its place, name that one too`,
    );
  return changeHosts(hosts.cluster, hosts.layout, { renew }, options);
}

const listCommand = command({
  name: 'list',
  summary: 'Show the hosts with their zones, groups and members.',
  examples: ['synodctl host list'],
  takes: syntax(CLUSTER_FLAGS).option('--dir <dir>', DIR_HELP),
  async run(_args, options, { io, print }) {
    const hosts = await Hosts.read(options, io);
    const { cluster, layout } = hosts;
    const { members } = diagnose({ members: await gather(cluster.context, { all: false, logsMax: 0 }) });
    const isMemberReady = ({ role, id }: Member): boolean =>
      members.some(
        ({ place, id: own, response }) =>
          place.role === role && own === id && typeof response !== 'string' && isReady(response),
      );
    const joining = (cluster.directory?.members ?? []).filter((member) => !hosts.isInCluster(member));
    const rows = Array.from(groupByHost([...layout.members, ...joining]), ([host, own]) => {
      const unready = own.filter((member) => !isMemberReady(member));
      const state = own.some((member) => joining.includes(member))
        ? 'change not finished'
        : unready.length === 0
          ? 'ready'
          : `not ready: ${listNames(unready)}`;
      return { host, zone: own[0]?.zone ?? null, group: findGroup(own) ?? null, members: own, state };
    });
    print(rows, () => {
      const hasGroups = layout.members.concat(joining).some(({ group }) => group !== undefined);
      const cells = rows.map(({ host, zone, group, members: own, state }) => [
        host,
        zone ?? '–',
        ...(hasGroups ? [group ?? '–'] : []),
        listNames(own),
        state,
      ]);
      return [
        ...table(['host', 'zone', ...(hasGroups ? ['group'] : []), 'members', 'state'], cells),
        '',
        ...(joining.length > 0 ? ['To finish a change, run its command again. To give a new host up, remove it.'] : []),
        showLine(`While all run, the cluster survives ${describeSurvival(judgeLayout(layout))}.`),
      ];
    });
    return OK;
  },
});

export const hostCommands = group(
  'host',
  'Add, replace and remove machines with all their roles, while the cluster runs.',
  [listCommand, addCommand, replaceCommand, removeCommand],
);
