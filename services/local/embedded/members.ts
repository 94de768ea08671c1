/** A local cluster whose members run in this process. */
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { isProbeLog } from '../../../shared/base/limits.ts';
import { REPLACE_DISK } from '../../../shared/membership/refusals.ts';
import { newId } from '../../../shared/process/clock.ts';
import { folderError } from '../../../shared/process/disk-error.ts';
import { openFolder } from '../../../shared/process/disk.ts';
import { lockFolder } from '../../../shared/process/folder-lock.ts';
import { USUAL } from '../../../shared/client/local-ports.ts';
import { KEEP_FOLDERS } from '../../../shared/ops/diagnosis/render.ts';
import { Held, Launcher } from '../launcher.ts';
import type { Plan } from '../launcher.ts';
import { claimPortBase, layout } from '../layout.ts';
import type { Launched, Patience } from '../ready.ts';
import { writeLocalRecord } from '../record.ts';
import { recordOf } from './folder.ts';
import { Member } from './member.ts';
import type { MemberOptions } from './member.ts';
import type { ClusterOptions } from './types.ts';

/** How long members may take to become ready, and how often they are looked at. Milliseconds. */
const WAIT_MS = 60_000;
const LOOK_MS = 10;
/** How long a start waits for the other learners once one is ready. Milliseconds. */
const LAGGARDS_MS = 10_000;
/** No operator compacts the store of an embedded cluster. */
const KEEP_REVISIONS = 10_000;

/** What only a cluster for tests has. */
export interface Abilities {
  readonly hasFaults: boolean;
  readonly virtualTime?: MemberOptions['virtualTime'];
}

export class Members {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly #held: Held;
  readonly #launcher: Launcher<Member>;
  readonly #onError: (error: Error) => void;
  #isStarted = false;

  /**
   * Resolves when the members are ready. A cluster that has run before may go on without its learners being ready.
   * After a rejection nothing is left running.
   */
  static async start(options: ClusterOptions, abilities: Abilities): Promise<Members> {
    // The process may change its working directory before a member restarts.
    const data = options.data === undefined ? undefined : resolve(options.data);
    const held = new Held();
    let members: Members | undefined;
    try {
      if (data !== undefined) {
        await openFolder(data);
        const lock = await lockFolder(data, (reason) => members?.fail(new SynodError('FAILED_PRECONDITION', reason)));
        held.add(() => lock.release());
      }
      const record = recordOf(data, options);
      const { base, release } = await claimPortBase(options.portBase);
      held.add(release);
      const shape = { ...record.local, quorum: record.quorum, proposers: options.proposers ?? USUAL.proposer };
      const save: Plan['save'] = (next) => {
        if (data !== undefined) writeLocalRecord(data, next);
      };
      const plan = { record, save, secret: newId(), shape, portBase: base };
      members = new Members(plan, held, { ...options, ...abilities, data });
      await members.#start();
      return members;
    } catch (error) {
      await held.release().catch(() => undefined);
      const hasRefused = members?.all.some(
        ({ member, refusal }) => member.role === 'acceptor' && refusal !== undefined,
      );
      throw hasRefused === true ? withWayOut(error, data) : inWords(error, data);
    }
  }

  private constructor(plan: Plan, held: Held, options: ClusterOptions & Abilities) {
    const { data, keepRevisions = KEEP_REVISIONS, machines, onError = warn } = options;
    const launcher = new Launcher<Member>(plan, held);
    this.cluster = plan.record.cluster;
    this.#held = held;
    this.#launcher = launcher;
    this.#onError = onError;
    // Whatever is not named here has the default of production.
    const own = {
      secret: plan.secret,
      faults: String(options.hasFaults),
      'store.keep.revisions': String(keepRevisions),
      // The smallest there is: a segment is filled before it is used, in memory too.
      'journal.segment.bytes': '16MiB',
      // No operator could replace an acceptor whose folder is lost: the start waits for it.
      'replace.after': '1s',
    };
    const common = {
      isInMemory: data === undefined,
      hasRun: () => launcher.hasRun,
      virtualTime: options.virtualTime,
      onLog: guarded(options.onLog, onError),
      onError: (error: SynodError) => this.fail(error),
    };
    const places = layout(plan.shape, plan.portBase, data ?? 'memory');
    launcher.add(
      ...places.map((each) => new Member(each, { ...common, settings: { ...launcher.settingsOf(each), ...own } })),
    );
    for (const member of this.all) member.useMachines(machines);
  }

  /** Acceptors, proposers, learners. */
  get all(): readonly Member[] {
    return this.#launcher.members;
  }

  /** Before the cluster is handed out, this makes the start fail. */
  fail(error: SynodError): void {
    if (!this.#isStarted) this.#launcher.fail(error);
    // The role that reports it must not see what the user's function throws.
    else queueMicrotask(() => this.#onError(error));
  }

  /** Throws FAILED_PRECONDITION once `close` was called. */
  requireOpen(): void {
    if (this.#held.isReleased) throw new SynodError('FAILED_PRECONDITION', 'the cluster is closed');
  }

  /** Resolves when all members that run are ready, or lack only a module. */
  ready(timeoutMs: number): Promise<void> {
    const running = this.all.filter(({ run }) => run !== undefined);
    return this.#launcher.wait(running, { ...patienceOf(timeoutMs), check: () => this.requireOpen() });
  }

  /** Resolves with the first thing that `look` finds; with undefined after `timeoutMs`. */
  async waitFor<T>(look: () => T | undefined, timeoutMs: number): Promise<T | undefined> {
    const end = performance.now() + timeoutMs;
    for (;;) {
      this.requireOpen();
      const found = look();
      if (found !== undefined || performance.now() >= end) return found;
      await pause(LOOK_MS);
    }
  }

  /** `lastWork`: what still needs the members. */
  close(lastWork: readonly Promise<void>[] = []): Promise<void> {
    if (!this.#held.isReleased) this.#held.add(() => Promise.allSettled(lastWork));
    return this.#held.release();
  }

  async #start(): Promise<void> {
    // One bad log can keep a learner from ever being ready, and only a running cluster can end that log.
    const withoutLaggards: Patience = {
      ...patienceOf(WAIT_MS + LAGGARDS_MS),
      laggardsMsMax: LAGGARDS_MS,
      learnersMsMax: WAIT_MS,
      check: (ready) => this.#requireNoneReplaced(ready),
      onLaggards: (missing) => {
        const way = 'See synodctl status, with cluster.endpoints in SYNOD_ENDPOINTS';
        warn(new Error(`The cluster starts, although learners are not ready: ${missing.join('; ')}. ${way}`));
      },
    };
    await this.#launcher.startMembers();
    await this.#launcher.becomeReady(this.#launcher.hasRun ? withoutLaggards : patienceOf(WAIT_MS));
    this.#warnOfLostLogs();
    this.#isStarted = true;
  }

  /**
   * Acceptors take an empty folder in place of a lost one by themselves, but never take the lost one back: no wait
   * helps.
   */
  #requireNoneReplaced(ready: readonly Launched[]): void {
    // Once a learner is ready, the acceptor has had time to hear of a later configuration, which may name its disk
    // again.
    if (!ready.some(({ member }) => member.role === 'learner')) return;
    const replaced = this.all.find(({ standby }) => standby?.wasReplaced === true);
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
    const way = `${KEEP_FOLDERS}. See docs/run/backup.md`;
    warn(
      new Error(`The cluster starts, although no learner has all values of ${logs}. Calls that need them fail. ${way}`),
    );
  }
}

function patienceOf(readyMsMax: number): Patience {
  const onLate = (text: string): never => {
    throw new SynodError('DEADLINE_EXCEEDED', text);
  };
  return { readyMsMax, onLate, needed: ['acceptor', 'proposer'], lookMs: LOOK_MS };
}

/** An error of the system, for a file in the cluster's folder, becomes a SynodError. */
function inWords(error: unknown, data: string | undefined): unknown {
  const path = error instanceof SynodError ? undefined : (error as NodeJS.ErrnoException | undefined)?.path;
  if (data === undefined || path?.startsWith(data) !== true) return error;
  return folderError(`the cluster cannot use its folder ${data}`, error, data);
}

const MOVE_FOLDER = "To replace the disk, move that acceptor's folder away, and keep it until the cluster runs again.";

/**
 * An acceptor's advice is for an operator. Here the others do not run, and "the data directory" would be taken for that of
 * the whole cluster.
 */
function withWayOut(error: unknown, data: string | undefined): unknown {
  if (data === undefined || !(error instanceof SynodError)) return error;
  const cause = error.message.replaceAll(REPLACE_DISK, MOVE_FOLDER).replace(/\.$/, '');
  const way =
    `In an embedded cluster, each acceptor has its own folder in ${data}, and nothing runs now. The next start replaces an acceptor ` +
    'whose folder was moved away, without synodctl, if more than half of the acceptors still have their data. Otherwise put the folders ' +
    'back, and see "After losing a majority" in docs/run/backup.md. A folder that an earlier start has replaced cannot come back: move it away';
  return new SynodError(error.code, `${cause}. ${way}`, error.outcome, error);
}

/** Roles log in the middle of their steps, and take an exception there for a broken rule. */
function guarded(onLog: ClusterOptions['onLog'], onError: (error: Error) => void): MemberOptions['onLog'] {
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
