/**
 * The production learner node and replica, running on the simulated network and on an in-memory disk that loses
 * unflushed rows at a power failure.
 */
import { createHash } from 'node:crypto';
import { compareBytes } from '#shared/base/batch.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { FINISH_SLOTS } from '#shared/paxos/learner-options.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { CLIENT_KEY_BYTES } from '#shared/machine/client-id.ts';
import { counters } from '#shared/machine/counters.ts';
import type { CounterList } from '#shared/machine/counters.ts';
import { endedBy, retention } from '#shared/machine/retention.ts';
import type { Comparisons } from '../../services/learner/compare/comparison.ts';
import type { CopyRequest } from '../../services/learner/copy/source.ts';
import type { Copy, CopyPart } from '#shared/replica/parts.ts';
import { LearnerNode, type LearnerNodePorts } from '../../services/learner/node.ts';
import type { Result } from '../../services/learner/replicated-log.ts';
import { LearnerTrace } from '../../services/learner/trace.ts';
import { isNewer, quorumOf, type Configuration } from '#shared/membership/configuration.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import { listedIds } from '#shared/membership/member-list.ts';
import type { Log } from '#shared/base/log.ts';
import { COPY_LAYOUT } from '#shared/replica/copies.ts';
import type { RowDisk } from '#shared/replica/disk.ts';
import { CONTENT_KINDS, KINDS } from '#shared/replica/keys.ts';
import { Replica } from '#shared/replica/replica.ts';
import { atOnce } from '#shared/kv/steps.ts';
import type { Steps } from '#shared/kv/steps.ts';
import type { Outcome } from '#shared/kv/apply.ts';
import type { FollowFrame } from '#shared/wire/codec/learner.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-replica.ts';
import { schedulerOn } from '../support/learner-ports.ts';
import { onEvent } from '../support/replica.ts';
import type { SimAcceptor } from './acceptor.ts';
import { firstGroupOf } from './changes/groups.ts';
import { SimProposers } from './proposal-streams.ts';
import { hex, SimNode, type World } from './node.ts';
import { BAD_LOG, COUNTERS, ENDED_LOG, RETENTION } from './plan.ts';
import { REQUESTS_MACHINE_LOG } from './requests/plan.ts';
import { InspectedStore, listRequests } from './store/inspect.ts';
import { SimStore, STORE } from './store/node.ts';

/** Mean milliseconds of a transaction and of a flush. */
const COMMIT_MS = 1.5;
const FLUSH_MS = 5;
/** The longest pause within a command of the store. Milliseconds. */
const PAUSE_MS = 40;
/** The delays of an impatient learner's requests. A leader ignores those that come while it still tries an earlier one. */
const IMPATIENT_MS = [0, 500, 1_000];
const READ_MS = 1_500;
const SESSIONS_MS = 200;
/**
 * Milliseconds between reconnects. A real stream that loses a message breaks and is reopened; the simulator reopens all
 * streams periodically instead.
 */
const RECONNECT_MS = 1_000;
const COPY_MS = 3_000;
/** The longest wait for the last votes of a configuration that is closed. Milliseconds. */
const LAST_VOTES_MS = 100;
/**
 * Bytes that a learner's queue needs for each acceptor's journal position, which it holds until the next save.
 * Positions arrive in the same frames as votes, so even the smallest simulated queue must have room beyond them, as a
 * real one does.
 */
const POSITION_BYTES = 250;

/**
 * The state machines, by log. `counters(2)` pauses after every two counters that it clears, so that other events fall
 * inside a command.
 */
const MACHINES = new Map([
  [COUNTERS, counters(2)],
  [RETENTION, retention],
  [REQUESTS_MACHINE_LOG, counters()],
]);
/**
 * Checkpoint thresholds. A store command has about 100 bytes, so the store's log reaches both the slot limit and the
 * byte limit.
 */
const CHECKPOINTS = { slots: 16, bytes: 700 };
/** The kinds of rows that a log consists of. */
const LOG_ROWS = [KINDS.progress, ...CONTENT_KINDS];

interface SessionTable {
  readonly next: number;
  readonly bytes: Uint8Array;
}

export class SimLearner extends SimNode {
  readonly role = 'learner' as const;
  readonly id: number;
  /** The learner's group setting. A change takes effect at its next start. */
  group: string;
  #rows = new MemoryDisk();
  /** Counts this learner's disks; `wipe` increments it, which gives the disk a new id. */
  #disk = 1;
  #node: LearnerNode | undefined;
  #store: SimStore | undefined;
  /** For each log, the slot below which everything was durable when the process last ended. */
  readonly #heldAtEnd = new Map<string, number>();
  /** For each log, the slot below which all entries have been shown to the oracle since this start. */
  readonly #shown = new Map<string, number>();
  readonly #stopped = new Set<string>();
  #asksForEnd = false;
  /** True once a row on this learner's disk has been damaged on purpose. */
  #isRotten = false;
  /** The slot of the last command after which this learner's counters were checked. */
  #countersShown = -1;
  /** The newest configuration; undefined while that is the first. */
  #later: Configuration | undefined;
  /** The acceptors of the current configuration, by position. */
  #acceptors: readonly SimAcceptor[] = [];
  /** By acceptor: the newest stream, and whether the acceptor answered on it. */
  readonly #streams = new Map<number, { isAnswered: boolean }>();
  /** By acceptor position: the start number of the acceptor process that last answered. */
  readonly #starts = new Map<number, number>();

  constructor(world: World, id: number) {
    super(world, `learner-${id}`);
    this.id = id;
    this.group = world.setup.hasGroups === true ? firstGroupOf(id) : DEFAULT_GROUP;
  }

  get disk(): string {
    return hex(this.world.stream(`${this.name}.${this.#disk}`), 32);
  }

  /** The newest configuration that the learner knows; undefined while it is down or knows only the first. */
  get configuration(): Configuration | undefined {
    return this.#node === undefined ? undefined : this.#later;
  }

  /** The number of the learner's member list; 0 while the learner is down. */
  get memberList(): number {
    return this.#node?.replica.known.members()?.number ?? 0;
  }

  get refusesStore(): boolean {
    return this.#node?.placement.follows(STORE) === false;
  }

  /** Whether the learner has rows of the log or is still trying to learn it. Also true while the learner is down. */
  keeps(log: string): boolean {
    const node = this.#node;
    return node === undefined || node.replica.progress(log) !== undefined || node.machine.seen(log) > 0;
  }

  get #number(): number {
    return this.#later?.number ?? 1;
  }

  start(): void {
    this.begin();
    const start = this.startNumber;
    this.#shown.clear();
    this.#countersShown = -1;
    this.#stopped.clear();
    this.#asksForEnd = false;
    this.#streams.clear();
    this.#starts.clear();
    this.world.stir();
    Replica.open(this.#slowly(this.#rows.rows()), {
      identity: { cluster: 'c1'.repeat(16), learner: String(this.id), disk: this.disk },
      newHash: () => createHash('sha256'),
      machineOf: (log) => MACHINES.get(log),
      sessions: this.world.limits,
      checkpoints: CHECKPOINTS,
      saveSlots: 20,
      cacheBytesMax: this.prng.pick([0, 1_000_000]),
    }).then(
      (replica) => {
        if (this.lives(start)) this.#run(replica);
      },
      (error: unknown) => {
        if (this.lives(start)) this.world.fail(new Error(`${this.name} cannot open its replica: ${messageOf(error)}`));
      },
    );
  }

  crash(how: 'kill' | 'power'): void {
    this.isUp = false;
    this.world.watch?.crash(this.name);
    this.#shown.clear();
    for (const { log, held } of this.#node?.replica.logs() ?? []) this.#heldAtEnd.set(log, held);
    this.#node = undefined;
    this.#store = undefined;
    if (how === 'kill') this.#rows.kill();
    else this.#rows.crash(this.prng);
  }

  /** Replaces the disk with an empty one. Call only while the learner is down. */
  wipe(): void {
    this.#disk++;
    this.#rows = new MemoryDisk();
    this.#heldAtEnd.clear();
  }

  /** Corrupts one random row of a log on the learner's disk. */
  rot(): void {
    const rows: Uint8Array[] = [];
    this.#rows.damage((key, value) => {
      if (LOG_ROWS.includes(key[0] ?? 0)) rows.push(key);
      return value;
    });
    if (rows.length === 0) return;
    const rotten = this.prng.pick(rows);
    this.#rows.damage((key, value) => (compareBytes(key, rotten) === 0 ? new Uint8Array(0) : value));
    this.world.count('a row was damaged');
    this.#isRotten = true;
  }

  /** Returns the slot below which this learner has applied the log and shown it to the oracle. */
  next(log: string): number {
    return this.#shown.get(log) ?? 0;
  }

  durable(log: string): number {
    return (this.#node === undefined ? this.#heldAtEnd.get(log) : this.#node.replica.progress(log)?.held) ?? 0;
  }

  entry(log: string, slot: number): Uint8Array | undefined {
    return unlessStopped(() => this.#node?.replica.read(log, slot, { slots: 1, bytes: 1 })[0]?.bytes);
  }

  /** Passes the session table to `give` once all slots below `slot` are applied, if that happens within SESSIONS_MS. */
  sessions(log: string, slot: number, give: (table: SessionTable | 'ended') => void): void {
    const start = this.startNumber;
    this.world.stir();
    this.#node?.barrier
      .applied(log, slot, SESSIONS_MS)
      .then(
        () => {
          const replica = this.lives(start) ? this.#node?.replica : undefined;
          const steps: Steps<SessionTable | undefined> | undefined = replica?.sessionsAtLeast(log, slot);
          const table = unlessStopped(() => steps && atOnce(steps));
          if (table !== undefined) give(table);
        },
        (error: unknown) => {
          // NOT_FOUND means that the log has ended. Other errors, such as a timeout, get no answer, and the proposer
          // asks again.
          if (this.lives(start) && error instanceof SynodError && error.code === 'NOT_FOUND') give('ended');
        },
      )
      .catch(this.world.fail.bind(this.world));
  }

  /**
   * R13: performs a linearizable read. Calls `give` with the slot below which the read saw everything, or with
   * undefined if it failed or timed out.
   */
  read(log: string, give: (end: number | 'ended' | undefined) => void): void {
    const start = this.startNumber;
    this.world.stir();
    this.#node?.barrier
      .linearizable(log, Infinity, READ_MS)
      .then(
        (end) => {
          if (this.lives(start)) give(end);
        },
        (error: unknown) => {
          const isEnded = error instanceof SynodError && error.code === 'NOT_FOUND';
          if (this.lives(start)) give(isEnded ? 'ended' : undefined);
        },
      )
      // `give` calls the oracle, so an exception from it is a violation.
      .catch(this.world.fail.bind(this.world));
  }

  /** Executes a command with a request id. Undefined while the learner is down. */
  executeRequest(command: Uint8Array, tag: Uint8Array, timeoutMs: number): Promise<Result> | undefined {
    this.world.stir();
    return this.#node?.logs.executeRequest(REQUESTS_MACHINE_LOG, command, tag, { timeoutMs });
  }

  // ── the node ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  #run(replica: Replica): void {
    const { world, prng } = this;
    for (const [log, held] of this.#heldAtEnd)
      if (!this.#isRotten && !world.oracle.isEnded(log) && (replica.progress(log)?.next ?? 0) < held)
        world.violation(`R3: ${this.name} reported ${log} as held up to slot ${held} and lost some of it`);
    this.#later = replica.known.later();
    this.#acceptors = world.membersOf(this.#later);
    // Subscribe before the node is created, so that the oracle sees each result before the node acts on it.
    onEvent(replica, 'result', ({ log, slot, command, result }) => {
      const ended = log === RETENTION ? endedBy(command.payload) : undefined;
      if (ended !== undefined) world.oracle.ended(ended);
      if (log === COUNTERS) world.oracle.result(this.id, log, slot, command, result as Uint8Array);
      if (log === STORE)
        inspectStore(replica, (found) => world.store?.applied(this.name, slot, listRequests(result as Outcome), found));
    });
    const node = new LearnerNode(
      {
        id: this.id,
        group: this.group,
        quorum: this.#later === undefined ? world.quorum : quorumOf(this.#later),
        acceptors: this.#acceptors.map(({ id }) => id),
        replica,
        newHash: () => createHash('sha256'),
        saveMs: prng.pick([1, 5, 20, 100]),
        checkMs: 500,
        queueBytesMax: prng.pick([POSITION_BYTES * world.acceptors.length, 1_000_000]),
        compareMs: 200,
        machine: { windowSlots: 60, fetchSlots: 25 },
        copies: { nearSlots: 20, aheadSlots: 30, partBytes: 500 },
      },
      this.#nodePorts(),
    );
    this.#node = node;
    this.#countLearners();
    this.#serveStore(node);
    this.#watchDrops(node);
    node.start();
    this.every(25, () => {
      world.watch?.drain(this.name);
      this.#show();
    });
    this.#connect();
    this.every(RECONNECT_MS, () => {
      this.#connect();
      if (world.setup.hasDns === true) this.#lookUp(node);
      if (world.setup.changes !== undefined && node.acceptors.answering === 0) this.#askAround();
    });
  }

  // ── the store ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #watchDrops(node: LearnerNode): void {
    const { world } = this;
    const drop = node.dropStore.bind(node);
    node.dropStore = (log) => {
      const needed = Math.min(this.durable(log), world.floors.get(log) ?? 0);
      if (!world.learners.some((other) => other !== this && other.durable(log) >= needed))
        world.violation(`R19: ${this.name} drops ${log}, and no other learner holds the slots below ${needed}`);
      if (needed > 0) world.count('a trimmed store is dropped');
      for (const slots of [this.#heldAtEnd, this.#shown]) slots.delete(log);
      drop(log);
    };
  }

  /** Serves the store while it is placed in this learner's group. */
  #serveStore(node: LearnerNode): void {
    const { world } = this;
    const setup = world.setup.store;
    if (setup === undefined || this.refusesStore) {
      this.#store?.stop();
      this.#store = undefined;
      return;
    }
    const clock = this.clock();
    this.#store ??= new SimStore({
      id: this.id,
      learner: node,
      clock,
      setup,
      others: () =>
        world.learners.map(({ id }) => id).filter((id) => id !== this.id && node.placement.isOwnedBy(id, STORE)),
      stir: () => world.stir(),
      fail: (error) => world.fail(error),
    });
  }

  /**
   * Runs a client's request against the store. The callback that `use` resolves to runs only if this process is still
   * alive.
   */
  withStore(use: (store: SimStore) => Promise<() => void>): void {
    const start = this.startNumber;
    if (this.#store === undefined) return;
    this.world.stir();
    use(this.#store)
      .then((done) => {
        if (this.lives(start)) done();
      })
      .catch(this.world.fail.bind(this.world));
  }

  /** Has the oracle check the store's final contents at the end of a run. */
  finishStore(): void {
    const replica = this.#node?.replica;
    const next = replica?.progress(STORE)?.next;
    if (replica === undefined || next === undefined || replica.isInCommand(STORE)) return;
    inspectStore(replica, (found) => this.world.store?.finish(this.name, next, found));
  }

  override jump(ms: number): void {
    super.jump(ms);
    this.world.store?.jumped();
  }

  #nodePorts(): LearnerNodePorts {
    const { world, prng } = this;
    const start = this.startNumber;
    const clock = this.clock();
    const tracer = world.watch?.begin(this.name, () => world.schedule.now);
    const acceptors = this.#acceptors.map(({ id }) => id);
    return {
      clock,
      random: prng,
      log: this.#log(),
      timing: DEFAULT_TIMING,
      // End each scheduler slice after three steps, so that other events are interleaved with a long command.
      scheduler: schedulerOn((callback) => clock.after(this.#pauseMs(), callback), 3),
      proposers: new SimProposers(this, () => this.lives(start)),
      newKey: () => Buffer.from(hex(prng, 2 * CLIENT_KEY_BYTES), 'hex'),
      soon: (callback) => {
        clock.after(0, callback);
      },
      toAcceptor: (position, message) => {
        const acceptor = this.#acceptors[position];
        const [disk, number] = [this.disk, this.#number];
        return (
          acceptor !== undefined &&
          this.send(acceptor, () => {
            acceptor.hear(this.name, number, disk, message);
          })
        );
      },
      toLearner: (id, comparisons) => {
        this.#compare(id, comparisons);
      },
      learners: () => this.#listed(),
      onMembers: (members) => {
        world.chain.believedMembers(members);
        this.#countLearners();
        if (this.#node !== undefined) this.#serveStore(this.#node);
      },
      copy: (from, question) => this.#copy(from, { ...question, layout: COPY_LAYOUT }),
      fillGap: (log, from, to) => this.#askToFinish(log, from, to),
      lateBecause: () => 'it is being written',
      note: (note) => {
        world.watch?.noted(this.name, note);
        world.note(this.name, note);
        if (note.kind === 'gap' && world.setup.isImpatient === true) this.#askImpatiently(note);
      },
      onTransaction: () => undefined,
      onCopied: (outcome) => {
        world.count(`log copied: ${outcome}`);
      },
      ...(tracer === undefined ? {} : { trace: new LearnerTrace(tracer, acceptors) }),
      onFatal: (error) => {
        if (this.lives(start)) world.fail(error);
      },
    };
  }

  #askToFinish(log: string, from: number, to: number): void {
    const proposer = this.prng.pick(this.world.proposers);
    this.send(proposer, () => {
      proposer.post({ kind: 'finish', log, from, to });
    });
  }

  /**
   * A learner asks a proposer to finish a gap only after acceptors and learners have failed to fill it, which is rare.
   * These requests start at slot 0, so that a leader is asked repeatedly for slots that an earlier leader sent.
   */
  #askImpatiently({ log, to }: { log: string; to: number }): void {
    if (this.world.schedule.now >= this.world.setup.faultsMs) return;
    for (const ms of IMPATIENT_MS) this.later(ms, () => this.#askToFinish(log, 0, Math.min(to, FINISH_SLOTS)));
  }

  /** A pause within a command of the store takes time, so that reads, saves and crashes can fall into it. */
  #pauseMs(): number {
    return this.#node?.replica.isInCommand(STORE) === true ? this.prng.next() * PAUSE_MS : 0;
  }

  #log(): Log {
    const say = (details: object, text = ''): void => {
      this.world.say(this.name, `${text} ${JSON.stringify(details)}`);
    };
    return { debug: say, info: say, warn: say, error: say, fatal: say };
  }

  /** Shows the oracle all entries applied since the last poll, and checks that no log has stopped unexpectedly. */
  #show(): void {
    const { world } = this;
    const node = this.#node;
    if (node === undefined) return;
    for (const { log, first, next } of [...node.replica.logs()]) {
      // Skip a damaged log: it is checked after it has been copied from another learner.
      if (node.followed.stopOf(log)?.isDamaged === true) continue;
      if (first > 0) {
        world.count('entries dropped');
        world.oracle.dropped(log, first);
      }
      if (first > (this.#shown.get(log) ?? 0)) this.#shown.set(log, first);
      for (let slot = Math.max(first, this.#shown.get(log) ?? 0); slot < next;) {
        const page = unlessStopped(() => node.replica.read(log, slot, { slots: 100, bytes: Infinity }));
        // This read has just detected damage.
        if (page === undefined || (page.length === 0 && node.followed.stopOf(log)?.isDamaged === true)) break;
        for (const { bytes, entry, applied } of page) world.oracle.applied(this.id, log, slot++, bytes, entry, applied);
        this.#shown.set(log, slot);
        if (page.length === 0) return world.violation(`R11: ${this.name} cannot read slot ${slot} of ${log}`);
      }
    }
    this.#showCounters(node);
    this.#showEnd(node);
    for (const { log, reason, isDamaged } of node.followed.stopped()) {
      if (isDamaged === true && this.#isRotten) {
        world.count('damage found');
        continue;
      }
      if (this.#stopped.has(log)) continue;
      this.#stopped.add(log);
      // Only the logs with this prefix are given entries that cannot be applied.
      if (log.startsWith(BAD_LOG)) world.count('log stopped');
      else world.violation(`R11: ${this.name} stopped ${log}: ${reason}`);
    }
  }

  /**
   * Acts as the caller that ended ENDED_LOG: polls until the learner confirms that no more values can be chosen, then
   * tells the oracle.
   */
  #showEnd({ ended }: LearnerNode): void {
    const { oracle } = this.world;
    if (this.#asksForEnd || !ended.has(ENDED_LOG) || oracle.overAt(ENDED_LOG) < Infinity) return;
    this.#asksForEnd = true;
    const start = this.startNumber;
    ended.drop(ENDED_LOG);
    ended
      .over(ENDED_LOG, READ_MS)
      .then(
        () => {
          oracle.over(ENDED_LOG);
        },
        () => undefined,
      )
      .finally(() => {
        if (this.lives(start)) this.#asksForEnd = false;
      })
      .catch(this.world.fail.bind(this.world));
  }

  /** Whether the log was ended, and is gone here. */
  hasEnded(log: string): boolean {
    return this.#node?.ended.has(log) === true && ![...this.#node.machine.names()].includes(log);
  }

  /**
   * Checks that once the learner has applied the latest counter command, its counters equal the oracle's, whether it
   * applied, loaded or copied them.
   */
  #showCounters({ replica }: LearnerNode): void {
    const { last, counters } = this.world.oracle.counters;
    const next = replica.progress(COUNTERS)?.next ?? 0;
    if (next <= last || last === this.#countersShown) return;
    this.#countersShown = last;
    const answer = unlessStopped(() => replica.ask(COUNTERS, Buffer.from('{"list":""}')));
    if (answer === undefined) return;
    const { counters: here } = JSON.parse(Buffer.from(answer).toString()) as CounterList;
    if (JSON.stringify(here) !== JSON.stringify(counters))
      this.world.violation(
        `R11: after slot ${last} ${this.name} has the counters ${JSON.stringify(here)}, not ${JSON.stringify(counters)}`,
      );
  }

  // ── the disk ─────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * Wraps the disk so that transactions and flushes take virtual time. Transactions finish in order, and nothing
   * finishes after the process has ended.
   */
  #slowly(rows: RowDisk): RowDisk {
    const clock = this.clock();
    const wait = (meanMs: number): Promise<void> =>
      new Promise((done) => {
        clock.after(this.prng.next() * 2 * meanMs, done);
      });
    let last = Promise.resolve();
    return {
      ...rows,
      commit: (changes) => (last = last.then(() => wait(COMMIT_MS)).then(() => rows.commit(changes))),
      flush: () => {
        this.#rows.flushes = wait(FLUSH_MS);
        return rows.flush();
      },
    };
  }

  // ── acceptors ────────────────────────────────────────────────────────────────────────────────────────────────────────

  #connect(): void {
    for (const acceptor of this.#acceptors) this.join(acceptor);
    // A learner resends all its comparisons on a new stream, which makes up for lost messages.
    for (const { id } of this.world.learners) if (id !== this.id) this.#node?.comparison.up(id);
  }

  /** Reopens this learner's stream to an acceptor. */
  join(acceptor: SimAcceptor): void {
    const node = this.#node;
    const [position, number] = [this.#acceptors.indexOf(acceptor), this.#number];
    if (node === undefined || position < 0) return;
    this.world.stir();
    if (this.#streams.get(position)?.isAnswered === false) node.acceptors.onStreamEnd(position, 'no answer');
    const stream = { isAnswered: false };
    this.#streams.set(position, stream);
    const hello = { ...node.acceptors.hello(position), group: node.placement.group };
    this.send(acceptor, () => {
      if (number > acceptor.number) return acceptor.hearAhead(this, number);
      if (!acceptor.admits(this, number)) return;
      acceptor.follow(this, hello, (start, frame) => {
        // Ignore an answer on a stream that has since been replaced.
        if (this.#streams.get(position) !== stream) return;
        stream.isAnswered = true;
        this.#starts.set(position, start);
        this.hear(number, position, start, frame);
      });
    });
  }

  /**
   * Delivers a frame from an acceptor. A frame from another start of the acceptor than the one that answered the hello
   * is dropped, because it belongs to another stream.
   */
  hear(number: number, acceptor: number, start: number, frame: FollowFrame): void {
    if (number !== this.#number) return this.world.count('a message of another configuration');
    if (this.#starts.get(acceptor) !== start) return;
    this.world.stir();
    this.#node?.acceptors.onFrame(acceptor, frame);
  }

  /** Switches to the newest configuration, as reported by an acceptor. */
  reconfigure(newest: Configuration): void {
    const node = this.#node;
    if (node === undefined || newest.number <= this.#number) return;
    this.later(this.prng.pick([0, this.prng.next() * LAST_VOTES_MS]), () => {
      if (!isNewer(newest, this.#later)) return;
      this.world.stir();
      this.world.say(this.name, `configuration ${newest.number}`);
      [this.#later, this.#acceptors] = [newest, this.world.membersOf(newest)];
      this.#streams.clear();
      this.#starts.clear();
      node.reconfigure(newest);
      this.#connect();
    });
  }

  /**
   * Asks the other learners for a newer configuration, because all acceptors that this learner knows may have been
   * replaced.
   */
  #askAround(): void {
    for (const other of this.world.learners.filter((learner) => learner !== this))
      this.send(other, () => {
        const told = other.configuration;
        if (told === undefined) return;
        other.send(this, () => {
          for (const acceptor of told.number > this.#number ? this.world.membersOf(told) : [])
            this.send(acceptor, () => {
              acceptor.tellNewest(this);
            });
        });
      });
  }

  // ── other learners ───────────────────────────────────────────────────────────────────────────────────────────────────

  /** The other learners that this one knows. */
  #listed(): number[] {
    const { learners, setup } = this.world;
    const list = this.#node?.replica.known.members();
    const named = learners.filter(({ isUp }) => isUp || setup.hasDns !== true).map(({ id }) => id);
    return (list === undefined ? named : listedIds(list, 'learner')).filter((id) => id !== this.id);
  }

  #countLearners(): void {
    const knowsAll = this.world.setup.hasDns !== true || this.#node?.replica.known.members() !== undefined;
    this.#node?.agreement.setLearners(this.#listed().length + 1, knowsAll);
  }

  /**
   * Simulates a DNS refresh, and checks that the learner does not declare a log lost while another learner holds more
   * of it. Such a learner would report ready, which tells the operator that no other disk is needed.
   */
  #lookUp(node: LearnerNode): void {
    const { world } = this;
    this.#countLearners();
    node.acceptors.probe();
    for (const log of node.missing.lost(this.#listed())) {
      const holder = world.learners.find((other) => other.durable(log) > this.durable(log));
      if (holder !== undefined) world.violation(`R10: ${this.name} takes ${log} for lost, and ${holder.name} holds it`);
    }
    const absent = /^learner \d+/.exec(
      node.missing.describeAbsent(world.learners.flatMap(({ id, isUp }) => (isUp ? id : []))) ?? '',
    )?.[0];
    if (absent !== undefined && node.missing.toCopy(this.#listed()).length > 0)
      world.count(`${this.name} waits for ${absent}`);
  }

  #compare(id: number, comparisons: Comparisons): void {
    const other = this.world.learners.find((learner) => learner.id === id);
    if (other !== undefined)
      this.send(other, () => {
        this.world.stir();
        const answer = other.#node?.comparison.answer(comparisons);
        if (answer !== undefined)
          other.send(this, () => {
            this.world.stir();
            this.#node?.comparison.receive(id, answer);
          });
      });
  }

  #copy(id: number, request: CopyRequest): Copy {
    const start = this.startNumber;
    const parts = new SimParts();
    const other = this.world.learners.find((learner) => learner.id === id);
    this.clock().after(COPY_MS, () => {
      parts.end('it takes too long');
    });
    if (other !== undefined)
      this.send(other, () => {
        this.world.stir();
        void other.#give(request, (deliver) => {
          other.send(
            this,
            () => {
              this.world.stir();
              if (this.lives(start)) deliver(parts);
            },
            true,
          );
        });
      });
    return {
      from: `learner ${id}`,
      parts,
      close: () => {
        parts.end('it was closed');
      },
    };
  }

  async #give(request: CopyRequest, send: (deliver: (parts: SimParts) => void) => void): Promise<void> {
    const node = this.#node;
    let number = 0;
    try {
      for (const part of node?.copies.parts(request) ?? []) {
        if (this.#node !== node) return;
        const at = number++;
        send((parts) => {
          parts.put(at, part);
        });
      }
      if (request.from < (this.world.floors.get(request.log) ?? 0)) this.world.count('catch-up below the floor');
    } catch (error) {
      if (this.#node === node)
        send((parts) => {
          parts.end(messageOf(error));
        });
    }
  }
}

/**
 * Returns the result of `read`, or undefined if it fails because damage has stopped the log or the entries have been
 * dropped.
 */
function unlessStopped<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof SynodError && ['FAILED_PRECONDITION', 'OUT_OF_RANGE', 'UNAVAILABLE'].includes(error.code))
      return undefined;
    throw error;
  }
}

/** Does nothing unless the store is loaded. Damage that `inspect` meets stops the log, as in any other read. */
function inspectStore(replica: Replica, inspect: (store: InspectedStore) => void): void {
  const state = replica.store(STORE);
  if (state === undefined) return;
  unlessStopped(() => {
    try {
      inspect(new InspectedStore(state));
    } catch (error) {
      throw replica.onStoreError(STORE, state, error);
    }
  });
}

/**
 * Puts the parts of a log copy back in order, as a real stream would deliver them. If a part is lost, the copy times
 * out.
 */
class SimParts implements AsyncIterator<CopyPart> {
  readonly #parts = new Map<number, CopyPart>();
  #next = 0;
  #endedBy: string | undefined;
  #wake = (): void => undefined;

  put(number: number, part: CopyPart): void {
    this.#parts.set(number, part);
    this.#wake();
  }

  end(why: string): void {
    this.#endedBy ??= why;
    this.#wake();
  }

  async next(): Promise<IteratorResult<CopyPart>> {
    for (;;) {
      const part = this.#parts.get(this.#next);
      if (part !== undefined) {
        this.#parts.delete(this.#next++);
        return { done: false, value: part };
      }
      if (this.#endedBy !== undefined) throw new SynodError('UNAVAILABLE', this.#endedBy);
      await new Promise<void>((wake) => {
        this.#wake = wake;
      });
    }
  }
}
