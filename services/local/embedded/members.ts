/** All members of an embedded cluster, with the ports and the folder that they hold. */
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { isProbeLog } from '../../../shared/base/limits.ts';
import { ACCEPTOR_DEFAULTS } from '../../../shared/paxos/acceptor/acceptor.ts';
import { codeInCheck, isRefusal, REPLACE_DISK, type RefusalKind } from '../../../shared/membership/refusals.ts';
import { newId } from '../../../shared/process/clock.ts';
import { folderError } from '../../../shared/process/disk-error.ts';
import { openFolder } from '../../../shared/process/disk.ts';
import { lockFolder } from '../../../shared/process/folder-lock.ts';
import { announce } from '../../../shared/client/local-clusters.ts';
import { USUAL } from '../../../shared/client/local-ports.ts';
import { initialise } from '../../../shared/ops/init.ts';
import { KEEP_FOLDERS } from '../../../shared/ops/diagnosis/render.ts';
import { identityIn, newIdentity, writeIdentity } from './folder.ts';
import type { Identity } from './folder.ts';
import { claimPortBase, layout } from './layout.ts';
import type { Member as Place, Role } from './layout.ts';
import { Member } from './member.ts';
import type { Common } from './member.ts';
import type { ClusterOptions } from './types.ts';

/** How long members may take to become ready or to find a leader, and how often they are looked at. Milliseconds. */
const WAIT_MS = 60_000;
const LOOK_MS = 10;
/** How long a start waits for the other learners once one is ready. Milliseconds. */
const LAGGARDS_MS = 10_000;
/** No operator compacts the store of an embedded cluster. */
const KEEP_REVISIONS = 10_000;

/** What only a cluster for tests has. */
export interface Abilities {
  readonly hasFaults: boolean;
  readonly virtualTime?: Common['virtualTime'];
}

export class Members {
  /** Acceptors, proposers, learners. */
  readonly all: Member[] = [];
  /** The id of the cluster. */
  cluster = '';
  /** The lock of the folder, and the ports. */
  readonly #held: { readonly release: () => Promise<void> }[] = [];
  /** Before the cluster is handed out, a member that fails makes the start fail. */
  #isStarted = false;
  readonly #failed = new AbortController();
  #closing: Promise<void> | undefined;

  /** Resolves when the members are ready. A cluster that has run before may go on without its learners being ready. After a rejection nothing is left running. */
  static async start(options: ClusterOptions, abilities: Abilities): Promise<Members> {
    const members = new Members();
    try {
      await members.#start(options, abilities);
      return members;
    } catch (error) {
      await members.close().catch(() => undefined);
      throw withWayOut(inWords(error, options.data), options.data);
    }
  }

  get #failure(): SynodError | undefined {
    return this.#failed.signal.reason as SynodError | undefined;
  }

  async #start(options: ClusterOptions, { hasFaults, virtualTime }: Abilities): Promise<void> {
    const { proposers = USUAL.proposer, keepRevisions = KEEP_REVISIONS, machines, onLog, onError = warn } = options;
    const fail = (error: SynodError): void => {
      if (!this.#isStarted) this.#failed.abort(error);
      // The role that reports it must not see what the user's function throws.
      else queueMicrotask(onError.bind(undefined, error));
    };
    // The process may change its working directory before a member restarts.
    const data = options.data === undefined ? undefined : resolve(options.data);
    const identity = data === undefined ? newIdentity(options) : await this.#takeFolder(data, options, fail);
    const claim = await claimPortBase();
    this.#held.push(claim);
    const places = layout({ ...identity, proposers }, claim.base, data ?? 'memory');
    const secret = newId();
    const settings = {
      ...settingsOf(identity, places),
      secret,
      faults: String(hasFaults),
      'store.keep.revisions': String(keepRevisions),
      machines: machines && resolve(machines),
    };
    const common: Common = {
      settings,
      isInMemory: data === undefined,
      virtualTime,
      onLog: guarded(onLog, onError),
      onError: fail,
    };
    const addresses = places.flatMap(({ grpc, etcd }) => [grpc, etcd ?? []].flat());
    const learners = places.flatMap(({ role, grpc }) => (role === 'learner' ? grpc : []));
    const withdraw = announce({ portBase: claim.base, addresses, learners, secret });
    this.#held.unshift({ release: () => Promise.resolve().then(withdraw) });
    this.cluster = identity.cluster;
    this.all.push(...places.map((place) => new Member(place, common)));
    // A member that finds nobody at an address waits before its next try, so the members that others call start first.
    for (const role of ['acceptor', 'learner'] as const) await this.#each(role, (member) => member.start());
    if (identity.hasRun !== true) await this.#initialise(identity, data, secret);
    await this.#each('proposer', (member) => member.start());
    await (identity.hasRun === true ? this.#readyButForLaggards() : this.ready());
    this.#warnOfLostLogs();
    if (data !== undefined && identity.hasRun !== true) writeIdentity(data, { ...identity, hasRun: true });
    this.#isStarted = true;
  }

  async #initialise(identity: Identity, data: string | undefined, secret: string): Promise<void> {
    const places = this.all.flatMap(({ place }) => (place.role === 'acceptor' ? place : []));
    await initialise(identity, {
      acceptors: new Map(places.map(({ id, grpc }) => [id, grpc])),
      credentials: { secret },
      save: (record) => {
        if (data !== undefined) writeIdentity(data, { ...identity, ...(record.disks && { disks: record.disks }) });
      },
      signal: AbortSignal.any([this.#failed.signal, AbortSignal.timeout(WAIT_MS)]),
    }).catch((error: unknown) => {
      const isLate = error instanceof SynodError && error.code === 'CANCELLED';
      throw this.#failure ?? (isLate ? this.#tooLate(WAIT_MS) : error);
    });
  }

  async #takeFolder(data: string, options: ClusterOptions, onLost: (error: SynodError) => void): Promise<Identity> {
    await openFolder(data);
    this.#held.push(
      await lockFolder(data, (reason) => {
        onLost(new SynodError('FAILED_PRECONDITION', reason));
      }),
    );
    return identityIn(data, options);
  }

  /** Throws FAILED_PRECONDITION once `close` was called. */
  requireOpen(): void {
    if (this.#closing !== undefined) throw new SynodError('FAILED_PRECONDITION', 'the cluster is closed');
  }

  /** Resolves when all members that run are ready, or lack only a module. */
  async ready(timeoutMs = WAIT_MS): Promise<void> {
    if (!(await this.#until(() => this.all.every(isReady), timeoutMs))) throw this.#tooLate(timeoutMs);
  }

  /** One bad log can keep a learner from ever being ready, and only a running cluster can end that log. */
  async #readyButForLaggards(): Promise<void> {
    const learners = this.all.filter(({ place }) => place.role === 'learner');
    const areOthersReady = (): boolean => this.all.every((member) => learners.includes(member) || isReady(member));
    const isEnough = await this.#until(() => {
      this.#requireQuorum();
      // By then the acceptor has had time to hear of a later configuration, which may name its disk again.
      if (learners.some(isReady)) this.#requireNoneReplaced();
      return areOthersReady() && learners.some(isReady);
    }, WAIT_MS);
    if (!isEnough && !areOthersReady()) throw this.#tooLate(WAIT_MS);
    if (await this.#until(() => learners.every(isReady), isEnough ? LAGGARDS_MS : 0)) return;
    const reasons = learners.flatMap(whyNotReady).join('; ');
    warn(
      new Error(
        `The cluster starts, although learners are not ready: ${reasons}. See synodctl status, with cluster.endpoints in SYNOD_ENDPOINTS`,
      ),
    );
  }

  /** A failed start gives an acceptor without a folder an empty one, which passes for one with data until the others refuse it. */
  #requireQuorum(): void {
    const acceptors = this.all.filter(({ place }) => place.role === 'acceptor');
    const lost = acceptors
      .filter((member) => refuses(member, 'lost-disk', 'replaced-disk', 'all-disks-empty'))
      .map(({ name }) => name);
    if (lost.length * 2 < acceptors.length) return;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the cluster has lost the data of ${lost.join(', ')}, and needs that of more than half of its acceptors. Put their folders back, in place of the ones that a start has made. If they are gone or damaged, a learner's folder can make a new cluster: see "Losing a majority" in docs/operations.md`,
    );
  }

  /** Acceptors take an empty folder in place of a lost one by themselves, but never take the lost one back: no wait helps. */
  #requireNoneReplaced(): void {
    const replaced = this.all.find((member) => member.place.role === 'acceptor' && refuses(member, 'replaced-disk'));
    if (replaced === undefined) return;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the folder of ${replaced.name} cannot come back, because an earlier start has replaced it. Move it away. Put back the folder that took its place if you have it; otherwise the next start makes a new one`,
    );
  }

  /** Learners are ready without such logs, and an empty folder that an earlier start made passes for one with data. */
  #warnOfLostLogs(): void {
    const lost = this.all.flatMap(({ run }) => run?.lost?.() ?? []);
    const [first, ...more] = new Set(lost.filter((log) => !isProbeLog(log)));
    if (first === undefined) return;
    const logs = `log ${JSON.stringify(first)}${more.length > 0 ? ` and ${more.length} more` : ''}`;
    const way = `${KEEP_FOLDERS}. See docs/salvage.md`;
    warn(
      new Error(`The cluster starts, although no learner has all values of ${logs}. Calls that need them fail. ${way}`),
    );
  }

  async #until(holds: () => boolean, timeoutMs: number): Promise<boolean> {
    return (await this.waitFor(() => holds() || undefined, timeoutMs)) ?? false;
  }

  #tooLate(timeoutMs: number): SynodError {
    const reasons = this.all.flatMap(whyNotReady).join('; ');
    return new SynodError('DEADLINE_EXCEEDED', `not ready after ${timeoutMs} ms: ${reasons}`);
  }

  /** Resolves with the first thing that `look` finds; with undefined after `timeoutMs`. */
  async waitFor<T>(look: () => T | undefined, timeoutMs: number): Promise<T | undefined> {
    const end = performance.now() + timeoutMs;
    for (;;) {
      if (this.#failure !== undefined) throw this.#failure;
      this.requireOpen();
      const found = look();
      if (found !== undefined || performance.now() >= end) return found;
      await pause(LOOK_MS);
    }
  }

  /** `lastWork`: what still needs the members. */
  close(lastWork: readonly Promise<void>[] = []): Promise<void> {
    this.#closing ??= Promise.allSettled(lastWork).then(() => this.#close());
    return this.#closing;
  }

  /** A step that fails does not keep the others from being done; afterwards its error is thrown. */
  async #close(): Promise<void> {
    const errors: unknown[] = [];
    const note = (error: unknown): void => {
      errors.push(error);
    };
    // Proposers have nothing to save, and nobody to hand their logs to.
    for (const role of ['proposer', 'learner', 'acceptor'] as const)
      await this.#each(role, (member) => member.end(role === 'proposer').catch(note));
    for (const member of this.all) member.wipe();
    for (const { release } of this.#held) await release().catch(note);
    if (errors.length > 0) throw errors[0];
  }

  async #each(role: Role, work: (member: Member) => Promise<void>): Promise<void> {
    await Promise.all(this.all.filter(({ place }) => place.role === role).map(work));
  }
}

/** An error of the system, for a file in the cluster's folder, becomes a SynodError. */
function inWords(error: unknown, data: string | undefined): unknown {
  const path = error instanceof SynodError ? undefined : (error as NodeJS.ErrnoException | undefined)?.path;
  if (data === undefined || path?.startsWith(resolve(data)) !== true) return error;
  return folderError(`the cluster cannot use its folder ${resolve(data)}`, error, data);
}

const MOVE_FOLDER = "To replace the disk, move that acceptor's folder away, and keep it until the cluster runs again.";

/** An acceptor's advice is for an operator. Here the others do not run, and "the data folder" would be taken for that of the whole cluster. */
function withWayOut(error: unknown, data: string | undefined): unknown {
  if (data === undefined || !(error instanceof SynodError)) return error;
  if (!/synodctl acceptor replace|Replace the disk/.test(error.message)) return error;
  const cause = error.message.replaceAll(REPLACE_DISK, MOVE_FOLDER).replace(/\.$/, '');
  const way =
    `In an embedded cluster, each acceptor has its own folder in ${resolve(data)}, and nothing runs now. The next start replaces an acceptor ` +
    'whose folder was moved away, without synodctl, if more than half of the acceptors still have their data. Otherwise put the folders ' +
    'back, and see "Losing a majority" in docs/operations.md. A folder that an earlier start has replaced cannot come back: move it away';
  return new SynodError(error.code, `${cause}. ${way}`, error.outcome, error);
}

/** A missing module does not count: no wait brings it, and such a learner serves all other logs. */
function whyNotReady({ name, run }: Member): string[] {
  const failed = run?.host.failedChecks() ?? [];
  return failed.filter((check) => check.name !== 'modules').map(({ text }) => `${name} (${text})`);
}

function refuses({ run }: Member, ...kinds: RefusalKind[]): boolean {
  return (run?.host.notReady() ?? []).some((check) => isRefusal(codeInCheck(check), ...kinds));
}

function isReady(member: Member): boolean {
  return whyNotReady(member).length === 0;
}

/** Whatever is not named here has the default of production. */
function settingsOf({ cluster, learners }: Identity, places: readonly Place[]): Common['settings'] {
  const list = (of: Role): string =>
    places.flatMap(({ role, id, grpc }) => (role === of ? `${id}=${grpc}` : [])).join(',');
  return {
    cluster,
    acceptors: list('acceptor'),
    proposers: list('proposer'),
    learners: list('learner'),
    // The smallest there is: a segment is filled before it is used, in memory too.
    'journal.segment.bytes': '16MiB',
    // No operator could replace an acceptor whose folder is lost: the start waits for it.
    'replace.after': '1s',
    // With fewer learners than holders, acceptors would never drop a vote.
    'trim.holders': String(Math.min(learners, ACCEPTOR_DEFAULTS.holders)),
  };
}

/** Roles log in the middle of their steps, and take an exception there for a broken rule. */
function guarded(onLog: ClusterOptions['onLog'], onError: (error: Error) => void): Common['onLog'] {
  if (onLog === undefined) return undefined;
  let hasThrown = false;
  const failed = (error: unknown): void => {
    const text = `onLog has thrown, so lines of the log are lost; the cluster goes on: ${messageOf(error)}`;
    if (!hasThrown) queueMicrotask(() => onError(new Error(text, { cause: error })));
    hasThrown = true;
  };
  return (line) => {
    new Promise((resolve) => resolve(onLog(line))).catch(failed);
  };
}

function warn(error: Error): void {
  process.emitWarning(error.message, 'SynodWarning');
}
