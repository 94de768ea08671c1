/**
 * A member that runs inside this process. It starts and stops its role as the role's `main.ts` does in a separate
 * process. The same object, with its in-memory disk, is used across restarts of the role.
 */
import { resolve } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { RolePorts } from '#shared/host/host.ts';
import { withOwnMachines } from '#shared/host/own-machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import { createLogger } from '#shared/process/telemetry/logger.ts';
import type { Log } from '#shared/base/log.ts';
import { openData, startAcceptor } from '../../acceptor/grpc/start.ts';
import type { Data } from '../../acceptor/grpc/start.ts';
import { acceptorSettings } from '../../acceptor/config.ts';
import { learnerSettings } from '../../learner/config.ts';
import type { VirtualTime } from '../../learner/etcd/grpc/server.ts';
import { startLearner } from '../../learner/grpc/start.ts';
import type { RunningLearner } from '../../learner/grpc/start.ts';
import { proposerSettings } from '../../proposer/config.ts';
import { startProposer } from '../../proposer/grpc/start.ts';
import type { RunningProposer } from '../../proposer/grpc/start.ts';
import type { Member as Place } from '../layout.ts';
import { detectStandby } from '../ready.ts';
import type { Launched, Standby } from '../ready.ts';
import { MemoryDisk } from './memory-disk.ts';
import { MemoryDisk as MemoryRows } from './memory-replica.ts';
import { RunClock } from './run-clock.ts';
import type { Machines } from './types.ts';

export interface MemberOptions {
  /**
   * The settings as strings, by their names in docs/reference/settings.md. Each role ignores those that it does not
   * have.
   */
  readonly settings: Readonly<Record<string, string | undefined>>;
  readonly isInMemory: boolean;
  /** Whether the cluster has ever been ready. */
  readonly hasRun: () => boolean;
  readonly virtualTime: VirtualTime | undefined;
  readonly onLog: ((line: string) => void) | undefined;
  /** Called when the member has failed and is being stopped. */
  readonly onError: (error: SynodError) => void;
}

/** A running instance of a member's role, from one start until its stop or kill. */
export interface Run extends Pick<RunningProposer, 'host'>, Partial<Pick<RunningLearner, 'stores' | 'lost'>> {
  readonly proposer?: RunningProposer['node']['machine'];
  readonly end: (isKill: boolean) => Promise<void>;
}

export class Member implements Launched {
  /** The member's name, such as `acceptor-1`. */
  readonly name: string;
  readonly member: Place;
  refusal: string | undefined;
  standby: Standby | undefined;
  readonly #options: MemberOptions;
  readonly #log: Log;
  readonly #disk = new MemoryDisk({ mayCrash: false });
  readonly #rows = new MemoryRows();
  #run: Run | undefined;
  #module: string | undefined;
  #machines: ReadonlyMap<string, StateMachine> | undefined;
  /**
   * The most recently queued start or end. These run one at a time, because successive runs use the same ports and
   * disk.
   */
  #last = Promise.resolve();

  constructor(place: Place, options: MemberOptions) {
    const { role, id } = place;
    const { onLog } = options;
    this.name = `${role}-${id}`;
    this.member = place;
    this.#options = options;
    const destination = { write: (line: string) => onLog?.(line) };
    this.#log = createLogger({ role, id, level: onLog === undefined ? 'silent' : 'info', destination });
  }

  /** The running instance of the role, or undefined while the member is down. */
  get run(): Run | undefined {
    return this.#run;
  }

  /**
   * Sets the state machines that a learner uses from its next start on. Throws INVALID_ARGUMENT if an object is not a
   * state machine.
   */
  useMachines(machines: Machines | undefined): void {
    this.#machines = typeof machines === 'object' ? withOwnMachines(machines, 'the option machines') : undefined;
    this.#module = typeof machines === 'string' ? resolve(machines) : undefined;
  }

  /** Starts the role, and resolves when it accepts connections. Does nothing if it is already running. */
  start(): Promise<void> {
    return this.#inOrder(async () => {
      if (this.#run !== undefined) return;
      this.refusal = undefined;
      const clock = new RunClock();
      try {
        const run = await this.#begin({ ...this.#ports(), clock });
        this.#run = { ...run, end: (isKill) => run.end(isKill).finally(clock.unref) };
      } catch (error) {
        clock.unref();
        if (!(error instanceof SynodError)) throw error;
        if (error.code === 'DATA_LOSS') this.refusal = error.message;
        throw new SynodError(error.code, `${this.name} cannot start: ${error.message}`, error.outcome, error);
      }
    });
  }

  /**
   * Resolves with the failed readiness checks, or undefined if there are none or the member is down. A missing state
   * machine module is ignored: waiting would not help, and the learner serves all other logs.
   */
  whyNotReady(): Promise<string | undefined> {
    const failed = (this.#run?.host.failedChecks() ?? []).flatMap(({ name, text }) => (name === 'modules' ? [] : text));
    this.standby = detectStandby(failed, this.#options.hasRun());
    return Promise.resolve(failed.length === 0 ? undefined : failed.join('; '));
  }

  /**
   * Stops the member for good, and frees its in-memory journal. Timers and the user's code may reference this object
   * long afterwards.
   */
  stop(): Promise<void> {
    // A proposer is killed instead of shut down: it has nothing to save, and no peer is left to take over its logs.
    return this.end(this.member.role === 'proposer').finally(() => this.#disk.wipe());
  }

  /**
   * Shuts the role down gracefully, or with `isKill` abruptly, like a killed process. Does nothing if the member is
   * down.
   */
  end(isKill: boolean): Promise<void> {
    return this.#inOrder(async () => {
      const run = this.#run;
      this.#run = undefined;
      await run?.end(isKill);
    });
  }

  #inOrder(work: () => Promise<void>): Promise<void> {
    const done = this.#last.then(work);
    this.#last = done.catch(() => undefined);
    return done;
  }

  /**
   * Returns the role's logger and failure callbacks. A failure that would exit a standalone process stops only this
   * member.
   */
  #ports(): RolePorts {
    let hasFailed = false;
    const fail = (reason: string, cause?: unknown): void => {
      if (hasFailed) return;
      hasFailed = true;
      // The same cause may make the shutdown fail too. Ignore that, and report only the original error.
      this.end(true).catch(() => undefined);
      const detail = cause instanceof Error && !reason.includes(cause.message) ? `: ${cause.message}` : '';
      const text = `${this.name} has failed and is stopped: ${reason}${detail}`;
      this.#options.onError(new SynodError('UNAVAILABLE', text, 'none', cause));
    };
    const onRefused = (reason: string): void => {
      this.refusal = reason;
      fail(reason);
    };
    return { log: this.#log, onFatal: fail, onRefused, isEmbedded: true };
  }

  async #begin(ports: RolePorts): Promise<Run> {
    const { role } = this.member;
    const { isInMemory, virtualTime, settings } = this.#options;
    if (role === 'acceptor') return this.#beginAcceptor(acceptorSettings.parse(settings), ports);
    if (role === 'proposer') {
      const proposer = await startProposer(proposerSettings.parse(settings), ports);
      return {
        host: proposer.host,
        proposer: proposer.node.machine,
        end: (isKill) => (isKill ? proposer.abandon() : proposer.stop(DEFAULT_TIMING.tickMs)),
      };
    }
    const own = { ...ports, virtualTime, machines: this.#machines, ...(isInMemory && { rows: this.#rows.rows() }) };
    const learner = await startLearner(learnerSettings.parse({ ...settings, machines: this.#module }), own);
    return {
      host: learner.host,
      stores: learner.stores,
      lost: learner.lost,
      end: (isKill) => learner.stop(isKill ? 0 : DEFAULT_TIMING.tickMs),
    };
  }

  async #beginAcceptor(config: ReturnType<typeof acceptorSettings.parse>, ports: RolePorts): Promise<Run> {
    const { disk, release }: Data = this.#options.isInMemory
      ? { disk: this.#disk, release: () => Promise.resolve() }
      : await openData(config.data, (reason) => {
          ports.onFatal(reason, undefined);
        });
    try {
      const acceptor = await startAcceptor(config, disk, ports);
      return {
        host: acceptor.host,
        end: (isKill) => (isKill ? acceptor.abandon() : acceptor.stop(DEFAULT_TIMING.tickMs)).finally(release),
      };
    } catch (error) {
      await release();
      throw error;
    }
  }
}
