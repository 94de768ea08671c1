/** A local cluster with one process for each member, for `npm start`, end-to-end tests and the benchmark. */
import { existsSync, rmSync } from 'node:fs';
import { SynodError } from '#shared/base/errors.ts';
import type { TlsFiles } from '#shared/client/index.ts';
import { LOOKED_AT } from '#shared/client/local-ports.ts';
import { flagOf } from '#shared/process/config/load.ts';
import { inodeOf, makeDirectory } from '#shared/process/files.ts';
import { AcceptorFollower, findAcceptors, checkPortBase, isRemoved, NONE_ON_DISK } from './acceptors.ts';
import { NO_TLS, certify, filesFor, tlsVariables } from './certificates.ts';
import { claimDirectory, isGone, refuseRunning } from './data-directory.ts';
import type { ClaimedDirectory } from './data-directory.ts';
import { disposeOnce, Launcher } from './launcher.ts';
import type { Plan } from './launcher.ts';
import {
  CLAIMED_MEMBERS_MAX,
  MAJORITY,
  ROLES,
  besideEtcd,
  checkPorts,
  claimPortBase,
  idsUpTo,
  layout,
  memberOf,
} from './layout.ts';
import type { Member, Role, Shape } from './layout.ts';
import { decidersOf, describeRefusal, refusals, suffices } from './ready.ts';
import type { ReadyOptions } from './ready.ts';
import { RoleProcess } from './role-process.ts';
import type { RoleCommand } from './role-process.ts';

export type { Member, Role, Shape } from './layout.ts';
export type { RoleCommand } from './role-process.ts';

export interface ClusterOptions extends Partial<Shape> {
  /** The directory for all of the cluster's data. */
  readonly data: string;
  /**
   * The base of all ports: gRPC ports start at base + 101, 201 and 301, and HTTP ports are 1000 higher. Default 7000.
   * `free` picks an unused base.
   */
  readonly portBase?: number | 'free';
  /** Extra command-line arguments for each role. A flag given here replaces the one that the supervisor would pass. */
  readonly roleArguments?: Partial<Readonly<Record<Role, readonly string[]>>>;
  /** The group of each learner, in the order of their ids. Those beyond the list are in the default group. */
  readonly groups?: readonly string[] | undefined;
  /**
   * Starts the acceptors without `--learners`, so that they trust any learner that connects. For tests. Default false.
   */
  readonly believesLearners?: boolean;
  /** Allow injected faults at every role (`synodctl fault`). Default false. */
  readonly faults?: boolean;
  /**
   * Uses TLS, with certificates for members and users in the data directory. Default false: members authenticate with a
   * shared secret.
   */
  readonly tls?: boolean;
  /** Environment added to that of every role. */
  readonly env?: Readonly<Record<string, string>>;
  /** Restart processes that end unexpectedly. Default true. */
  readonly restart?: boolean;
  /**
   * The acceptors' `replace.after`, such as `5s`. Default: an acceptor that has lost its disk waits for an operator.
   */
  readonly replaceAfter?: string | undefined;
  /**
   * Starts and stops later-added acceptors as their data directories appear and disappear, and prints advice about
   * standbys. Default false.
   */
  readonly watches?: boolean;
  /** Prints a status line for the user. Default: nothing is printed. */
  readonly say?: (line: string) => void;
  /**
   * How long to wait for the cluster to become ready. After that, the start fails with an error that lists what is not
   * ready. Milliseconds, default 300,000.
   */
  readonly readyMsMax?: number;
  /**
   * How long to keep waiting for members that are not ready, such as a learner that is catching up, once the ready ones
   * are enough to serve proposals. Milliseconds. Default: wait for all members.
   *
   * If this is set, the start of a cluster that has run before or was restored does not fail after `readyMsMax`. It
   * prints what is not ready and keeps waiting.
   */
  readonly laggardsMsMax?: number;
  /** Time limit for a role to stop before it is killed. Milliseconds, default 10,000. */
  readonly stopMsMax?: number;
  /** Cancels a start that is not complete yet. */
  readonly signal?: AbortSignal;
  /** Called once the processes are started, and before they are ready. */
  readonly onStarting?: (cluster: Cluster) => void;
  /** Called if the start keeps waiting after `readyMsMax` has passed. */
  readonly onLate?: () => void;
  /** Overrides the program that runs a role, for tests. Default: the built program of that role. */
  readonly roleCommand?: RoleCommand;
}

export interface Cluster {
  /** The cluster's id. */
  readonly id: string;
  /** The shared secret with which members authenticate to each other. */
  readonly secret: string;
  /** The TLS files of an operator; undefined without TLS. */
  readonly tls: TlsFiles | undefined;
  readonly portBase: number;
  readonly members: readonly Member[];
  /**
   * Returns a role's members in the format of the flags, `1=127.0.0.1:7101,…`. Acceptors that were added later are not
   * included.
   */
  endpoints(role: Role): string;
  /** The gRPC addresses of a role, in the order of ids. */
  addresses(role: Role): string[];
  /** The pid of a member's process, undefined while it does not run. */
  pid(role: Role, id: number): number | undefined;
  /**
   * Sends a signal to a member's process; false if it does not run. With `restart`, a process that ends is started
   * again.
   */
  kill(role: Role, id: number, signal?: NodeJS.Signals): boolean;
  /** Kills a member, which stays down until `restart`. */
  keepDown(role: Role, id: number): Promise<void>;
  /** Resolves when the member's process has ended. */
  ended(role: Role, id: number): Promise<void>;
  /** How the member's last process ended, and its last output. */
  lastEnd(role: Role, id: number): string;
  /** Starts a member. If it runs, it is killed first. */
  restart(role: Role, id: number): Promise<void>;
  /**
   * Kills a member, deletes its data directory and starts it again. For an acceptor, resolves once it answers; it then
   * runs as a standby until it is replaced in the configuration.
   */
  wipe(role: 'acceptor' | 'learner', id: number): Promise<void>;
  /**
   * Starts an additional acceptor, with an id up to 20. Resolves once it answers; it then runs as a standby until it is
   * added to the configuration.
   */
  addAcceptor(id: number): Promise<Member>;
  /**
   * Stops an acceptor, deletes its data directory, and removes it from `members`. The cluster's configuration does not
   * change.
   */
  dropAcceptor(id: number): Promise<void>;
  /** Why a member refuses to run, undefined if it does not. */
  refusal(role: Role, id: number): string | undefined;
  /**
   * Resolves when the given members, or by default all members, are ready. By default, standbys and members that refuse
   * to run are ignored if the rest can serve proposals. Rejects with UNAVAILABLE if members are not ready in time, and
   * with FAILED_PRECONDITION if a required member refuses to run.
   */
  ready(members?: readonly Pick<Member, 'role' | 'id'>[]): Promise<void>;
  /**
   * Stops the proposers, then the learners, then the acceptors, and unlocks the data directory. Rejects only if the
   * lock cannot be removed.
   */
  stop(): Promise<void>;
  /**
   * Resolves with an explanation when the cluster cannot continue: either too many members refuse to run because of
   * their settings or data, or the data directory is gone.
   */
  readonly refused: Promise<string>;
}

/**
 * Starts a cluster and waits until it can serve proposals. If this rejects with a SynodError, no process is left
 * running.
 */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const { acceptors = 3, proposers = 2, learners = 2, quorum = MAJORITY } = options;
  const shape: Shape = { acceptors, proposers, learners, quorum };
  // Called only for validation: it throws if the quorum system is unsafe.
  decidersOf(idsUpTo(acceptors), quorum);
  const resources = new AsyncDisposableStack();
  try {
    const cluster = new Supervisor(options, await claimSite(options, shape, resources), resources);
    await cluster.start();
    return cluster;
  } catch (error) {
    await disposeOnce(resources)();
    throw error;
  }
}

const READY_MS = 300_000;
/**
 * How long the start of an existing or restored cluster waits for any learner to become ready, before it continues
 * without one.
 */
const LEARNERS_MS = 60_000;

class Supervisor implements Cluster {
  readonly id: string;
  readonly secret: string;
  readonly tls: TlsFiles | undefined;
  readonly portBase: number;
  readonly refused: Promise<string>;
  readonly stop: () => Promise<void>;
  readonly #options: ClusterOptions;
  readonly #site: Site;
  readonly #launcher: Launcher<RoleProcess>;
  readonly #acceptors: AcceptorFollower;
  readonly #say: (line: string) => void;
  /** The inode of the data directory at the start, to detect that the directory was moved or replaced. */
  readonly #inode: string | undefined;
  #reportRefusal: (why: string) => void = () => undefined;
  #isStarted = false;

  constructor(options: ClusterOptions, site: Site, resources: AsyncDisposableStack) {
    const { data, replaceAfter, say = () => undefined } = options;
    this.id = site.record.cluster;
    this.secret = site.secret;
    this.tls = site.tls;
    this.portBase = site.portBase;
    this.refused = new Promise((resolve) => (this.#reportRefusal = resolve));
    this.stop = disposeOnce(resources);
    this.#options = options;
    this.#site = site;
    this.#say = say;
    this.#inode = inodeOf(data);
    this.#launcher = new Launcher(site, resources);
    this.#acceptors = new AcceptorFollower({
      ...{ data, replaceAfter, say, portBase: site.portBase, first: site.shape.acceptors },
      launcher: this.#launcher,
      startAcceptor: (id) => this.#startAcceptor(id),
    });
    this.#launcher.add(...site.members.map((member) => this.#processOf(member)));
  }

  get members(): readonly Member[] {
    return this.#launcher.members.map(({ member }) => member);
  }

  // These are arrow functions, so that callers can destructure them from the cluster.
  readonly endpoints = (role: Role): string => this.#launcher.endpoints(role);
  readonly addresses = (role: Role): string[] => this.#launcher.ofRole(role).map(({ member }) => member.grpc);
  readonly pid = (role: Role, id: number): number | undefined => this.#of(role, id).pid;
  readonly refusal = (role: Role, id: number): string | undefined => this.#of(role, id).refusal;
  readonly kill: Cluster['kill'] = (role, id, signal = 'SIGKILL') => this.#of(role, id).signal(signal);
  readonly keepDown = (role: Role, id: number): Promise<void> => this.#of(role, id).keepDown();
  readonly ended = (role: Role, id: number): Promise<void> => this.#of(role, id).ended();
  readonly lastEnd = (role: Role, id: number): string => this.#of(role, id).lastEnd;
  readonly restart = (role: Role, id: number): Promise<void> => this.#of(role, id).restartNow();
  readonly ready: Cluster['ready'] = async (chosen) => {
    await this.#readAcceptors();
    await this.#launcher.wait(
      chosen?.map(({ role, id }) => this.#of(role, id)),
      this.#readyOptions,
    );
  };

  async start(): Promise<void> {
    const { laggardsMsMax, onStarting, onLate } = this.#options;
    const launcher = this.#launcher;
    this.#say(`Starting ${ROLES.map((role) => plural(this.addresses(role).length, role)).join(', ')} …`);
    await launcher.startMembers();
    onStarting?.(this);
    await this.#readAcceptors();
    // After `readyMsMax`, keep the members running instead of failing. They may still serve reads, and the operator
    // needs them, and perhaps new acceptors, to repair the cause.
    const waitOn = (text: string): void => {
      this.#say(`Its members keep running until Ctrl-C, but ${text}`);
      this.#follow();
      onLate?.();
    };
    await launcher.becomeReady({
      ...this.#readyOptions,
      ...(laggardsMsMax !== undefined && { laggardsMsMax }),
      ...(laggardsMsMax !== undefined && launcher.hasRun && { learnersMsMax: LEARNERS_MS, onLate: waitOn }),
      onLaggards: (missing) =>
        missing.forEach((line) => this.#say(`Not ready yet, and the rest goes on meanwhile: ${line}`)),
    });
    this.#isStarted = true;
    // Report refusals only now that the other members are known to be enough. If a bad setting makes all members
    // refuse, the start has already failed with a single error.
    for (const each of launcher.members)
      if (each.refusal !== undefined) this.#say(describeRefusal(each, launcher.deciders, launcher.members));
    this.#follow();
  }

  async wipe(role: 'acceptor' | 'learner', id: number): Promise<void> {
    const each = this.#of(role, id);
    await each.restartNow(() => removeData(each.member));
    if (role === 'acceptor') await this.#launcher.wait([each], { ...this.#readyOptions, takesStandbys: true });
  }

  async addAcceptor(id: number): Promise<Member> {
    const each = await this.#startAcceptor(id);
    await this.#launcher.wait([each], { ...this.#readyOptions, takesStandbys: true });
    return each.member;
  }

  async dropAcceptor(id: number): Promise<void> {
    const each = this.#of('acceptor', id);
    await this.#launcher.remove(each);
    removeData(each.member);
  }

  get #readyOptions(): ReadyOptions {
    const { readyMsMax = READY_MS, signal } = this.#options;
    const check = (): void => {
      if (signal?.aborted === true) throw new SynodError('CANCELLED', 'The start was given up.');
    };
    return { readyMsMax, check, say: this.#say };
  }

  #follow(): void {
    if (this.#options.watches === true) void this.#acceptors.follow();
  }

  async #readAcceptors(): Promise<void> {
    const { data } = this.#options;
    await this.#acceptors.read().catch((error: unknown) => {
      throw existsSync(data) ? error : goneError(data);
    });
  }

  async #startAcceptor(id: number): Promise<RoleProcess> {
    const { data, tls = false } = this.#options;
    const member = memberOf('acceptor', id, this.portBase, data);
    if (this.addresses('acceptor').includes(member.grpc))
      throw new SynodError('ALREADY_EXISTS', `there is an acceptor ${id} in this cluster`);
    await checkPorts([member], tls);
    if (tls) await certify(data, this.id, [member], this.#say);
    if (this.#launcher.isStopping) throw new SynodError('CANCELLED', 'the cluster is stopping');
    // Create the data directory first: the supervisor treats an added acceptor without one as removed, and stops it.
    if (member.data !== undefined) makeDirectory(member.data);
    const added = this.#processOf(member);
    this.#launcher.add(added);
    added.start();
    return added;
  }

  #onRefused(who: RoleProcess): void {
    const { deciders, members } = this.#launcher;
    if (!suffices(deciders, members)) this.#reportRefusal(refusals(members).join('\n'));
    else if (this.#isStarted) this.#say(describeRefusal(who, deciders, members));
    else if (this.#acceptors.isFollowing) this.#say(`${who.refusal ?? ''} (log ${who.logFile})`);
  }

  #whenToRestart(member: Member): 'now' | 'later' | 'never' {
    const { data } = this.#options;
    // R5: never restart a role if the data directory was moved or replaced. It would start on a new empty directory, or
    // on an older copy, and so forget its promises and votes.
    if (isGone(data, this.#inode)) {
      const error = goneError(data);
      this.#launcher.fail(error);
      this.#reportRefusal(error.message);
      return 'never';
    }
    const leaves = isRemoved(member, this.#site.shape.acceptors, this.#launcher.deciders.ids);
    return leaves && this.#acceptors.isFollowing ? 'later' : 'now';
  }

  #processOf(member: Member): RoleProcess {
    const { data, tls, env, restart = true, roleCommand, stopMsMax } = this.#options;
    const files = tls === true ? filesFor(data, member) : undefined;
    return new RoleProcess({
      member,
      arguments: this.#argumentsOf(member),
      env: { ...(files === undefined ? { SYNOD_SECRET: this.secret, ...NO_TLS } : tlsVariables(files)), ...env },
      ca: files?.ca,
      restart,
      stopMsMax,
      command: roleCommand,
      logDirectory: this.#site.logs,
      say: this.#say,
      hasRun: () => this.#launcher.hasRun,
      whenToRestart: () => this.#whenToRestart(member),
      onRefused: (who) => this.#onRefused(who),
    });
  }

  #argumentsOf(member: Member): string[] {
    const { roleArguments, faults = false, replaceAfter, believesLearners = false } = this.#options;
    const given = roleArguments?.[member.role] ?? [];
    const isGiven = (flag: string): boolean => given.some((each) => each.split('=')[0] === flag);
    const settings = {
      ...this.#launcher.settingsOf(member),
      'tls.id': this.#site.idForm,
      ...(member.role === 'learner' && { group: this.#options.groups?.[member.id - 1] }),
      ...(member.role === 'acceptor' && { 'replace.after': replaceAfter }),
      ...(member.role === 'acceptor' && believesLearners && { learners: undefined }),
    };
    const flags = Object.entries(settings).flatMap(([name, value]) =>
      value === undefined || isGiven(flagOf(name)) ? [] : [flagOf(name), value],
    );
    return [...flags, ...(faults ? ['--faults'] : []), ...given];
  }

  #of(role: Role, id: number): RoleProcess {
    const found = this.#launcher.ofRole(role).find(({ member }) => member.id === id);
    if (found === undefined) throw new SynodError('NOT_FOUND', `there is no ${role} ${id} in this cluster`);
    return found;
  }
}

function goneError(data: string): SynodError {
  return new SynodError(
    'FAILED_PRECONDITION',
    `The cluster's files in ${data} are gone or replaced, so its members are not started again. Put the original directory back and start again, or give its new path with --data. Never start on an older copy: see docs/run/backup.md.`,
  );
}

function removeData({ data }: Member): void {
  if (data !== undefined) rmSync(data, { recursive: true, force: true });
}

interface Site extends Plan, Pick<ClaimedDirectory, 'logs'> {
  readonly members: readonly Member[];
  /** The setting `tls.id`, if the certificates come from the authority of an earlier cluster. */
  readonly idForm: string | undefined;
}

/**
 * Reserves the ports and locks the data directory. All checks run before anything is written or any process is started.
 */
async function claimSite(options: ClusterOptions, shape: Shape, resources: AsyncDisposableStack): Promise<Site> {
  const { data, tls = false } = options;
  // Check this before the ports. If the same cluster is already running, its ports are in use too, but that error would
  // be misleading.
  await refuseRunning(data);
  const portBase = await claimPorts(options.portBase ?? 7000, shape, resources);
  // Ignore errors here: the directory may not exist yet, and any other problem is reported when it is locked below.
  const onDisk = await findAcceptors(data, shape.acceptors, portBase).catch(() => NONE_ON_DISK);
  checkPortBase(onDisk, shape.acceptors, portBase, data);
  const further = onDisk.ids.flatMap((id) => (id > shape.acceptors ? memberOf('acceptor', id, portBase, data) : []));
  const members = await besideEtcd([...layout(shape, portBase, data), ...further], portBase);
  await checkPorts(members, tls);
  const claimed = await claimDirectory(data, shape, portBase);
  resources.defer(claimed.release);
  const idForm = tls ? await certify(data, claimed.record.cluster, members, options.say) : undefined;
  return {
    ...claimed,
    shape,
    portBase,
    data,
    members,
    idForm,
    tls: tls ? filesFor(data, 'operator/admin') : undefined,
  };
}

/**
 * Validates and returns the given port base. For `free`, picks an unused base and reserves it until the cluster stops.
 */
async function claimPorts(portBase: number | 'free', shape: Shape, resources: AsyncDisposableStack): Promise<number> {
  // synodctl finds a local cluster's members by probing the first LOOKED_AT ports of each role. Require aligned bases,
  // so that these ranges of two clusters cannot overlap.
  if (portBase !== 'free' && portBase % LOOKED_AT !== 0)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `--port-base must be a multiple of ${LOOKED_AT}, such as ${portBase + LOOKED_AT - (portBase % LOOKED_AT)}, ` +
        `not ${portBase}: synodctl could take the members of a cluster nearby for those of this one.`,
    );
  if (portBase !== 'free') return portBase;
  const most = Math.max(...ROLES.map((role) => shape[`${role}s`]));
  if (most > CLAIMED_MEMBERS_MAX)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `a cluster on free ports has at most ${CLAIMED_MEMBERS_MAX} members of a role, not ${most}; give a port base`,
    );
  const { base, release } = await claimPortBase();
  resources.defer(release);
  return base;
}

function plural(count: number, role: Role): string {
  return `${count} ${role}${count === 1 ? '' : 's'}`;
}
