/**
 * A cluster of real acceptors for tests of reconfiguration. Disks are in memory, the test moves the clock, and it can
 * delay or alter calls between acceptors.
 */
import { setImmediate } from 'node:timers/promises';
import { initialise } from '../../services/acceptor/reconfiguration/founding.ts';
import { openDataDirectory } from '../../services/acceptor/data-directory.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { CallAnswer } from '../../services/acceptor/calls.ts';
import type { Core } from '../../services/acceptor/core.ts';
import type { MemberSettings } from '../../services/acceptor/members/listed.ts';
import { Configurations } from '../../services/acceptor/reconfiguration/configurations.ts';
import type { ConfigurationsPorts } from '../../services/acceptor/reconfiguration/configurations.ts';
import { stepInit } from '#shared/reconfiguration/init.ts';
import type { InitPorts, InitRecord } from '#shared/reconfiguration/init.ts';
import { CALL_MS } from '#shared/reconfiguration/peer.ts';
import type { Peer } from '#shared/reconfiguration/peer.ts';
import type { RequestedChange } from '#shared/reconfiguration/plan.ts';
import type { AcceptorEvent, AcceptorOptions } from '#shared/paxos/acceptor/acceptor.ts';
import { quorumOf, newcomersOf } from '#shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '#shared/membership/configuration.ts';
import type { Successor } from '#shared/membership/successor.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Accept, LearnerToAcceptor, Prepare } from '#shared/paxos/messages.ts';
import { Phase1 } from '#shared/paxos/phase1.ts';
import type { SpaceLimits } from '../../services/acceptor/space.ts';
import { acceptorLimits, schedulerOn } from './acceptor.ts';
import { ManualClock } from './manual-clock.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { Prng } from './prng.ts';
import { silentLog } from './silent-log.ts';
import { accept, classic, LOG, prepare, words } from './paxos.ts';

/** The step by which the simulated clock advances. */
const STEP_MS = 25;

export interface Call {
  readonly from: number;
  readonly to: number;
  readonly method: keyof Peer;
  readonly args: readonly unknown[];
}

export interface Process {
  readonly own: Configurations;
  readonly disk: MemoryDisk;
  /**
   * Set to an array to pause the acceptor: its state machines' turns are then queued here. If undefined, they run at
   * once.
   */
  held: (() => void)[] | undefined;
}

export interface Settings {
  readonly machine?: Partial<AcceptorOptions & SpaceLimits>;
  readonly bytesMax?: number;
  readonly replaceAfterMs?: number;
  /** Returns the membership settings of an acceptor. */
  readonly members?: (acceptor: number) => MemberSettings;
  /**
   * Reports the proposers and learners that have streams to all acceptors. If omitted, acceptors never update the
   * member list automatically.
   */
  readonly connected?: ConfigurationsPorts['connected'];
}

export const SEGMENT_BYTES = 32 * 1024;
const NOTHING = (): void => undefined;

export function addressOf(id: number): string {
  return `acceptor-${id}:7000`;
}

export function refuse(): Promise<never> {
  return Promise.reject(new SynodError('UNAVAILABLE', 'no connection'));
}

export function isInheriting({ method }: Call): boolean {
  return method === 'list' || method === 'handOver';
}

export class Cluster {
  readonly clock = new ManualClock();
  readonly running = new Map<number, Process>();
  /** The reasons for which acceptors would have exited, if they were real processes. */
  readonly ends: string[] = [];
  /** Intercepts every call from one acceptor to another. Tests replace this function to inject faults. */
  network: (call: Call, send: () => Promise<unknown>) => Promise<unknown> = (_, send) => send();
  /** Returns the display names of the proposers and learners that report being unable to reach a new acceptor. */
  unreached: (newcomer: ConfigurationMember) => string[] = () => [];
  /** The objections that proposers and learners raise against any change of configuration. */
  objections: string[] = [];
  /** The fields of all acceptors' warnings. */
  readonly warnings: object[] = [];
  readonly #settings: Settings;
  readonly #prng = new Prng(17);
  #count = 0;
  #round = 0;

  constructor(settings: Settings = {}) {
    this.#settings = settings;
  }

  /** Starts acceptors 1 to 3 and creates their first configuration. */
  static async formed(settings: Settings = {}): Promise<Cluster> {
    const cluster = new Cluster(settings);
    for (const id of [1, 2, 3]) await cluster.start(id);
    await cluster.init();
    return cluster;
  }

  initPorts(acceptors = [1, 2, 3]): InitPorts {
    return {
      acceptors,
      call: async (id, roster) => (this.running.has(id) ? initialise(this.own(id), roster) : refuse()),
      save: NOTHING,
    };
  }

  /** Initializes a cluster of running acceptors with empty disks. Resolves when all of them can vote. */
  async init(ids = [1, 2, 3]): Promise<void> {
    for (let record: InitRecord = { cluster: '' }; record.isFinished !== true; await this.run(STEP_MS))
      ({ record } = await stepInit(record, this.initPorts(ids)));
    await this.until(() => ids.every((id) => this.own(id).standing.speaks));
  }

  own(id: number): Configurations {
    return this.running.get(id)!.own;
  }

  newest(id: number): Configuration {
    return this.own(id).history.at(-1)!;
  }

  /** Starts an acceptor. `listed` has the ids of the acceptors that its settings name. */
  async start(id: number, disk = new MemoryDisk(), listed = [1, 2, 3]): Promise<void> {
    const { machine, bytesMax = 32 * SEGMENT_BYTES, replaceAfterMs } = this.#settings;
    const configuration = listed.join('').padStart(16, '0');
    const journal = { segmentBytes: SEGMENT_BYTES, bytesMax, reserveBytes: SEGMENT_BYTES };
    const directory = await openDataDirectory(
      disk,
      {
        cluster: 'c'.repeat(32),
        configuration,
        id,
        ...journal,
        machine: { graceMs: 0, ...machine },
        space: { ...machine },
      },
      {
        newId: () => this.#newId(32),
        onOpened: NOTHING,
        onJournalFailed: (error) => this.ends.push(error.message),
      },
    );
    const first = { id: configuration, quorum: 'majority', addresses: new Map(listed.map((n) => [n, addressOf(n)])) };
    const options = {
      id,
      first,
      incarnation: this.#newId(16),
      replaceAfterMs,
      limits: acceptorLimits(),
      members: this.#settings.members?.(id) ?? {},
    };
    const soon = (turn: () => void): void => {
      if (process.held === undefined) queueMicrotask(turn);
      else process.held.push(turn);
    };
    const own = new Configurations(directory, options, this.#ports(id, disk, soon));
    const process: Process = { own, disk, held: undefined };
    await own.open();
    this.running.set(id, process);
    own.start();
  }

  /** Simulates a power failure of an acceptor. Returns the crashed disk, for the next start. */
  stop(id: number): MemoryDisk {
    const { own, disk } = this.running.get(id)!;
    own.stopSending();
    this.running.delete(id);
    return disk.crash(this.#prng);
  }

  restart(id: number, listed?: number[]): Promise<void> {
    return this.start(id, this.stop(id), listed);
  }

  wipe(id: number): Promise<void> {
    this.stop(id);
    return this.start(id);
  }

  // ── time ─────────────────────────────────────────────────────────────────────────────────────────────────────────────

  async run(ms: number): Promise<void> {
    const end = this.clock.now() + ms;
    await this.until(() => this.clock.now() >= end, ms + STEP_MS);
  }

  async until(isSo: () => boolean, ms = 20_000): Promise<void> {
    const end = this.clock.now() + ms;
    for (;;) {
      await setImmediate();
      if (isSo()) return;
      if (this.clock.now() >= end) {
        const standings = [...this.running.values()].map(({ own }) => own.standing);
        throw new Error(`not so after ${ms} ms: ${JSON.stringify([this.ends, standings])}`);
      }
      this.clock.advance(STEP_MS);
    }
  }

  /** Lets time pass until the promise settles. */
  async wait<T>(promise: Promise<T>, ms?: number): Promise<T> {
    let isSettled = false;
    const settle = (): boolean => (isSettled = true);
    promise.then(settle, settle);
    await this.until(() => isSettled, ms);
    return promise;
  }

  // ── changes ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  async plan(request: RequestedChange, by = 1): Promise<Configuration> {
    return (await this.wait(this.own(by).changes.plan(request))).successor;
  }

  /** Plans and performs a change. Resolves when every running member of the new configuration can vote in it. */
  async change(request: RequestedChange, by = 1): Promise<Configuration> {
    const chosen = await this.wait(this.own(by).changes.change(await this.plan(request, by), 'a test'));
    await this.#untilMembers(chosen, ({ speaks }) => speaks);
    return chosen;
  }

  /**
   * Sends a ballot to these acceptors, for the decree that decides the next configuration. They promise the ballot or,
   * if `successor` is given, vote for that.
   */
  async ballot(ids: readonly number[], ballot: Ballot, successor?: Successor): Promise<void> {
    for (const id of ids) {
      const decree = { configuration: this.newest(id).id, memberList: this.own(id).members.chosen.number };
      await this.wait(this.own(id).peer.ballot(decree, ballot, successor));
    }
  }

  /** Wipes an acceptor's disk, and changes the configuration to admit the empty disk. */
  async replace(id: number, by = 1): Promise<Configuration> {
    await this.wipe(id);
    return this.change({ replace: [{ acceptor: id }] }, by);
  }

  /** Starts new acceptors, and returns their ids and addresses for use in a requested change. */
  async newcomers(...ids: number[]): Promise<{ acceptor: number; address: string }[]> {
    for (const id of ids) await this.start(id);
    return ids.map((acceptor) => ({ acceptor, address: addressOf(acceptor) }));
  }

  complete(configuration: Configuration): Promise<void> {
    return this.#untilMembers(configuration, (each) => each.speaks && each.isComplete && !each.holdsPrevious);
  }

  #untilMembers(of: Configuration, isSo: (standing: Configurations['standing']) => boolean): Promise<void> {
    const standings = (): Configurations['standing'][] =>
      of.members.flatMap(({ acceptor }) => this.running.get(acceptor)?.own.standing ?? []);
    return this.until(() => standings().every((each) => each.number === of.number && isSo(each)));
  }

  // ── proposers and learners, by hand ──────────────────────────────────────────────────────────────────────────────────

  /**
   * Posts an event to an acceptor's core and returns the answer, or undefined if none comes within a simulated second.
   */
  call(core: Core, of: (from: string) => AcceptorEvent): Promise<CallAnswer | undefined> {
    return this.wait(core.calls.ask(1_000, of).catch(() => undefined));
  }

  ask(id: number, message: Prepare | Accept): Promise<CallAnswer | undefined> {
    return this.call(this.own(id).core!, (from) => ({ kind: 'proposer', from, owner: message.ballot, message }));
  }

  /** Makes these acceptors vote for `values`, one word per slot. */
  async vote(ids: readonly number[], values: string, log = LOG, first = 0): Promise<void> {
    for (const id of ids) {
      const answer = await this.ask(id, { ...accept(classic(1), first, values, first), log });
      if (answer?.kind !== 'accepted') throw new Error(`acceptor ${id} does not vote: ${JSON.stringify(answer)}`);
    }
  }

  /**
   * Runs phase 1 at these acceptors and returns the values found, one word per slot, with `-` for a free slot. Returns
   * undefined if an acceptor does not promise.
   */
  async find(ids: readonly number[], log = LOG): Promise<string | undefined> {
    const configuration = this.newest(ids[0]!);
    const ballot = classic(2 + this.#round++);
    const phase1 = new Phase1(ballot, quorumOf(configuration), 0, false);
    for (const id of ids) {
      const position = configuration.members.findIndex(({ acceptor }) => acceptor === id);
      for (let from = phase1.nextFrom(position); from !== undefined; from = phase1.nextFrom(position)) {
        const page = await this.ask(id, prepare(ballot, { log, from }));
        if (page?.kind !== 'promised') return undefined;
        phase1.onPromised(position, page);
      }
    }
    const found = phase1.choose(phase1.floor, Math.max(1, phase1.highest + 1));
    return found.map(({ batch }) => words(batch) ?? '-').join(' ');
  }

  /** Asks for the highest slot of a log, as a learner would. Returns undefined if the acceptor does not answer. */
  async tip(core: Core, log = LOG): Promise<number | undefined> {
    const message = { kind: 'fetch', log, from: 0, to: 0, values: false } as const;
    const answer = await this.call(core, (from) => ({ kind: 'learner', from, disk: '', message }));
    return answer?.kind === 'fetched' ? answer.highest : undefined;
  }

  /** Makes two learners report to an acceptor that a log has ended. */
  async end(id: number, log = LOG): Promise<void> {
    this.report(id, [1, 2], { kind: 'ended', log });
    await this.run(STEP_MS);
  }

  /** Connects these learners to the acceptor, and sends `message` from each. */
  report(id: number, learners: readonly number[], message: LearnerToAcceptor): void {
    const core = this.own(id).core!;
    for (const learner of learners) {
      const disk = String(learner).repeat(32);
      core.post({ kind: 'learner-joined', from: disk, disk, learner });
      core.post({ kind: 'learner', from: disk, disk, message });
    }
  }

  #newId(digits: number): string {
    return (++this.#count).toString(16).padStart(digits, '0');
  }

  #ports(id: number, disk: MemoryDisk, soon: ConfigurationsPorts['soon']): ConfigurationsPorts {
    return {
      clock: this.clock,
      scheduler: schedulerOn(this.clock),
      random: this.#prng,
      log: { ...silentLog, warn: (fields: object) => void this.warnings.push(fields) },
      wallNow: () => this.clock.now(),
      soon,
      ...(this.#settings.connected && { connected: this.#settings.connected }),
      peer: (to) => this.#peer(id, to, disk),
      unreached: ({ present, planned }) =>
        Promise.resolve([...this.objections, ...newcomersOf(present, planned).flatMap((each) => this.unreached(each))]),
      proposers: { reply: NOTHING },
      learners: { reply: NOTHING, publish: NOTHING },
      note: NOTHING,
      recorded: NOTHING,
      busy: NOTHING,
      onVoting: NOTHING,
      onChanged: NOTHING,
      onRefused: (reason) => this.ends.push(reason),
      onFatal: (reason, error) => this.ends.push(`${reason}: ${String(error)}`),
    };
  }

  #peer(from: number, to: number, disk: MemoryDisk): Peer {
    const through = <M extends keyof Peer>(method: M, ms: number): Peer[M] =>
      ((...args: unknown[]) =>
        new Promise((resolve, reject) => {
          if (disk.dead) return;
          const cancel = this.clock.after(ms, () => {
            reject(new SynodError('DEADLINE_EXCEEDED', 'no answer in time'));
          });
          const send = (): Promise<unknown> => {
            const own = this.running.get(to)?.own;
            return own === undefined ? refuse() : (Reflect.apply(own.peer[method], own.peer, args) as Promise<unknown>);
          };
          this.network({ from, to, method, args }, send).finally(cancel).then(resolve, reject);
        })) as Peer[M];
    return {
      introduce: through('introduce', CALL_MS.introduce),
      exchange: through('exchange', CALL_MS.exchange),
      ballot: through('ballot', CALL_MS.ballot),
      list: through('list', CALL_MS.handOver),
      handOver: through('handOver', CALL_MS.handOver),
    };
  }
}
