/**
 * Runs one seed: a whole cluster of production nodes in virtual time, driven by the seed's plan. Safety is checked
 * throughout. After the fault period, enough nodes are healed to form quorums, and all work must finish within HEAL_MS.
 */
import { messageOf } from '#shared/base/errors.ts';
import { Prng } from '../support/prng.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { SessionLimits } from '#shared/machine/sessions.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { quorumSystem } from '#shared/paxos/quorum/setting.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Note } from '#shared/paxos/notes.ts';
import { SimAcceptor } from './acceptor.ts';
import { Chain } from './changes/chain.ts';
import type { Moment } from './changes/plan.ts';
import { SimClient, SimReader } from './client.ts';
import { Faults } from './faults.ts';
import { SimLearner } from './learner.ts';
import { Network } from './network.ts';
import { hex, type World } from './node.ts';
import { Oracle, Violation } from './oracle.ts';
import { BAD_LOG, drawPlan, FAST_CLIENTS, type Plan, type Setup } from './plan.ts';
import { SimProposer } from './proposer.ts';
import { QuorumSets, settingOf } from './quorums.ts';
import { checkOrder, checkRequests } from './requests/checks.ts';
import { RequestClient } from './requests/client.ts';
import { REQUESTS_MAX } from './requests/plan.ts';
import { Schedule } from './schedule.ts';
import { StoreClients } from './store/clients.ts';
import { pauseOftenWhile } from './store/inspect.ts';
import { STORE } from './store/node.ts';
import { OldCommands } from './store/old-commands.ts';
import { StoreOracle } from './store/oracle.ts';
import type { Watch } from './trace-watch.ts';

export interface SimResult {
  readonly seed: number;
  readonly violation: string | undefined;
  readonly chosen: number;
  readonly answered: number;
  readonly reads: number;
  readonly steps: number;
  readonly virtualMs: number;
  /** How often each coverage event happened (see coverage.ts). */
  readonly coverage: Record<string, number>;
}

export interface SimOptions {
  /** Receives a line of text for every event of the run. */
  readonly trace?: (line: string) => void;
  /** Follows the traces of all nodes and judges them at the end. */
  readonly watch?: Watch;
  /** Indexes of the plan parts to run; all by default. */
  readonly keep?: readonly number[];
}

/** Everything must finish within this time after the faults ended. Virtual milliseconds. */
const HEAL_MS = 60_000;
/** A proposer that starts more than PACE elections for one log within PACE_MS virtual milliseconds fails the run. */
const PACE = 30;
const PACE_MS = 200;

/** Runs one seed to its end. The same seed does the same on every machine. */
export async function simulate(seed: number, options: SimOptions = {}): Promise<SimResult> {
  return runPlan(drawPlan(seed), options);
}

/** Runs a plan, or the parts of it that are kept. */
export async function runPlan(plan: Plan, options: SimOptions = {}): Promise<SimResult> {
  // A run never yields to the event loop, so yield once before it to let this process handle signals and IPC messages.
  await new Promise((done) => setImmediate(done));
  return new Run(plan, options).run();
}

class Run implements World {
  readonly setup: Setup;
  readonly schedule = new Schedule();
  readonly network: Network;
  readonly oracle: Oracle;
  readonly chain: Chain;
  readonly store: StoreOracle | undefined;
  readonly quorum: QuorumSystem;
  readonly sets: QuorumSets;
  readonly limits: SessionLimits;
  readonly noOp = encodeEntry({ kind: 'no-op' });
  readonly acceptors: SimAcceptor[] = [];
  readonly proposers: SimProposer[] = [];
  readonly learners: SimLearner[] = [];
  readonly floors = new Map<string, number>();
  readonly watch: Watch | undefined;
  readonly #plan: Plan;
  readonly #options: SimOptions;
  readonly #clients: SimClient[] = [];
  /** The clients that use the FAST protocol, each with its own random stream. */
  readonly #fastClients: SimClient[] = [];
  /** Two clients that share their ids, as after a process fork. */
  readonly #twins: readonly SimClient[];
  readonly #reader: SimReader;
  readonly #requests = new RequestClient(this);
  readonly #storeClients: StoreClients | undefined;
  readonly #faults: Faults;
  readonly #coverage: Record<string, number> = {};
  #error: unknown;
  #isStirred = false;
  /** The times of the latest elections, by proposer and log. */
  readonly #campaigns = new Map<string, number[]>();

  constructor(plan: Plan, options: SimOptions) {
    const { setup } = plan;
    this.#plan = plan;
    this.#options = options;
    this.watch = options.watch;
    this.setup = setup;
    const ids = Array.from({ length: setup.acceptors }, (_, i) => i + 1);
    this.quorum = quorumSystem(settingOf(setup.quorums, ids), ids);
    this.sets = new QuorumSets(setup.acceptors, setup.quorums);
    this.limits = { window: LIMITS.sessionWindow, sessionsMax: setup.sessionsMax, requestsMax: REQUESTS_MAX };
    this.oracle = new Oracle({
      setsOf: (configuration) => this.chain.link(configuration).sets,
      noOp: this.noOp,
      now: () => this.schedule.now,
      count: (what) => {
        this.count(what);
      },
    });
    this.chain = new Chain(this.sets, this.oracle, this.count.bind(this));
    const faults = { loss: 0, duplicate: 0, longTail: 0, delayMs: setup.delayMs };
    this.network = new Network(this.schedule, (name) => this.stream(name), faults);
    for (let i = 0; i < setup.acceptors + (setup.changes?.spares ?? 0); i++)
      this.acceptors.push(new SimAcceptor(this, i));
    for (let i = 1; i <= setup.proposers; i++) this.proposers.push(new SimProposer(this, i));
    for (let i = 1; i <= setup.learners; i++) this.learners.push(new SimLearner(this, i));
    for (let i = 0; i < setup.clients; i++) this.#clients.push(new SimClient(this, `client-${i}`));
    for (let i = 0; i < FAST_CLIENTS; i++) this.#fastClients.push(new SimClient(this, `fast-client-${i}`, 'fast'));
    this.#twins = ['twin-0', 'twin-1'].map((name) => new SimClient(this, name, 'multi', 'twins'));
    this.#reader = new SimReader(this);
    this.store = setup.store === undefined ? undefined : this.#makeStore();
    this.#storeClients = this.store === undefined ? undefined : new StoreClients(this, this.store);
    this.#faults = new Faults(this, this.#clients, this.#fastClients, this.#twins, this.#reader, this.#storeClients);
  }

  #makeStore(): StoreOracle {
    // Pause often only during the fault period. A learner with the smallest queue waits for a save at each pause, and
    // would otherwise never catch up with retrying clients.
    pauseOftenWhile(() => this.schedule.now < this.setup.faultsMs);
    return new StoreOracle({
      drift: this.setup.drift,
      oldCommands: new OldCommands(this.limits, (slot) => this.oracle.chosenIn(STORE, slot)),
      now: () => this.schedule.now,
      count: (what) => {
        this.count(what);
      },
      violation: (text) => {
        this.violation(text);
      },
    });
  }

  async run(): Promise<SimResult> {
    try {
      await this.#begin();
      await this.#loop();
    } catch (error) {
      this.fail(error);
    }
    const error = this.#error;
    const violation =
      error === undefined ? undefined : error instanceof Error ? `${error.name}: ${error.message}` : messageOf(error);
    return {
      seed: this.#plan.seed,
      violation,
      chosen: this.oracle.chosen,
      answered: this.oracle.answered,
      reads: this.oracle.reads,
      steps: this.schedule.steps,
      virtualMs: Math.round(this.schedule.now),
      coverage: this.#coverage,
    };
  }

  async #begin(): Promise<void> {
    this.count(`quorums: ${this.setup.quorums.kind}`);
    if (this.setup.isNew) this.count('new cluster');
    else {
      const prng = this.stream('disks');
      const disks = new Map(this.membersOf(undefined).map((a) => [a.id, hex(prng, 32)]));
      this.chain.formed(disks);
      for (const acceptor of this.membersOf(undefined)) await acceptor.prepare(disks);
    }
    for (const node of [...this.acceptors, ...this.proposers, ...this.learners]) node.start();
    if (this.setup.isNew) this.#faults.init.run();
    const kept = this.#options.keep === undefined ? undefined : new Set(this.#options.keep);
    for (const [number, part] of this.#plan.parts.entries())
      if (kept?.has(number) === false) continue;
      else if (part.kind === 'request') this.schedule.after(part.at, () => this.#requests.send(part));
      else this.#faults.plan(part);
    this.schedule.after(this.setup.faultsMs, () => {
      this.#faults.end();
    });
  }

  async #loop(): Promise<void> {
    const { schedule } = this;
    let checkAt = this.setup.faultsMs;
    await drained();
    while (this.#error === undefined) {
      if (!schedule.step()) break;
      // Run pending promise callbacks before virtual time advances.
      if (this.#isStirred) {
        this.#isStirred = false;
        await drained();
      }
      if (!this.#faults.isOver || schedule.now < checkAt) continue;
      checkAt = schedule.now + 50;
      if (this.setup.changes !== undefined && this.#faults.operator.isDoomed) return;
      if (this.#isSettled()) break;
      if (schedule.now > this.setup.faultsMs + HEAL_MS)
        throw new Violation(
          `liveness: not finished ${HEAL_MS} ms after the faults ended: ${this.#unfinished().join('; ')}`,
        );
    }
    if (this.#error !== undefined) return;
    this.oracle.finish();
    checkOrder(this.oracle);
    // A proposer cannot tell a clock jump from elapsed time, so after a jump request ids may expire early.
    const hasJump = this.#coverage['clock jump'] !== undefined;
    checkRequests(this, this.#requests.answers, hasJump ? Infinity : this.setup.drift);
    for (const learner of this.learners) learner.finishStore();
    const wrong = this.watch?.judge(this.oracle) ?? [];
    if (wrong.length > 0) throw new Violation(`trace: ${wrong.slice(0, 5).join('; ')}`);
  }

  #isSettled(): boolean {
    return (
      [...this.#clients, ...this.#fastClients, ...this.#twins].every((client) => client.isDone) &&
      this.#reader.isDone &&
      this.#requests.isDone &&
      this.#storeClients?.unfinished === undefined &&
      this.#changing() === undefined &&
      this.#faults.groups.unfinished === undefined &&
      this.#lagging() === undefined
    );
  }

  #changing(): string | undefined {
    return this.setup.changes === undefined
      ? undefined
      : (this.#faults.zones.unfinished ?? this.#faults.operator.unfinished);
  }

  #lagging(): string | undefined {
    for (const learner of this.learners)
      for (const log of this.oracle.logs) {
        // Skip the probe logs, which never stop growing, and the logs that are meant to stop.
        if (log.startsWith('synod.probe.') || log.startsWith(BAD_LOG)) continue;
        if (log === STORE && learner.group !== this.#faults.groups.group) continue;
        if (this.oracle.isEnded(log)) {
          if (!learner.hasEnded(log)) return `${learner.name} has not ended log ${log}`;
          if (this.oracle.overAt(log) === Infinity) return `log ${log} is not over`;
          const keeps = this.acceptors.find((acceptor) => this.#isHeard(acceptor) && acceptor.knows(log));
          if (keeps !== undefined) return `${keeps.name} keeps log ${log} after its end`;
          continue;
        }
        if (learner.next(log) < this.oracle.end(log))
          return `${learner.name} has ${learner.next(log)} of ${this.oracle.end(log)} slots of log ${log}`;
      }
    return undefined;
  }

  /** Whether the acceptor takes part in the newest configuration and none of its links to learners is cut. */
  #isHeard({ name, isSpeaking, number }: SimAcceptor): boolean {
    if (number < this.chain.newest.number) return false;
    const isOpen = (learner: string): boolean =>
      !this.network.isCut(name, learner) && !this.network.isCut(learner, name);
    return isSpeaking && this.learners.every((learner) => isOpen(learner.name));
  }

  #unfinished(): string[] {
    const all = [...this.#clients, ...this.#fastClients, ...this.#twins];
    const clients = all.filter((client) => !client.isDone).map((client) => client.progress);
    if (!this.#reader.isDone) clients.push('a read is not answered');
    if (!this.#requests.isDone) clients.push('a request is not answered');
    const store = this.#storeClients?.unfinished;
    for (const more of [store, this.#changing(), this.#faults.groups.unfinished])
      if (more !== undefined) clients.push(more);
    return [...clients, this.#lagging() ?? 'learners are level', ...this.acceptors.map((a) => a.standing)];
  }

  // ── for the nodes ────────────────────────────────────────────────────────────────────────────────────────────────────

  stream(name: string): Prng {
    let hash = 0x811c9dc5 ^ this.#plan.seed;
    for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
    return new Prng(Math.imul(hash ^ (hash >>> 15), 0x2c1b3c6d) >>> 0);
  }

  membersOf(configuration: Configuration | undefined): readonly SimAcceptor[] {
    if (configuration === undefined) return this.acceptors.slice(0, this.setup.acceptors);
    this.chain.believed(configuration);
    return configuration.members.map(({ acceptor }) => this.acceptors[acceptor - 1] as SimAcceptor);
  }

  reached(moment: Moment, acceptor: SimAcceptor): void {
    this.#faults.operator.reached(moment, acceptor);
  }

  count(what: string): void {
    this.#coverage[what] = (this.#coverage[what] ?? 0) + 1;
    if (this.#options.trace !== undefined) this.say('', what);
  }

  note(who: string, note: Note): void {
    this.#coverage[nameOf(note)] = (this.#coverage[nameOf(note)] ?? 0) + 1;
    if (note.kind === 'leader' && note.why.startsWith('slots that it sent to finish')) this.count('ballot spent');
    if (note.kind === 'leader' && note.why === 'another zone is preferred')
      this.count('a leader yields to the preferred zone');
    if (note.kind === 'campaign') this.#pace(`${who} ${note.log}`);
    // Only the logs that were deliberately given bad entries may stop.
    if (note.kind === 'stopped' && !note.log.startsWith(BAD_LOG))
      this.violation(`${who} stopped log ${note.log}: ${note.why}`);
    if (this.#options.trace !== undefined) this.say(who, JSON.stringify(note));
  }

  /** Records an election, and checks that the proposer backs off instead of retrying in a tight loop. */
  #pace(whose: string): void {
    const last = this.#campaigns.get(whose) ?? [];
    this.#campaigns.set(whose, last);
    last.push(this.schedule.now);
    if (last.length <= PACE) return;
    const ms = this.schedule.now - (last.shift() ?? 0);
    if (ms < PACE_MS) this.violation(`pace: ${whose} campaigned ${PACE} times in ${ms.toFixed(1)} ms`);
  }

  say(who: string, text: string): void {
    this.#options.trace?.(`${this.schedule.now.toFixed(1).padStart(9)} ${who.padEnd(11)} ${text}`);
  }

  fail(error: unknown): void {
    this.#error ??= error;
  }

  violation(text: string): void {
    this.fail(new Violation(text));
  }

  stir(): void {
    this.#isStirred = true;
  }
}

/**
 * Resolves after all pending promise callbacks have run: called from one of them, `nextTick` fires once the microtask
 * queue is empty.
 */
function drained(): Promise<void> {
  return new Promise((done) => {
    process.nextTick(done);
  });
}

function nameOf(note: Note): string {
  switch (note.kind) {
    case 'leader':
      return `leader ${note.change}`;
    case 'campaign':
      return note.override ? 'override' : 'campaign';
    case 'gap':
      return `gap ${note.asked}`;
    case 'quorum':
      return `${note.protocol} ${note.phase} ${note.outcome}`;
    case 'rejected':
      return `rejected ${note.reason}`;
    case 'fast':
      return `fast ${note.outcome}`;
    default:
      return note.kind;
  }
}
