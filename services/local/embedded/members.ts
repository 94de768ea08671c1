/** Starts, monitors and stops the members of an embedded cluster, which all run in this process. */
import { resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { isProbeLog } from '#shared/base/limits.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';
import { newId } from '#shared/process/clock.ts';
import { directoryError } from '#shared/process/disk-error.ts';
import { openDirectoryDisk } from '#shared/process/disk.ts';
import { lockDirectory } from '#shared/process/directory-lock.ts';
import { USUAL } from '#shared/client/local-ports.ts';
import { KEEP_FOLDERS } from '#shared/ops/diagnosis/render.ts';
import { disposeOnce, Launcher } from '../launcher.ts';
import type { Plan } from '../launcher.ts';
import { claimPortBase, layout } from '../layout.ts';
import type { Launched, ReadyOptions } from '../ready.ts';
import { writeLocalRecord } from '../record.ts';
import { provideRecord } from './data-directory.ts';
import { Member } from './member.ts';
import type { MemberOptions } from './member.ts';
import type { ClusterOptions } from './types.ts';

/** How long members may take to become ready, and how often they are polled. Milliseconds. */
const WAIT_MS = 60_000;
const POLL_MS = 10;
/** How long a start waits for the other learners once one is ready. Milliseconds. */
const LAGGARDS_MS = 10_000;
/**
 * The default number of revisions to keep. An embedded cluster must compact its store by itself, because it has no
 * operator.
 */
const KEEP_REVISIONS = 10_000;

/** The features that only `synod/testing` turns on: injected faults and a virtual clock. */
export interface TestFeatures {
  readonly hasFaults: boolean;
  readonly virtualTime?: MemberOptions['virtualTime'];
}

export class Members {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly #resources: AsyncDisposableStack;
  readonly #dispose: () => Promise<void>;
  readonly #launcher: Launcher<Member>;
  readonly #onError: (error: Error) => void;
  #isStarted = false;

  /**
   * Starts the members, and resolves when they are ready. For a cluster that has run before, it may resolve although
   * learners are not ready. After a rejection, nothing is left running.
   */
  static async start(options: ClusterOptions, features: TestFeatures): Promise<Members> {
    // Make the path absolute, because the process may change its working directory before a member restarts.
    const data = options.data === undefined ? undefined : resolve(options.data);
    const resources = new AsyncDisposableStack();
    let members: Members | undefined;
    try {
      if (data !== undefined) {
        await openDirectoryDisk(data);
        const lock = await lockDirectory(data, (reason) =>
          members?.fail(new SynodError('FAILED_PRECONDITION', reason)),
        );
        resources.defer(() => lock.release());
      }
      const record = provideRecord(data, options);
      const { base, release } = await claimPortBase(options.portBase);
      resources.defer(release);
      const shape = { ...record.local, quorum: record.quorum, proposers: options.proposers ?? USUAL.proposer };
      const save: Plan['save'] = (next) => {
        if (data !== undefined) writeLocalRecord(data, next);
      };
      const plan = { record, save, secret: newId(), shape, portBase: base };
      members = new Members(plan, resources, { ...options, ...features, data });
      await members.#start();
      return members;
    } catch (error) {
      await resources.disposeAsync().catch(() => undefined);
      const hasRefused = members?.all.some(
        ({ member, refusal }) => member.role === 'acceptor' && refusal !== undefined,
      );
      throw hasRefused === true ? withEmbeddedAdvice(error, data) : explainFileError(error, data);
    }
  }

  private constructor(plan: Plan, resources: AsyncDisposableStack, options: ClusterOptions & TestFeatures) {
    const { data, keepRevisions = KEEP_REVISIONS, machines, onError = warn } = options;
    const launcher = new Launcher<Member>(plan, resources);
    this.cluster = plan.record.cluster;
    this.#resources = resources;
    this.#dispose = disposeOnce(resources);
    this.#launcher = launcher;
    this.#onError = onError;
    // All settings that are not listed here keep their production defaults.
    const own = {
      secret: plan.secret,
      faults: String(options.hasFaults),
      'store.keep.revisions': String(keepRevisions),
      // Use the smallest allowed segment size. Segments are preallocated, which takes memory if the disk is in memory.
      'journal.segment.bytes': '16MiB',
      // Replace an acceptor with a lost data directory automatically, since there is no operator to do it. The start
      // waits for this.
      'replace.after': '1s',
    };
    const common = {
      isInMemory: data === undefined,
      hasRun: () => launcher.hasRun,
      virtualTime: options.virtualTime,
      onLog: guardLogCallback(options.onLog, onError),
      onError: (error: SynodError) => this.fail(error),
    };
    const places = layout(plan.shape, plan.portBase, data ?? 'memory');
    launcher.add(
      ...places.map((each) => new Member(each, { ...common, settings: { ...launcher.settingsOf(each), ...own } })),
    );
    for (const member of this.all) member.useMachines(machines);
  }

  /** All members: first the acceptors, then the proposers, then the learners. */
  get all(): readonly Member[] {
    return this.#launcher.members;
  }

  /** Reports a failure. During the start, this makes the start reject; afterwards, it calls the user's `onError`. */
  fail(error: SynodError): void {
    if (!this.#isStarted) this.#launcher.fail(error);
    // Call `onError` in a microtask, so that an exception from it cannot propagate into the failing role.
    else queueMicrotask(() => this.#onError(error));
  }

  /** Throws FAILED_PRECONDITION once `close` was called. */
  requireOpen(): void {
    if (this.#resources.disposed) throw new SynodError('FAILED_PRECONDITION', 'the cluster is closed');
  }

  /** Resolves when all running members are ready, or lack only a state machine module. */
  ready(timeoutMs: number): Promise<void> {
    const running = this.all.filter(({ run }) => run !== undefined);
    return this.#launcher.wait(running, { ...readyOptions(timeoutMs), check: () => this.requireOpen() });
  }

  /** Polls `look` until it returns a value, and resolves with that value. Resolves with undefined after `timeoutMs`. */
  async waitFor<T>(look: () => T | undefined, timeoutMs: number): Promise<T | undefined> {
    const end = performance.now() + timeoutMs;
    for (;;) {
      this.requireOpen();
      const found = look();
      if (found !== undefined || performance.now() >= end) return found;
      await pause(POLL_MS);
    }
  }

  /**
   * Waits for the promises in `lastWork` to settle, then stops the members and releases the ports and the data
   * directory.
   */
  close(lastWork: readonly Promise<void>[] = []): Promise<void> {
    if (!this.#resources.disposed)
      this.#resources.defer(async () => {
        await Promise.allSettled(lastWork);
      });
    return this.#dispose();
  }

  async #start(): Promise<void> {
    // An existing cluster may start although learners are not ready. One broken log can keep a learner from ever
    // becoming ready, and removing that log requires a running cluster.
    const withoutLaggards: ReadyOptions = {
      ...readyOptions(WAIT_MS + LAGGARDS_MS),
      laggardsMsMax: LAGGARDS_MS,
      learnersMsMax: WAIT_MS,
      check: (ready) => this.#requireNoneReplaced(ready),
      onLaggards: (missing) => {
        const way = 'See synodctl status, with cluster.endpoints in SYNOD_ENDPOINTS';
        warn(new Error(`The cluster starts, although learners are not ready: ${missing.join('; ')}. ${way}`));
      },
    };
    await this.#launcher.startMembers();
    await this.#launcher.becomeReady(this.#launcher.hasRun ? withoutLaggards : readyOptions(WAIT_MS));
    this.#warnOfLostLogs();
    this.#isStarted = true;
  }

  /**
   * Throws if an acceptor runs on a data directory that an earlier start has replaced. The cluster adopts an empty
   * directory automatically, but never takes the old one back, so waiting would not help.
   */
  #requireNoneReplaced(ready: readonly Launched[]): void {
    // Decide only once a learner is ready. By then the acceptor has had time to receive a newer configuration, which
    // may include its disk again.
    if (!ready.some(({ member }) => member.role === 'learner')) return;
    const replaced = this.all.find(({ standby }) => standby?.wasReplaced === true);
    if (replaced === undefined) return;
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the directory of ${replaced.name} cannot come back, because an earlier start has replaced it. Move it away. Put back the directory that took its place if you have it; otherwise the next start makes a new one`,
    );
  }

  /**
   * Warns about logs for which no learner has all values. Nothing else reveals this: learners report ready without such
   * logs, and a learner's directory that an earlier start recreated empty passes the check for lost data.
   */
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

function readyOptions(readyMsMax: number): ReadyOptions {
  const onLate = (text: string): never => {
    throw new SynodError('DEADLINE_EXCEEDED', text);
  };
  return { readyMsMax, onLate, needed: ['acceptor', 'proposer'], lookMs: POLL_MS };
}

/**
 * Converts a file system error for a path inside the data directory to a SynodError. Other errors are returned
 * unchanged.
 */
function explainFileError(error: unknown, data: string | undefined): unknown {
  const path = error instanceof SynodError ? undefined : (error as NodeJS.ErrnoException | undefined)?.path;
  if (data === undefined || path?.startsWith(data) !== true) return error;
  return directoryError(`the cluster cannot use its directory ${data}`, error, data);
}

const MOVE_DIRECTORY =
  "To replace the disk, move that acceptor's directory away, and keep it until the cluster runs again.";

/**
 * Adapts the error of an acceptor that refuses to run to an embedded cluster. Its usual advice assumes that the other
 * acceptors keep running, and a user would read "the data directory" as that of the whole cluster.
 */
function withEmbeddedAdvice(error: unknown, data: string | undefined): unknown {
  if (data === undefined || !(error instanceof SynodError)) return error;
  const cause = error.message.replaceAll(REPLACE_DISK, MOVE_DIRECTORY).replace(/\.$/, '');
  const way =
    `In an embedded cluster, each acceptor has its own directory in ${data}, and nothing runs now. The next start replaces an acceptor ` +
    'whose directory was moved away, without synodctl, if more than half of the acceptors still have their data. Otherwise put the directories ' +
    'back, and see "After losing a majority" in docs/run/backup.md. A directory that an earlier start has replaced cannot come back: move it away';
  return new SynodError(error.code, `${cause}. ${way}`, error.outcome, error);
}

/**
 * Wraps the user's `onLog` so that it cannot throw into a role, which would treat the exception as a fatal bug. Only
 * its first failure is reported to `onError`.
 */
function guardLogCallback(onLog: ClusterOptions['onLog'], onError: (error: Error) => void): MemberOptions['onLog'] {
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
