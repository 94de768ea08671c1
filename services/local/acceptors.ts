/**
 * The acceptors of a local cluster after they were changed (R17). The first ones always run, also when they are
 * removed: the flags of all roles name them as where to ask. A further one runs while it has a folder, or is a member
 * at the address that it would get here.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LOOKED_AT } from '../../shared/client/local-ports.ts';
import { readPortBase } from '../../shared/client/locate.ts';
import { messageOf, SynodError } from '../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { readConfigurations } from '../../shared/journal/state-files.ts';
import { readDiskIdentity } from '../../shared/journal/disk-identity.ts';
import { idsOf } from '../../shared/membership/configuration.ts';
import type { Configuration } from '../../shared/membership/configuration.ts';
import { readFolder } from '../../shared/process/disk.ts';
import { keptIn } from './folder.ts';
import { DEFAULT_PORT_BASE, memberOf } from './layout.ts';
import type { Member } from './layout.ts';
import { decidersOf } from './ready.ts';
import type { Launcher } from './launcher.ts';
import type { RoleProcess } from './role-process.ts';
import { shellText } from '../../shared/ops/text.ts';

export const NONE_ON_DISK: OnDisk = { later: undefined, ids: [], elsewhere: [] };

export interface OnDisk {
  /** The newest configuration that an acceptor of this cluster has stored; undefined while that is the first. */
  readonly later: Configuration | undefined;
  /**
   * The ids of all acceptors that have a folder, or are members at an address of this cluster, ascending. None is in
   * `elsewhere`.
   */
  readonly ids: readonly number[];
  /** Members that somebody else runs: they have another address, and their data is not here. */
  readonly elsewhere: readonly number[];
}

/**
 * `first`: the number of acceptors that the cluster began with. Rejects if `data` cannot be listed. An acceptor says by itself what is wrong
 * with its own folder.
 */
export async function acceptorsIn(data: string, first: number, portBase: number): Promise<OnDisk> {
  const names = await readdir(data);
  const folders = names.flatMap((name) => /^acceptor-([1-9]\d*)$/.exec(name)?.[1] ?? []).map(Number);
  const cluster = keptIn(data)?.cluster;
  const known = await Promise.all(
    folders.map((id) => knownIn(join(data, `acceptor-${id}`), cluster).catch(() => undefined)),
  );
  const [later] = known.flatMap((each) => each?.newest ?? []).sort((a, b) => b.number - a.number);
  const disks = known.map((each) => each?.disk);
  // A first acceptor gets a folder in any case, and is called at its address here unless it was given another one.
  const elsewhere = (later?.members ?? [])
    .filter(({ acceptor, disk, isPinned }) =>
      acceptor > first ? !folders.includes(acceptor) : isPinned && !disks.includes(disk),
    )
    .filter(({ acceptor, address }) => address !== memberOf('acceptor', acceptor, portBase, data).grpc)
    .map(({ acceptor }) => acceptor);
  const ids = [...new Set([...folders, ...(later === undefined ? [] : idsOf(later))])];
  return {
    later,
    elsewhere,
    ids: ids.filter((id) => id <= LOOKED_AT && !elsewhere.includes(id)).sort((a, b) => a - b),
  };
}

/**
 * The newest configuration in an acceptor's folder and the id of its disk, if it has one and is known to belong to this
 * cluster.
 */
async function knownIn(
  folder: string,
  cluster: string | undefined,
): Promise<{ readonly newest: Configuration; readonly disk: string } | undefined> {
  const disk = readFolder(folder);
  const newest = (await readConfigurations(disk)).history.at(-1);
  if (newest === undefined || cluster === undefined) return undefined;
  const identity = await readDiskIdentity(disk);
  return identity?.cluster === cluster ? { newest, disk: identity.disk } : undefined;
}

/**
 * Whether it is a further acceptor that is no member and has no folder. A start would make that folder again, and it
 * would run on as a standby.
 */
export function isLeaving({ role, id, data = '' }: Member, first: number, members: readonly number[]): boolean {
  return role === 'acceptor' && id > first && !members.includes(id) && !existsSync(data);
}

/** What a person is told of members that the others call at another address than they would get here. */
export function addressLines({ later, elsewhere }: OnDisk, first: number, portBase: number, data: string): string[] {
  return (later?.members ?? []).flatMap(({ acceptor, address, isPinned }) => {
    const { grpc } = memberOf('acceptor', acceptor, portBase, data);
    if ((acceptor <= first && !isPinned) || address === grpc) return [];
    const member = `acceptor ${acceptor} is a member at ${address}`;
    if (acceptor <= first && elsewhere.includes(acceptor))
      return `${member}, and is not run here. The one at ${grpc} is a standby.`;
    return elsewhere.includes(acceptor)
      ? `${member}, and is not run here. If it should be, start with the --port-base that gave it that address.`
      : `${member}, but its folder is in ${data}, so it is started at ${grpc}, where nobody calls it.`;
  });
}

/** Throws FAILED_PRECONDITION if the members are at the ports of another port base: nobody would find them. */
export function checkPortBase({ later, elsewhere }: OnDisk, first: number, portBase: number, data: string): void {
  for (const { acceptor, address, isPinned } of later?.members ?? []) {
    const { grpc } = memberOf('acceptor', acceptor, portBase, data);
    const [host, port] = address.split(':');
    const [ownHost, ownPort] = grpc.split(':');
    if ((acceptor <= first && !isPinned) || elsewhere.includes(acceptor) || host !== ownHost || port === ownPort)
      continue;
    const fitting = readPortBase(String(portBase + Number(port) - Number(ownPort)));
    if (fitting === undefined || fitting % LOOKED_AT !== 0) continue;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `The cluster in ${data} has acceptor ${acceptor} at ${address}, not at ${grpc}. ` +
        `Start it with --port-base ${fitting}.`,
    );
  }
}

interface Advice {
  readonly data: string;
  readonly portBase: number;
  /** The number of acceptors that the cluster began with. */
  readonly first: number;
  /** `--replace-after`, as it is written; undefined: never. */
  readonly replaceAfter: string | undefined;
}

/** What a person is told of an acceptor that runs and is no member. */
function standbyLine({ id, data: folder = '' }: Member, isLost: boolean, advice: Advice): string {
  const { data, portBase, first, replaceAfter } = advice;
  const flags =
    (portBase === DEFAULT_PORT_BASE ? '' : ` --port-base ${portBase}`) +
    (data === 'data' ? '' : ` --data ${shellText(data)}`);
  const command = (verb: string): string => `synodctl acceptor ${verb} ${id}${flags}`;
  if (!isLost)
    return (
      `acceptor ${id} runs as a standby: it is no member. To make it one: ${command('add')}` +
      (id > first
        ? `\nTo stop it instead, delete ${folder}. If it was removed, keep that folder until the change is done.`
        : '')
    );
  return (
    `acceptor ${id} has lost its data: ${folder} was deleted or replaced. The others go on if they are a quorum; ` +
    'if not, see "After losing a majority" in docs/run/backup.md. ' +
    (replaceAfter === undefined
      ? `To copy their data to it and make it a member again: ${command('replace')}`
      : `After ${replaceAfter}, they make it a member again and copy their data to it, once proposers and learners reach it, unless this disk was replaced before.`)
  );
}

export interface FollowerOptions extends Advice {
  readonly launcher: Launcher<RoleProcess>;
  readonly startAcceptor: (id: number) => Promise<unknown>;
  readonly say: (line: string) => void;
}

/** Starts and stops further acceptors as their data directories come and go, and tells people about standbys. */
export class AcceptorFollower {
  readonly #options: FollowerOptions;
  /** The last line on each subject. One that is the same is not said again. */
  readonly #said = new Map<string, string>();
  /**
   * Of each acceptor, its pid and the configuration when it was last found ready. Only with one of them can it become a
   * standby.
   */
  readonly #readyAt = new Map<number, string>();
  #isFollowing = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  get isFollowing(): boolean {
    return this.#isFollowing;
  }

  /** Tells the launcher who decides now. Resolves with the ids of the acceptors that should run. */
  async read(): Promise<readonly number[]> {
    const { data, first, portBase, launcher } = this.#options;
    const onDisk = await acceptorsIn(data, first, portBase);
    const { later, ids, elsewhere } = onDisk;
    for (const line of addressLines(onDisk, first, portBase, data)) this.#sayOnce(line, line);
    if (later !== undefined) launcher.deciders = { ...decidersOf(idsOf(later), later.quorum), elsewhere };
    return ids;
  }

  /** Until the cluster stops. Never rejects. */
  async follow(): Promise<void> {
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    const { launcher } = this.#options;
    for (;;) {
      await sleep(DEFAULT_TIMING.roundMs, undefined, { ref: false });
      if (launcher.isStopping) return;
      try {
        await this.#startAndStop();
        this.#said.delete('folders');
      } catch (error) {
        this.#sayOnce('folders', `The acceptors' folders cannot be read: ${messageOf(error)}. The cluster goes on.`);
      }
      for (const each of launcher.ofRole('acceptor')) await this.#tell(each);
    }
  }

  async #startAndStop(): Promise<void> {
    const { first, launcher, startAcceptor, say } = this.#options;
    const wanted = (await this.read()).filter((id) => id > first);
    const { ids: members, elsewhere = [] } = launcher.deciders;
    const running = launcher.ofRole('acceptor').filter(({ member }) => member.id > first);
    for (const each of running) {
      const { id } = each.member;
      // The configuration that was read last counts, also if no folder can be read now.
      const isLeft = !wanted.includes(id) && !members.includes(id);
      if (!isLeft && !elsewhere.includes(id)) continue;
      await launcher.remove(each);
      this.#said.delete(each.name);
      if (isLeft) say(`${each.name} is stopped: it is no member, and its folder is gone.`);
    }
    for (const id of wanted.filter((each) => !running.some(({ member }) => member.id === each)))
      await startAcceptor(id).then(
        () => this.#said.delete(`start of ${id}`),
        (error: unknown) =>
          this.#sayOnce(`start of ${id}`, `acceptor ${id} cannot be started, and is tried again: ${messageOf(error)}`),
      );
  }

  /** Says that an acceptor has become a standby, or a member. */
  async #tell(each: RoleProcess): Promise<void> {
    const { member, name } = each;
    const { ids, elsewhere = [] } = this.#options.launcher.deciders;
    const state = `${String(each.pid)} ${ids.join()}`;
    if (this.#readyAt.get(member.id) === state) return;
    if ((await each.whyNotReady()) === undefined) {
      this.#readyAt.set(member.id, state);
      if (this.#said.delete(name))
        this.#options.say(`${name} is a member now. synodctl status shows whether it is still copying.`);
    }
    // If the member with this id runs elsewhere, `addressLines` has said so.
    else if (each.standby !== undefined && !elsewhere.includes(member.id))
      this.#sayOnce(name, standbyLine(member, each.standby.isLost, this.#options));
  }

  #sayOnce(subject: string, line: string): void {
    if (this.#said.get(subject) !== line) this.#options.say(line);
    this.#said.set(subject, line);
  }
}
