/**
 * A whole cluster on this machine, with one process per role, for `npm start`, end-to-end tests and the benchmark. It starts the
 * roles, restarts crashed ones, and stops all of them in order.
 */
import { existsSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import type { TlsFiles } from '../../shared/client/index.ts';
import { idsOf } from '../../shared/membership/configuration.ts';
import { LOOKED_AT } from '../../shared/client/local-ports.ts';
import { announce } from '../../shared/client/local-clusters.ts';
import { inodeOf } from '../../shared/process/files.ts';
import { initialise } from '../../shared/ops/init.ts';
import { NONE_ON_DISK, acceptorsIn, addressLines, checkPortBase, isLeaving, spareLine } from './acceptors.ts';
import { NO_TLS, certify, filesFor, tlsVariables } from './certificates.ts';
import { claimFolder, hasRun, initRecordIn, isGone, noteRun, refuseRunning, saveInitRecord } from './folder.ts';
import type { ClaimedFolder } from './folder.ts';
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
import type { Member, PortClaim, Role, Shape } from './layout.ts';
import { decidersOf, goesOn, refusals, suffices, waitAnswers, waitReady } from './ready.ts';
import type { Deciders } from './ready.ts';
import { RoleProcess } from './role-process.ts';
import type { RoleCommand } from './role-process.ts';

export type { Member, Role, Shape } from './layout.ts';
export type { RoleCommand } from './role-process.ts';

export interface ClusterOptions extends Partial<Shape> {
  /** The folder for all data. */
  readonly data: string;
  /** gRPC ports are base + 101, 201 and 301 upwards, HTTP ports 1000 above. Default 7000; `free` finds an unused base. */
  readonly portBase?: number | 'free';
  /** Arguments added to those of a role. */
  readonly roleArguments?: Partial<Readonly<Record<Role, readonly string[]>>>;
  /** Acceptors get no `--learners`, and so count every learner. For tests. Default false. */
  readonly believesLearners?: boolean;
  /** Allow injected faults at every role (`synodctl fault`). Default false. */
  readonly faults?: boolean;
  /** Certificates for members and people, in the data folder. Default false: members share a secret. */
  readonly tls?: boolean;
  /** Environment added to that of every role. */
  readonly env?: Readonly<Record<string, string>>;
  /** Restart processes that end unexpectedly. Default true. */
  readonly restart?: boolean;
  /** The acceptors' `replace.after`, such as `5s`. Default: an acceptor that has lost its disk waits for an operator. */
  readonly replaceAfter?: string | undefined;
  /** Starts and stops further acceptors as their folders come and go, and says what to do about spares. Default false. */
  readonly watches?: boolean;
  /** Lines for a person. Default: none. */
  readonly say?: (line: string) => void;
  /** Time limit until a proposal must succeed. Afterwards, the error says what is missing. Milliseconds, default 300,000. */
  readonly readyMsMax?: number;
  /**
   * How long to wait for members that are not ready, such as a learner that is catching up, once the others are enough for proposals.
   * With it, a cluster that has run before, or was restored, is not given up after `readyMsMax`: the start says what is missing, and waits on.
   * Milliseconds. Default: wait for all.
   */
  readonly laggardsMsMax?: number;
  /** Time limit for a role to stop before it is killed. Milliseconds, default 10,000. */
  readonly stopMsMax?: number;
  /** Cancels a start that is not complete yet. */
  readonly signal?: AbortSignal;
  /** Called once the processes are started, and before they are ready. */
  readonly onStarting?: (cluster: Cluster) => void;
  /** Called if a start waits on after `readyMsMax`. */
  readonly onLate?: () => void;
  /** The command of a role, for tests. Default: the built roles. */
  readonly roleCommand?: RoleCommand;
}

export interface Cluster {
  /** The cluster's id. */
  readonly id: string;
  /** What its members show one another. */
  readonly secret: string;
  /** The files of an operator; undefined without TLS. */
  readonly tls: TlsFiles | undefined;
  readonly portBase: number;
  readonly members: readonly Member[];
  /** `1=127.0.0.1:7101,…`: the members of a role as the flags name them, so without further acceptors. */
  endpoints(role: Role): string;
  /** The gRPC addresses of a role, in the order of ids. */
  addresses(role: Role): string[];
  /** The pid of a member's process, undefined while it does not run. */
  pid(role: Role, id: number): number | undefined;
  /** Sends a signal to a member's process; false if it does not run. With `restart`, a process that ends is started again. */
  kill(role: Role, id: number, signal?: NodeJS.Signals): boolean;
  /** Kills a member, which stays down until `restart`. */
  keepDown(role: Role, id: number): Promise<void>;
  /** Resolves when the member's process has ended. */
  ended(role: Role, id: number): Promise<void>;
  /** How the member's last process ended, and its last output. */
  lastEnd(role: Role, id: number): string;
  /** Starts a member. If it runs, it is killed first. */
  restart(role: Role, id: number): Promise<void>;
  /** Kills a member, deletes its folder and starts it again. For an acceptor, resolves when it answers: as a spare, until it is replaced. */
  wipe(role: 'acceptor' | 'learner', id: number): Promise<void>;
  /** Starts a further acceptor, with an id up to 20. Resolves when it answers: as a spare, until it is added to the configuration. */
  addAcceptor(id: number): Promise<Member>;
  /** Stops an acceptor, deletes its folder, and takes it out of `members`. The configuration does not change. */
  dropAcceptor(id: number): Promise<void>;
  /** Why a member refuses to run, undefined if it does not. */
  refusal(role: Role, id: number): string | undefined;
  /**
   * Resolves when every member, or each of those given, is ready. Without a list, spares and members that refuse to run are ignored as long as the
   * others are enough. Throws UNAVAILABLE with what is not ready and why, or FAILED_PRECONDITION with a refusal.
   */
  ready(members?: readonly Pick<Member, 'role' | 'id'>[]): Promise<void>;
  /** Stops proposers, then learners, then acceptors, and frees the folder. Fails only if its lock cannot be removed. */
  stop(): Promise<void>;
  /** Resolves with an explanation when so many members refuse to run, because of their configuration or data, that no quorum is left, or when the cluster's folder is gone. */
  readonly refused: Promise<string>;
}

/** Starts a cluster and waits until a proposal would succeed. If it throws a SynodError, nothing runs. */
export async function startCluster(options: ClusterOptions): Promise<Cluster> {
  const { acceptors = 3, proposers = 2, learners = 2, quorum = MAJORITY } = options;
  const shape: Shape = { acceptors, proposers, learners, quorum };
  const first = decidersOf(idsUpTo(acceptors), quorum);
  const cluster = new LocalCluster(options, shape, first, await claimPlace(options, shape));
  try {
    await cluster.start();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  return cluster;
}

const READY_MS = 300_000;
const STOP_MS = 10_000;
/** How often folders and spares are looked at. Milliseconds. */
const WATCH_MS = 250;
/** How long a cluster that has run before, or was restored, waits for a first ready learner. */
const LEARNERS_MS = 60_000;
const AGAIN_MS = 2_000;

class LocalCluster implements Cluster {
  readonly id: string;
  readonly secret: string;
  readonly tls: TlsFiles | undefined;
  readonly portBase: number;
  readonly refused: Promise<string>;
  readonly #options: ClusterOptions;
  readonly #shape: Shape;
  readonly #place: Place;
  readonly #say: (line: string) => void;
  #processes: readonly RoleProcess[];
  #deciders: Deciders;
  #reportRefusal: (why: string) => void = () => undefined;
  #isStarted = false;
  #isWatching = false;
  #hasRun = false;
  /** Of the data folder at the start. */
  #inode: string | undefined;
  #whyInVain: string | undefined;
  #stopping: Promise<void> | undefined;
  /** Takes back what `#announce` said last. */
  #withdraw: (() => void) | undefined;
  /** Of each acceptor: the last line that people were told of it as a spare. */
  readonly #told = new Map<number, string>();
  /** Lines about addresses that people were told. */
  readonly #said = new Set<string>();
  /** Further acceptors that could not be started, and for each, when it is tried again. */
  readonly #failed = new Map<number, number>();

  constructor(options: ClusterOptions, shape: Shape, first: Deciders, place: Place) {
    this.id = place.folder.cluster;
    this.secret = place.folder.secret;
    this.tls = options.tls === true ? filesFor(options.data, 'operator/admin') : undefined;
    this.portBase = place.portBase;
    this.refused = new Promise((resolve) => (this.#reportRefusal = resolve));
    this.#options = options;
    this.#shape = shape;
    this.#place = place;
    this.#say = options.say ?? ((): void => undefined);
    this.#deciders = first;
    this.#processes = place.members.map((member) => this.#processOf(member));
  }

  get members(): readonly Member[] {
    return this.#processes.map(({ member }) => member);
  }

  // Functions of their own, so that callers can take them apart from the cluster.
  readonly endpoints = (role: Role): string => endpointList(this.#listed(role));
  readonly addresses = (role: Role): string[] => this.members.flatMap((each) => (each.role === role ? each.grpc : []));
  readonly pid = (role: Role, id: number): number | undefined => this.#of(role, id).pid;
  readonly refusal = (role: Role, id: number): string | undefined => this.#of(role, id).refusal;
  readonly kill: Cluster['kill'] = (role, id, signal = 'SIGKILL') => this.#of(role, id).signal(signal);
  readonly keepDown = (role: Role, id: number): Promise<void> => this.#of(role, id).keepDown();
  readonly ended = (role: Role, id: number): Promise<void> => this.#of(role, id).ended();
  readonly lastEnd = (role: Role, id: number): string => this.#of(role, id).lastEnd;
  readonly restart = (role: Role, id: number): Promise<void> => this.#of(role, id).restartNow();
  readonly ready: Cluster['ready'] = (chosen) => this.#waitReady(chosen?.map(({ role, id }) => this.#of(role, id)));
  readonly stop = (): Promise<void> =>
    (this.#stopping ??= stopAll(this.#processes, this.#options.stopMsMax ?? STOP_MS).finally(() => {
      this.#withdraw?.();
      return this.#place.release();
    }));

  /** Lets this user's tools find the credential, for the members as they are now. */
  #announce(): void {
    if (this.#stopping !== undefined) return;
    const { tls, data } = this.#options;
    const withdrawOld = this.#withdraw;
    this.#withdraw = announce({
      portBase: this.portBase,
      data: resolve(data),
      addresses: this.members.flatMap(({ grpc, etcd }) => [grpc, etcd ?? []].flat()),
      learners: this.addresses('learner'),
      ...(tls === true ? { tls: filesFor(data, 'operator/admin') } : { secret: this.secret }),
    });
    withdrawOld?.();
  }

  async start(): Promise<void> {
    const counts = ROLES.map((role) => plural(this.addresses(role).length, role));
    this.#hasRun = hasRun(this.#options.data);
    this.#inode = inodeOf(this.#options.data);
    this.#say(`Starting ${counts.join(', ')} …`);
    this.#announce();
    for (const each of this.#processes) each.start();
    this.#options.onStarting?.(this);
    await this.#initialisingDuring(() => this.#waitReady(undefined, this.#options.laggardsMsMax));
    this.#isStarted = true;
    this.#hasRun = true;
    noteRun(this.#options.data);
    // Reported only once the others are known to be enough: a wrong setting of all members is reported as that.
    for (const each of this.#processes)
      if (each.refusal !== undefined) this.#say(goesOn(each, this.#deciders, this.#processes));
    void this.#watch();
  }

  /** Creates the cluster, if it is new, beside the wait for its members: only that wait notices one that crashes or refuses to run. */
  async #initialisingDuring(wait: () => Promise<void>): Promise<void> {
    if (this.#hasRun) return wait();
    const { data } = this.#options;
    const over = new AbortController();
    const initialised = initialise(initRecordIn(data, this.id), {
      acceptors: new Map(this.#listed('acceptor').map(({ id, grpc }) => [id, grpc])),
      credentials: { tls: this.tls, secret: this.secret },
      save: (record) => {
        saveInitRecord(data, record);
      },
      signal: over.signal,
    }).catch((error: unknown) => {
      if (!over.signal.aborted) this.#whyInVain ??= `The cluster in ${data} cannot be created: ${messageOf(error)}`;
    });
    try {
      await wait();
    } finally {
      over.abort();
      await initialised;
    }
  }

  /** Members that are not ready may still serve reads, and an operator needs them, and perhaps new acceptors, to mend the cause. */
  #waitOn(text: string): void {
    this.#say(`Its members keep running until Ctrl-C, but ${text}`);
    void this.#watch();
    this.#options.onLate?.();
  }

  async wipe(role: 'acceptor' | 'learner', id: number): Promise<void> {
    const each = this.#of(role, id);
    await each.restartNow(() => {
      removeData(each.member);
    });
    if (role === 'acceptor') await waitAnswers(each, this.#options.readyMsMax ?? READY_MS);
  }

  async addAcceptor(id: number): Promise<Member> {
    const each = await this.#startAcceptor(id);
    await waitAnswers(each, this.#options.readyMsMax ?? READY_MS);
    return each.member;
  }

  async dropAcceptor(id: number): Promise<void> {
    removeData(await this.#stopAcceptor(id));
  }

  async #stopAcceptor(id: number): Promise<Member> {
    const each = this.#of('acceptor', id);
    this.#processes = this.#processes.filter((other) => other !== each);
    this.#told.delete(id);
    this.#announce();
    await each.stop(this.#options.stopMsMax ?? STOP_MS);
    return each.member;
  }

  async #startAcceptor(id: number): Promise<RoleProcess> {
    const { data, tls = false } = this.#options;
    const member = memberOf('acceptor', id, this.portBase, data);
    if (this.addresses('acceptor').includes(member.grpc))
      throw new SynodError('ALREADY_EXISTS', `there is an acceptor ${id} in this cluster`);
    await checkPorts([member], tls);
    if (tls) await certify(data, this.id, [member], this.#say);
    if (this.#stopping !== undefined) throw new SynodError('CANCELLED', 'the cluster is stopping');
    const added = this.#processOf(member);
    this.#processes = inOrder([...this.#processes, added], (each) => each.member);
    this.#announce();
    added.start();
    return added;
  }

  async #waitReady(chosen: readonly RoleProcess[] | undefined, laggardsMsMax = Infinity): Promise<void> {
    const { data, readyMsMax = READY_MS, signal } = this.#options;
    await this.#readFolders().catch((error: unknown) => {
      throw existsSync(data) ? error : new SynodError('FAILED_PRECONDITION', goneText(data), 'none', error);
    });
    const isPatient = this.#hasRun && laggardsMsMax < Infinity;
    return waitReady(() => ({ quorum: this.#deciders, all: this.#processes }), chosen, {
      readyMsMax,
      laggardsMsMax,
      ...(isPatient ? { learnersMsMax: LEARNERS_MS, onLate: (text) => this.#waitOn(text) } : {}),
      say: this.#say,
      signal,
      inVain: () => this.#whyInVain,
    });
  }

  /** Resolves with the ids of the acceptors that should run. */
  async #readFolders(): Promise<readonly number[]> {
    const { data } = this.#options;
    const onDisk = await acceptorsIn(data, this.#shape.acceptors, this.portBase);
    const { later, ids, elsewhere } = onDisk;
    for (const line of addressLines(onDisk, this.#shape.acceptors, this.portBase, data).filter(
      (each) => !this.#said.has(each),
    )) {
      this.#said.add(line);
      this.#say(line);
    }
    if (later !== undefined) this.#deciders = { ...decidersOf(idsOf(later), later.quorum), elsewhere };
    return ids;
  }

  async #watch(): Promise<void> {
    if (this.#options.watches !== true || this.#isWatching) return;
    this.#isWatching = true;
    // An acceptor becomes a spare when it starts, or when the configuration changes.
    const asked = new Map<number, string>();
    let trouble = '';
    for (;;) {
      await sleep(WATCH_MS, undefined, { ref: false });
      if (this.#stopping !== undefined) return;
      const before = trouble;
      trouble = await this.#followFolders().then(() => '', messageOf);
      if (trouble !== '' && trouble !== before)
        this.#say(`The acceptors' folders cannot be read: ${trouble}. The cluster goes on.`);
      for (const each of this.#processes.filter(({ member }) => member.role === 'acceptor')) {
        const state = `${String(each.pid)} ${this.#deciders.ids.join()}`;
        if (asked.get(each.member.id) !== state && (await this.#tell(each))) asked.set(each.member.id, state);
      }
    }
  }

  async #followFolders(): Promise<void> {
    const ids = (await this.#readFolders()).filter((id) => id > this.#shape.acceptors);
    const running = this.members.flatMap(({ role, id }) =>
      role === 'acceptor' && id > this.#shape.acceptors ? id : [],
    );
    for (const id of this.#failed.keys()) if (!ids.includes(id) || running.includes(id)) this.#failed.delete(id);
    for (const id of running.filter((each) => this.#deciders.elsewhere?.includes(each))) await this.#stopAcceptor(id);
    // The configuration that was read last counts, also if no folder can be read now.
    for (const id of running.filter((each) => !ids.includes(each) && !this.#deciders.ids.includes(each))) {
      await this.#stopAcceptor(id);
      this.#say(`acceptor ${id} is stopped: it is no member, and its folder is gone.`);
    }
    for (const id of ids.filter(
      (each) => !running.includes(each) && (this.#failed.get(each) ?? 0) <= performance.now(),
    ))
      await this.#startAcceptor(id).catch((error: unknown) => {
        if (!this.#failed.has(id))
          this.#say(`acceptor ${id} cannot be started, and is tried again: ${messageOf(error)}`);
        this.#failed.set(id, performance.now() + AGAIN_MS);
      });
  }

  /** Says that an acceptor has become a spare, or a member. Resolves with whether it is ready. */
  async #tell(each: RoleProcess): Promise<boolean> {
    const isReady = (await each.whyNotReady()) === undefined;
    const { member, spare } = each;
    const { data, replaceAfter } = this.#options;
    const advice = { data, replaceAfter, portBase: this.portBase, first: this.#shape.acceptors };
    // If the member with this id runs elsewhere, `addressLines` has said so.
    const isElsewhere = this.#deciders.elsewhere?.includes(member.id) === true;
    const line = spare === undefined || isElsewhere ? undefined : spareLine(member, spare.isLost, advice);
    if (line !== undefined && line !== this.#told.get(member.id)) this.#say(line);
    if (line !== undefined) this.#told.set(member.id, line);
    if (isReady && this.#told.delete(member.id))
      this.#say(`${each.name} is a member now. synodctl status shows whether it is still copying.`);
    return isReady;
  }

  #onRefused(who: RoleProcess): void {
    const processes = this.#processes;
    if (!suffices(this.#deciders, processes)) this.#reportRefusal(refusals(processes).join('\n'));
    else if (this.#isStarted) this.#say(goesOn(who, this.#deciders, processes));
    else if (this.#isWatching) this.#say(`${who.refusal ?? ''} (log ${who.logFile})`);
  }

  /** Restarted roles would create a moved folder anew, or go on from an older copy that has taken its place (R5). */
  #mayRestart(member: Member): boolean {
    if (!isGone(this.#options.data, this.#inode, member)) return true;
    this.#whyInVain = goneText(this.#options.data);
    this.#reportRefusal(this.#whyInVain);
    return false;
  }

  #processOf(member: Member): RoleProcess {
    const options = this.#options;
    const files = options.tls === true ? filesFor(options.data, member) : undefined;
    const listed = ROLES.flatMap((role) => this.#listed(role));
    return new RoleProcess({
      member,
      arguments: [
        ...roleArguments(member, listed, this.id, options),
        ...ownArguments(member.role, this.#shape, options),
      ],
      env: {
        ...(files === undefined ? { SYNOD_SECRET: this.secret, ...NO_TLS } : tlsVariables(files)),
        ...options.env,
      },
      ca: files?.ca,
      restart: options.restart ?? true,
      command: options.roleCommand,
      logFolder: this.#place.folder.logs,
      say: this.#say,
      mayRestart: () => this.#mayRestart(member),
      isLeaving: () => this.#isWatching && isLeaving(member, this.#shape.acceptors, this.#deciders.ids),
      hasRun: () => this.#hasRun,
      onRefused: (who) => {
        this.#onRefused(who);
      },
    });
  }

  /** The flags name the first configuration, whatever has followed it. */
  #listed(role: Role): Member[] {
    return this.#place.members.filter((member) => member.role === role && member.id <= this.#shape[`${role}s`]);
  }

  #of(role: Role, id: number): RoleProcess {
    const found = this.#processes.find(({ member }) => member.role === role && member.id === id);
    if (found === undefined) throw new SynodError('NOT_FOUND', `there is no ${role} ${id} in this cluster`);
    return found;
  }
}

function goneText(data: string): string {
  return `The cluster's files in ${data} are gone or replaced, so its members are not started again. Put the original folder back and start again, or give its new path with --data. Never start on an older copy: see "Backups" in docs/operations.md.`;
}

function removeData({ data }: Member): void {
  if (data !== undefined) rmSync(data, { recursive: true, force: true });
}

function inOrder<T>(all: readonly T[], of: (each: T) => Member): T[] {
  return [...all].sort((a, b) => ROLES.indexOf(of(a).role) - ROLES.indexOf(of(b).role) || of(a).id - of(b).id);
}

interface Place {
  readonly portBase: number;
  readonly members: readonly Member[];
  readonly folder: ClaimedFolder;
  readonly release: () => Promise<void>;
}

/** Reserves ports and folder. All checks come before anything is written and any process is started. */
async function claimPlace(options: ClusterOptions, shape: Shape): Promise<Place> {
  // Checked first: the ports of a running cluster are in use as well, but they are not the cause.
  refuseRunning(options.data);
  const claim = await claimPorts(options.portBase ?? 7000, shape);
  try {
    // The folder may be new; what else is wrong with it is said when it is claimed.
    const onDisk = await acceptorsIn(options.data, shape.acceptors, claim.base).catch(() => NONE_ON_DISK);
    checkPortBase(onDisk, shape.acceptors, claim.base, options.data);
    const further = onDisk.ids.flatMap((id) =>
      id > shape.acceptors ? memberOf('acceptor', id, claim.base, options.data) : [],
    );
    const all = inOrder([...layout(shape, claim.base, options.data), ...further], (member) => member);
    const members = await besideEtcd(all, claim.base);
    await checkPorts(members, options.tls === true);
    const folder = await claimFolder(options.data, shape, claim.base);
    const release = async (): Promise<void> => {
      await folder.release();
      await claim.release();
    };
    try {
      if (options.tls === true) await certify(options.data, folder.cluster, members, options.say);
    } catch (error) {
      await folder.release();
      throw error;
    }
    return { portBase: claim.base, members, folder, release };
  } catch (error) {
    await claim.release();
    throw error;
  }
}

/** The ports of a cluster: as requested, or a base that is reserved while the cluster runs. */
async function claimPorts(portBase: number | 'free', shape: Shape): Promise<PortClaim> {
  // synodctl takes whoever listens on the first ports of a role for its members, so these ranges of two clusters must not overlap.
  if (portBase !== 'free' && portBase % LOOKED_AT !== 0)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `--port-base must be a multiple of ${String(LOOKED_AT)}, such as ${portBase + LOOKED_AT - (portBase % LOOKED_AT)}, ` +
        `not ${portBase}: synodctl could take the members of a cluster nearby for those of this one.`,
    );
  if (portBase !== 'free') return { base: portBase, ports: [], release: () => Promise.resolve() };
  const most = Math.max(...ROLES.map((role) => shape[`${role}s`]));
  if (most > CLAIMED_MEMBERS_MAX)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `a cluster on free ports has at most ${String(CLAIMED_MEMBERS_MAX)} members of a role, not ${most}; give a port base`,
    );
  return claimPortBase();
}

function roleArguments(member: Member, members: readonly Member[], cluster: string, options: ClusterOptions): string[] {
  const isUnlisted = member.role === 'acceptor' && options.believesLearners === true;
  const list = (role: Role): string[] =>
    isUnlisted && role === 'learner'
      ? []
      : [`--${role}s`, endpointList(members.filter((other) => other.role === role))];
  return [
    ...['--id', String(member.id), '--cluster', cluster, '--listen', member.grpc, '--http', member.http],
    ...(['acceptor', 'proposer', 'learner'] as const).flatMap(list),
    // A proposer keeps nothing.
    ...(member.data === undefined ? [] : ['--data', member.data]),
    ...(member.etcd === undefined ? [] : ['--etcd-listen', member.etcd]),
  ];
}

/** The caller's arguments, and one that follows from the number of learners. */
function ownArguments(role: Role, shape: Shape, options: ClusterOptions): readonly string[] {
  const { roleArguments: given, env, faults = false, replaceAfter } = options;
  const system = shape.quorum === undefined ? [] : ['--quorum', shape.quorum];
  const replaces = role === 'acceptor' && replaceAfter !== undefined ? ['--replace-after', replaceAfter] : [];
  const own = [...(faults ? ['--faults'] : []), ...system, ...replaces, ...(given?.[role] ?? [])];
  const isSet =
    own.some((argument) => argument.startsWith('--trim-holders')) ||
    { ...process.env, ...env }['SYNOD_TRIM_HOLDERS'] !== undefined;
  // With one learner there is only one learner disk. Acceptors that wait for a second one would keep all votes until they are full.
  return role === 'acceptor' && shape.learners === 1 && !isSet ? ['--trim-holders', '1', ...own] : own;
}

function endpointList(members: readonly Member[]): string {
  return members.map(({ id, grpc }) => `${id}=${grpc}`).join(',');
}

/** Proposers stop first and acceptors last, so that accepted proposals are still answered and learned. */
async function stopAll(processes: readonly RoleProcess[], msMax: number): Promise<void> {
  for (const each of processes) each.stopRestarting();
  for (const role of ['proposer', 'learner', 'acceptor'] satisfies Role[])
    await Promise.all(processes.filter(({ member }) => member.role === role).map((each) => each.stop(msMax)));
}

function plural(count: number, role: Role): string {
  return `${count} ${role}${count === 1 ? '' : 's'}`;
}
