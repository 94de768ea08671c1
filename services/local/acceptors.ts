/**
 * Keeps the acceptor processes of a local cluster in step with changes of its configuration (R17).
 *
 * The original acceptors always run, even after they are removed from the configuration, because every role's flags
 * list them as the addresses to ask. An acceptor that was added later runs while it has a data directory, or while it
 * is a member at the address that it would get in this cluster.
 */
import { existsSync } from 'node:fs';
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LOOKED_AT } from '#shared/client/local-ports.ts';
import { readPortBase } from '#shared/client/locate.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { readConfigurations } from '#shared/journal/state-files.ts';
import { readDiskIdentity } from '#shared/journal/disk-identity.ts';
import { idsOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { readDirectoryDisk } from '#shared/process/disk.ts';
import { tryReadRecord } from './data-directory.ts';
import { DEFAULT_PORT_BASE, memberOf } from './layout.ts';
import type { Member } from './layout.ts';
import { decidersOf } from './ready.ts';
import type { Launcher } from './launcher.ts';
import type { RoleProcess } from './role-process.ts';
import { shellText } from '#shared/ops/text.ts';

export const NONE_ON_DISK: OnDisk = { later: undefined, ids: [], elsewhere: [] };

export interface OnDisk {
  /**
   * The newest configuration stored by any acceptor of this cluster; undefined if the acceptors have never been
   * changed.
   */
  readonly later: Configuration | undefined;
  /**
   * The ids, in ascending order, of the acceptors that have a data directory here or are members at one of this
   * cluster's addresses. Ids in `elsewhere` are excluded.
   */
  readonly ids: readonly number[];
  /** The members that this supervisor does not run: they have a different address, and their data is not here. */
  readonly elsewhere: readonly number[];
}

/**
 * Finds the acceptors to run by reading the directories in `data`. `first` is the number of acceptors that the cluster
 * was created with. Rejects if `data` cannot be listed. Errors in one acceptor's directory are ignored, because that
 * acceptor reports them when it starts.
 */
export async function findAcceptors(data: string, first: number, portBase: number): Promise<OnDisk> {
  const names = await readdir(data);
  const directories = names.flatMap((name) => /^acceptor-([1-9]\d*)$/.exec(name)?.[1] ?? []).map(Number);
  const cluster = tryReadRecord(data)?.cluster;
  const known = await Promise.all(
    directories.map((id) => readStoredConfiguration(join(data, `acceptor-${id}`), cluster).catch(() => undefined)),
  );
  const [later] = known.flatMap((each) => each?.newest ?? []).sort((a, b) => b.number - a.number);
  const disks = known.map((each) => each?.disk);
  // An original acceptor always has a directory here, so that proves nothing. It runs elsewhere only if the
  // configuration pins it to another address and names a disk that is not here.
  const elsewhere = (later?.members ?? [])
    .filter(({ acceptor, disk, isPinned }) =>
      acceptor > first ? !directories.includes(acceptor) : isPinned && !disks.includes(disk),
    )
    .filter(({ acceptor, address }) => address !== memberOf('acceptor', acceptor, portBase, data).grpc)
    .map(({ acceptor }) => acceptor);
  const ids = [...new Set([...directories, ...(later === undefined ? [] : idsOf(later))])];
  return {
    later,
    elsewhere,
    ids: ids.filter((id) => id <= LOOKED_AT && !elsewhere.includes(id)).sort((a, b) => a - b),
  };
}

/**
 * Returns the newest configuration stored in an acceptor's directory, and the id of that disk. Returns undefined if it
 * stores none, or is not known to belong to `cluster`.
 */
async function readStoredConfiguration(
  directory: string,
  cluster: string | undefined,
): Promise<{ readonly newest: Configuration; readonly disk: string } | undefined> {
  const disk = readDirectoryDisk(directory);
  const newest = (await readConfigurations(disk)).history.at(-1);
  if (newest === undefined || cluster === undefined) return undefined;
  const identity = await readDiskIdentity(disk);
  return identity?.cluster === cluster ? { newest, disk: identity.disk } : undefined;
}

/**
 * Whether this is a later-added acceptor that is not a member and whose data directory is gone. It must not be
 * restarted: that would recreate the directory, and it would keep running as a standby.
 */
export function isRemoved({ role, id, data = '' }: Member, first: number, members: readonly number[]): boolean {
  return role === 'acceptor' && id > first && !members.includes(id) && !existsSync(data);
}

/**
 * Returns a notice for each member whose address in the configuration differs from the one that it would get in this
 * cluster.
 */
export function addressLines({ later, elsewhere }: OnDisk, first: number, portBase: number, data: string): string[] {
  return (later?.members ?? []).flatMap(({ acceptor, address, isPinned }) => {
    const { grpc } = memberOf('acceptor', acceptor, portBase, data);
    if ((acceptor <= first && !isPinned) || address === grpc) return [];
    const member = `acceptor ${acceptor} is a member at ${address}`;
    if (acceptor <= first && elsewhere.includes(acceptor))
      return `${member}, and is not run here. The one at ${grpc} is a standby.`;
    return elsewhere.includes(acceptor)
      ? `${member}, and is not run here. If it should be, start with the --port-base that gave it that address.`
      : `${member}, but its directory is in ${data}, so it is started at ${grpc}, where nobody calls it.`;
  });
}

/**
 * Throws FAILED_PRECONDITION if the configuration's addresses belong to a different port base. The acceptors would then
 * listen on ports where no other member looks for them.
 */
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
  /** The number of acceptors that the cluster was created with. */
  readonly first: number;
  /** The value of `--replace-after`, such as `5s`. Undefined if lost acceptors are not replaced automatically. */
  readonly replaceAfter: string | undefined;
}

/** Returns the notice for a standby, an acceptor that runs but is not a member, with the command that makes it one. */
function standbyLine({ id, data: directory = '' }: Member, isLost: boolean, advice: Advice): string {
  const { data, portBase, first, replaceAfter } = advice;
  const flags =
    (portBase === DEFAULT_PORT_BASE ? '' : ` --port-base ${portBase}`) +
    (data === 'data' ? '' : ` --data ${shellText(data)}`);
  const command = (verb: string): string => `synodctl acceptor ${verb} ${id}${flags}`;
  if (!isLost)
    return (
      `acceptor ${id} runs as a standby: it is no member. To make it one: ${command('add')}` +
      (id > first
        ? `\nTo stop it instead, delete ${directory}. If it was removed, keep that directory until the change is done.`
        : '')
    );
  return (
    `acceptor ${id} has lost its data: ${directory} was deleted or replaced. The others go on if they are a quorum; ` +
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

/**
 * Starts and stops later-added acceptors as their data directories appear and disappear, and prints notices about
 * standbys.
 */
export class AcceptorFollower {
  readonly #options: FollowerOptions;
  /** The last line printed on each subject, so that an identical line is not printed again. */
  readonly #lastLines = new Map<string, string>();
  /**
   * For each acceptor, its pid and the members' ids at the time it was last found ready. It can become a standby only
   * after one of these changes, so it is not polled until then.
   */
  readonly #readyAt = new Map<number, string>();
  #isFollowing = false;

  constructor(options: FollowerOptions) {
    this.#options = options;
  }

  get isFollowing(): boolean {
    return this.#isFollowing;
  }

  /**
   * Reads the newest configuration from disk and passes its acceptors to the launcher. Resolves with the ids of the
   * acceptors that should run.
   */
  async read(): Promise<readonly number[]> {
    const { data, first, portBase, launcher } = this.#options;
    const onDisk = await findAcceptors(data, first, portBase);
    const { later, ids, elsewhere } = onDisk;
    for (const line of addressLines(onDisk, first, portBase, data)) this.#sayOnce(line, line);
    if (later !== undefined) launcher.deciders = { ...decidersOf(idsOf(later), later.quorum), elsewhere };
    return ids;
  }

  /** Polls the data directories and the acceptors until the cluster stops. Never rejects. */
  async follow(): Promise<void> {
    if (this.#isFollowing) return;
    this.#isFollowing = true;
    const { launcher } = this.#options;
    for (;;) {
      await sleep(DEFAULT_TIMING.roundMs, undefined, { ref: false });
      if (launcher.isStopping) return;
      try {
        await this.#startAndStop();
        this.#lastLines.delete('folders');
      } catch (error) {
        this.#sayOnce(
          'folders',
          `The acceptors' directories cannot be read: ${messageOf(error)}. The cluster goes on.`,
        );
      }
      for (const each of launcher.ofRole('acceptor')) await this.#reportStandby(each);
    }
  }

  async #startAndStop(): Promise<void> {
    const { first, launcher, startAcceptor, say } = this.#options;
    const wanted = (await this.read()).filter((id) => id > first);
    const { ids: members, elsewhere = [] } = launcher.deciders;
    const running = launcher.ofRole('acceptor').filter(({ member }) => member.id > first);
    for (const each of running) {
      const { id } = each.member;
      // Also check the last known configuration, so that a member is not stopped just because no directory is readable
      // right now.
      const isLeft = !wanted.includes(id) && !members.includes(id);
      if (!isLeft && !elsewhere.includes(id)) continue;
      await launcher.remove(each);
      this.#lastLines.delete(each.name);
      if (isLeft) say(`${each.name} is stopped: it is no member, and its directory is gone.`);
    }
    for (const id of wanted.filter((each) => !running.some(({ member }) => member.id === each)))
      await startAcceptor(id).then(
        () => this.#lastLines.delete(`start of ${id}`),
        (error: unknown) =>
          this.#sayOnce(`start of ${id}`, `acceptor ${id} cannot be started, and is tried again: ${messageOf(error)}`),
      );
  }

  /** Prints a notice if an acceptor has become a standby, or has turned from a standby into a member. */
  async #reportStandby(each: RoleProcess): Promise<void> {
    const { member, name } = each;
    const { ids, elsewhere = [] } = this.#options.launcher.deciders;
    const state = `${String(each.pid)} ${ids.join()}`;
    if (this.#readyAt.get(member.id) === state) return;
    if ((await each.whyNotReady()) === undefined) {
      this.#readyAt.set(member.id, state);
      if (this.#lastLines.delete(name))
        this.#options.say(`${name} is a member now. synodctl status shows whether it is still copying.`);
    }
    // If the member with this id runs elsewhere, `addressLines` has already printed a notice about this standby.
    else if (each.standby !== undefined && !elsewhere.includes(member.id))
      this.#sayOnce(name, standbyLine(member, each.standby.isLost, this.#options));
  }

  #sayOnce(subject: string, line: string): void {
    if (this.#lastLines.get(subject) !== line) this.#options.say(line);
    this.#lastLines.set(subject, line);
  }
}
