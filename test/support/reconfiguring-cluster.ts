/** Shipped acceptors through their configurations: disks in memory, a clock that a test moves, calls that a test can hold back or change. */
import { setImmediate } from 'node:timers/promises';
import { initialise } from '../../services/acceptor/reconfiguration/founding.ts';
import { openDataDirectory } from '../../services/acceptor/data-directory.ts';
import { SynodError } from '../../shared/base/errors.ts';
import type { CallAnswer } from '../../services/acceptor/calls.ts';
import type { Core } from '../../services/acceptor/core.ts';
import type { MemberSettings } from '../../services/acceptor/members/listed.ts';
import { Configurations } from '../../services/acceptor/reconfiguration/configurations.ts';
import type { ConfigurationsPorts } from '../../services/acceptor/reconfiguration/configurations.ts';
import { stepInit } from '../../shared/reconfiguration/init.ts';
import type { InitPorts, InitRecord } from '../../shared/reconfiguration/init.ts';
import { CALL_MS } from '../../shared/reconfiguration/peer.ts';
import type { Peer } from '../../shared/reconfiguration/peer.ts';
import type { RequestedChange } from '../../shared/reconfiguration/plan.ts';
import type { AcceptorEvent, AcceptorOptions } from '../../shared/paxos/acceptor/acceptor.ts';
import { quorumOf, newcomersOf } from '../../shared/membership/configuration.ts';
import type { Configuration, ConfigurationMember } from '../../shared/membership/configuration.ts';
import type { Successor } from '../../shared/membership/successor.ts';
import type { Ballot } from '../../shared/paxos/ballot.ts';
import type { Accept, LearnerToAcceptor, Prepare } from '../../shared/paxos/messages.ts';
import { Phase1 } from '../../shared/paxos/phase1.ts';
import type { SpaceLimits } from '../../services/acceptor/space.ts';
import { acceptorLimits, schedulerOn } from './acceptor.ts';
import { ManualClock } from './manual-clock.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { Prng } from './prng.ts';
import { silentLog } from './silent-log.ts';
import { accept, classic, LOG, prepare, words } from './paxos.ts';

/** Time passes in such steps. */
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
  /** Turns of its machines that wait; undefined while they run at once. */
  held: (() => void)[] | undefined;
}

export interface Settings {
  readonly machine?: Partial<AcceptorOptions & SpaceLimits>;
  readonly bytesMax?: number;
  readonly replaceAfterMs?: number;
  /** What the settings of an acceptor say about members. */
  readonly members?: (acceptor: number) => MemberSettings;
  /** The proposers and learners with streams to all acceptors. Without it, acceptors choose no list of members by themselves. */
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
  /** Why processes would have ended. */
  readonly ends: string[] = [];
  /** Every call from one acceptor to another goes through here. */
  network: (call: Call, send: () => Promise<unknown>) => Promise<unknown> = (_, send) => send();
  /** For people: the proposers and learners that say that they do not reach a new acceptor. */
  unreached: (newcomer: ConfigurationMember) => string[] = () => [];
  /** What they say against any change. */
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

  /** Acceptors 1 to 3 in their first configuration. */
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

  /** Makes a cluster of acceptors that run on empty disks. Resolves when they speak. */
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

  /** `listed`: the acceptors in its settings. */
  async start(id: number, disk = new MemoryDisk(), listed = [1, 2, 3]): Promise<void> {
    const { machine, bytesMax = 32 * SEGMENT_BYTES, replaceAfterMs } = this.#settings;
    const configuration = listed.join('').padStart(16, '0');
    const journal = { segmentBytes: SEGMENT_BYTES, bytesMax, reserveBytes: SEGMENT_BYTES };
    const folder = await openDataDirectory(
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
    const own = new Configurations(folder, options, this.#ports(id, disk, soon));
    const process: Process = { own, disk, held: undefined };
    await own.open();
    this.running.set(id, process);
    own.start();
  }

  /** Cuts the power. Returns the disk for the next start. */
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

  async plan(wish: RequestedChange, by = 1): Promise<Configuration> {
    return (await this.wait(this.own(by).changes.plan(wish))).successor;
  }

  /** Resolves when all members of the successor that run speak in it. */
  async change(wish: RequestedChange, by = 1): Promise<Configuration> {
    const chosen = await this.wait(this.own(by).changes.change(await this.plan(wish, by), 'a test'));
    await this.#untilMembers(chosen, ({ speaks }) => speaks);
    return chosen;
  }

  /** These acceptors promise a ballot in the decree that is open at each of them, or vote for the successor. */
  async ballot(ids: readonly number[], ballot: Ballot, successor?: Successor): Promise<void> {
    for (const id of ids) {
      const decree = { configuration: this.newest(id).id, memberList: this.own(id).members.chosen.number };
      await this.wait(this.own(id).peer.ballot(decree, ballot, successor));
    }
  }

  /** The disk is lost, and an empty one takes its place. */
  async replace(id: number, by = 1): Promise<Configuration> {
    await this.wipe(id);
    return this.change({ replace: [{ acceptor: id }] }, by);
  }

  /** Starts new acceptors. Returns them as a wish names them. */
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

  /** The answer of a machine; undefined if there is none within a second. */
  call(core: Core, of: (from: string) => AcceptorEvent): Promise<CallAnswer | undefined> {
    return this.wait(core.calls.ask(1_000, of).catch(() => undefined));
  }

  ask(id: number, message: Prepare | Accept): Promise<CallAnswer | undefined> {
    return this.call(this.own(id).core!, (from) => ({ kind: 'proposer', from, owner: message.ballot, message }));
  }

  /** These acceptors vote for the values, one a word. */
  async vote(ids: readonly number[], values: string, log = LOG, first = 0): Promise<void> {
    for (const id of ids) {
      const answer = await this.ask(id, { ...accept(classic(1), first, values, first), log });
      if (answer?.kind !== 'accepted') throw new Error(`acceptor ${id} does not vote: ${JSON.stringify(answer)}`);
    }
  }

  /** What phase 1 at these acceptors finds in a log, one word a slot; `-`: free. Undefined if they do not promise. */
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

  /** The last slot that a reader is told; undefined if it gets no answer. */
  async tip(core: Core, log = LOG): Promise<number | undefined> {
    const message = { kind: 'fetch', log, from: 0, to: 0, values: false } as const;
    const answer = await this.call(core, (from) => ({ kind: 'learner', from, disk: '', message }));
    return answer?.kind === 'fetched' ? answer.highest : undefined;
  }

  /** Two learners tell the acceptor that a log was ended. */
  async end(id: number, log = LOG): Promise<void> {
    this.report(id, [1, 2], { kind: 'ended', log });
    await this.run(STEP_MS);
  }

  /** These learners connect to the acceptor, and send it a message. */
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
