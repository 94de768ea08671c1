/** The shipped acceptor, without sockets: restored from a simulated disk and connected by the simulated network. */
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import { restore } from '../../services/acceptor/restore.ts';
import type { Restored } from '../../services/acceptor/restore.ts';
import { openStamp, writeRoster } from '../../shared/journal/index.ts';
import type { OpenedJournal } from '../../shared/journal/index.ts';
import { Core, TICK_MS } from '../../shared/node/acceptor/core.ts';
import type { CorePorts } from '../../shared/node/acceptor/core.ts';
import type { Outgoing } from '../../shared/node/acceptor/outgoing.ts';
import { AcceptorTrace } from '../../shared/node/trace/acceptor-trace.ts';
import type { AcceptorEvent } from '../../shared/paxos/acceptor/acceptor.ts';
import {
  EMPTY_ROSTER_STATE,
  type Introduction,
  type IntroductionAnswer,
  type Remembered,
} from '../../shared/paxos/membership/introduction.ts';
import type { Journal } from '../../shared/ports/journal.ts';
import type { FollowFrame, FollowHello, FromLearner, ToLearnerOrTip } from '../../shared/wire/codec/learner.ts';
import { silentLog } from '../support/silent-log.ts';
import { SimDisk } from './disk.ts';
import type { SimLearner } from './learner.ts';
import { hex, SimNode, type World } from './node.ts';

const CLUSTER = 'c1'.repeat(16);
const CONFIGURATION = 'sim';
/** Milliseconds between two starts of a process that could not start for want of space. */
const RESTART_MS = 300;

export class SimAcceptor extends SimNode {
  readonly position: number;
  disk = new SimDisk();
  /** It is out for good: its disk was lost, or may be older than anybody can know. */
  isOut = false;
  /** It spoke at least once, so the roster of the cluster is complete. */
  hasSpoken = false;
  /** What runs once the disk is read. */
  #core: Core | undefined;
  /** What the answers of others to this start remembered of it. */
  #told: Remembered[] = [];
  /** The learners that follow this start, by name, and whether each wants values with its votes. */
  readonly #followers = new Map<string, { readonly learner: SimLearner; values: boolean }>();
  #positionAtStart = -1;

  constructor(world: World, position: number) {
    super(world, `acceptor-${String(position + 1)}`);
    this.position = position;
  }

  get id(): number {
    return this.position + 1;
  }

  get isSpeaking(): boolean {
    return this.isUp && this.#core !== undefined && this.#core.membership.silentBecause === undefined;
  }

  get journal(): Journal | undefined {
    return this.#core?.journal;
  }

  /** Whether it has anything of a log. */
  knows(log: string): boolean {
    return [...(this.#core?.machine.status() ?? [])].some((each) => each.log === log);
  }

  /** Why it does not take part, for a run that does not end. */
  get standing(): string {
    if (this.isSpeaking) {
      const { first = 0, newest = 0, bytes = 0, hasRoom = true } = this.journal ?? {};
      return `${this.name} speaks, journal ${first} to ${newest}, ${bytes} bytes${hasRoom ? '' : ', no room'}`;
    }
    return `${this.name}: ${this.isUp ? (this.#core?.membership.silentBecause ?? 'is starting') : 'is down'}`;
  }

  /** Puts a stamp and a complete roster on the disk, as if the cluster had been made long ago. */
  async prepare(disks: ReadonlyMap<number, string>): Promise<void> {
    const { memory } = this.disk;
    await openStamp(memory, this.#owner(), () => disks.get(this.id) ?? '');
    await writeRoster(memory, { ...EMPTY_ROSTER_STATE, roster: { kind: 'complete', disks } });
    // All of it is durable.
    this.disk.memory = memory.image();
  }

  start(): void {
    this.begin();
    const start = this.startNumber;
    const { world, disk } = this;
    this.#told = [];
    this.#followers.clear();
    disk.attach({
      later: (ms, run) => {
        this.later(ms, () => {
          world.stir();
          run();
        });
      },
      prng: this.prng,
      now: () => world.schedule.now,
      syncMs: world.setup.syncMs,
      die: () => {
        world.count('crash in a write');
        this.end('power');
      },
      violation: (text) => {
        if (this.lives(start)) world.violation(`${this.name}: ${text}`);
      },
    });
    world.stir();
    this.#open(start).catch((error: unknown) => {
      if (this.lives(start)) this.#failedStart(error);
    });
  }

  crash(how: 'kill' | 'power'): void {
    this.isUp = false;
    this.world.watch?.crash(this.name);
    this.#core?.silenceForEver();
    this.#core = undefined;
    this.disk.end(how, this.prng);
  }

  /** It ends by itself and is started again by whoever looks after it. */
  end(how: 'kill' | 'power', backAfterMs = RESTART_MS): void {
    if (!this.isUp) return;
    this.crash(how);
    this.world.schedule.after(backAfterMs, () => {
      if (!this.isUp && !this.isOut) this.start();
    });
  }

  post(event: AcceptorEvent): void {
    this.world.stir();
    // R5: promises, votes and reads only while it speaks.
    if (this.isSpeaking) this.#core?.post(event);
  }

  /** An operator has a learner's disk forgotten. */
  forget(disk: string): void {
    if (!this.isSpeaking) return;
    const { world } = this;
    this.#core?.calls
      .ask(1_000, (from) => ({ kind: 'forget', from, disk, force: false }))
      .then(
        (answer) => {
          if (answer.kind === 'forgotten')
            world.count(answer.refused === undefined ? 'learner forgotten' : 'forgetting refused');
        },
        () => undefined, // the disk was too slow, and the operator asks again
      );
  }

  #owner(): { cluster: string; configuration: string; role: string; id: number } {
    return { cluster: CLUSTER, configuration: CONFIGURATION, role: 'acceptor', id: this.id };
  }

  // ── the start ────────────────────────────────────────────────────────────────────────────────────────────────────────

  async #open(start: number): Promise<void> {
    const { world, disk } = this;
    const { segmentBytes, segments } = world.setup;
    const restored = await restore(
      disk.memory,
      {
        ...this.#owner(),
        segmentBytes,
        bytesMax: segments * segmentBytes,
        reserveBytes: 8 * segmentBytes,
        machine: { holders: world.holders, trimMs: 300, pageBytes: 800 },
      },
      {
        newId: () => hex(this.prng, 32),
        onOpened: (opened) => {
          if (this.lives(start)) this.#judgeOpened(opened);
        },
        onJournalFailed: (error) => {
          if (!this.lives(start)) return;
          if (error.message.includes('EMFILE'))
            world.fail(new Error(`R4: want of a file ended ${this.name}: ${error.message}`));
          // R4: the process ends at once. The machine lives on, so what was written can still be read.
          world.count('failed sync');
          if (this.#core === undefined) this.end('kill');
          else this.#core.journalFailed(error);
        },
      },
    );
    if (!this.lives(start)) return;
    if (disk.damage === undefined) world.oracle.recovered(this.position, restored.machine.status(), disk.view);
    this.#run(start, restored);
  }

  #run(start: number, restored: Restored): void {
    const { world } = this;
    const acceptors = world.acceptors.map((a) => a.id);
    const core = new Core(
      { ...restored, id: this.id, acceptors, queueBytesMax: Infinity, holders: this.world.holders },
      this.#corePorts(start),
    );
    const { journal } = core;
    this.#core = core;
    this.#positionAtStart = journal.newest;
    core.start();
    let hadRoom = true;
    let { first } = journal;
    this.every(TICK_MS, () => {
      world.stir();
      world.watch?.drain(this.name);
      core.tick();
      if (hadRoom && !journal.hasRoom) world.count('journal without room');
      hadRoom = journal.hasRoom;
      if (journal.first > first) world.count('journal trimmed');
      first = journal.first;
    });
  }

  #corePorts(start: number): CorePorts {
    const { world } = this;
    const tracer = world.watch?.begin(this.name, () => this.now());
    const learnerOf = (name: string): number | undefined => world.learners.find((l) => l.name === name)?.id;
    return {
      ...(tracer === undefined ? {} : { trace: new AcceptorTrace(tracer, learnerOf) }),
      clock: this.clock(),
      random: { next: () => this.prng.next() },
      log: silentLog,
      ...this.#streams(start),
      soon: (callback) => {
        this.later(0, () => {
          world.stir();
          callback();
        });
      },
      ask: (to, introduction) => this.#ask(start, to, introduction),
      saveRoster: (state) => writeRoster(this.disk.memory, state),
      note: (note) => {
        if (note.kind === 'trimmed') world.floors.set(note.log, Math.max(note.floor, world.floors.get(note.log) ?? 0));
        world.watch?.noted(this.name, note);
        world.note(this.name, note);
      },
      recorded: () => undefined,
      busy: () => undefined,
      onSpeak: () => {
        if (this.lives(start)) this.#speak();
      },
      onRefused: (reason) => {
        if (this.lives(start)) this.#refused(reason);
      },
      onFatal: (_reason, error) => {
        if (this.lives(start)) this.#broke(error);
      },
    };
  }

  #streams(start: number): Pick<CorePorts, 'proposers' | 'learners'> {
    const send = (message: Outgoing): void => {
      if (!this.lives(start)) return;
      // Not thrown: the journal that calls would take it for a failure of its own.
      try {
        this.#deliver(message);
      } catch (error) {
        this.world.fail(error);
      }
    };
    return {
      proposers: {
        reply: (to, message) => {
          send({ kind: 'reply', to, message });
        },
        has: () => true,
      },
      learners: {
        reply: (to, message) => {
          send(message.kind === 'tip' ? { kind: 'reply-tip', to, message } : { kind: 'reply-learner', to, message });
        },
        publish: (votes) => {
          send({ kind: 'publish', votes });
        },
        flush: () => undefined,
      },
    };
  }

  /** A disk that fails ends the process, and so does a journal without any space left, even in its reserve. All else is our mistake. */
  #broke(error: unknown): void {
    const isUsedUp = error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED';
    if (!isUsedUp && !/ENOSPC|EIO|EMFILE/.test(messageOf(error))) return this.world.fail(error);
    if (isUsedUp) this.world.count('reserve used up');
    this.end('kill');
  }

  #judgeOpened({ verdict, journal }: OpenedJournal): void {
    const { world, disk } = this;
    world.count(`${verdict.kind} journal`);
    world.say(this.name, `journal ${verdict.kind}, newest ${String(journal.newest)}`);
    if (disk.damage === 'flipped') world.violation(`R6: ${this.name} opened a journal in which a bit was flipped`);
    if (disk.damage === 'swapped') world.violation(`R5: ${this.name} opened another acceptor's journal`);
  }

  /** A start that ended: as it must, for want of space, because a sync failed, or wrongly. */
  #failedStart(error: unknown): void {
    const { world, disk } = this;
    const code = error instanceof SynodError ? error.code : '';
    world.say(this.name, `start failed: ${messageOf(error)}`);
    if (code === 'RESOURCE_EXHAUSTED' || /ENOSPC|EIO|EMFILE/.test(messageOf(error))) return this.end('kill');
    const isRefusal = code === 'DATA_LOSS' || code === 'FAILED_PRECONDITION';
    if (isRefusal && (disk.damage === 'flipped' || disk.damage === 'swapped')) {
      world.count(`refused disk: ${disk.damage}`);
      this.crash('kill');
      return;
    }
    world.fail(new Error(`${this.name}: a sound disk was refused: ${messageOf(error)}`, { cause: error }));
  }

  // ── membership ───────────────────────────────────────────────────────────────────────────────────────────────────────

  #ask(start: number, to: number, introduction: Introduction): Promise<IntroductionAnswer> {
    const other = this.world.acceptors.find((a) => a.id === to);
    return new Promise((done, failed) => {
      if (!this.lives(start)) return;
      this.later(1_000, () => {
        this.world.stir();
        failed(new Error('no answer'));
      });
      if (other !== undefined)
        this.send(other, () => {
          other.#answer(this, introduction, (answer) => {
            if (!this.lives(start)) return;
            this.world.stir();
            if (answer.remembered !== undefined) this.#told.push(answer.remembered);
            done(answer);
          });
        });
    });
  }

  #answer(to: SimAcceptor, introduction: Introduction, give: (answer: IntroductionAnswer) => void): void {
    const start = this.startNumber;
    this.world.stir();
    this.#core?.membership.introduce(introduction).then(
      (answer) => {
        if (this.lives(start))
          this.send(to, () => {
            give(answer);
          });
      },
      () => undefined, // it ends, and answers nothing
    );
  }

  /** R5, from outside: nobody speaks whose disk the others know to have been further. */
  #speak(): void {
    const { world, disk } = this;
    const present = this.#core?.membership.present;
    if (disk.damage === 'emptied') return world.violation(`R5: ${this.name} speaks from an empty disk`);
    for (const told of this.#told) {
      const why =
        present === undefined ? undefined : contradictionBySight({ ...present, position: this.#positionAtStart }, told);
      if (why !== undefined) return world.violation(`R5: ${this.name} speaks, though another one ${why}`);
    }
    if (disk.damage === 'yesterday') {
      // Nobody whom it reached knows better, so R5 cannot. It is taken out before it says a word.
      world.count('yesterday’s disk that nobody remembers');
      this.isOut = true;
      return this.crash('kill');
    }
    this.hasSpoken = true;
    for (const proposer of world.proposers)
      if (proposer.isUp)
        this.send(proposer, () => {
          proposer.post({ kind: 'acceptor-up', acceptor: this.position });
        });
    for (const learner of world.learners)
      if (learner.isUp)
        this.send(learner, () => {
          learner.join(this);
        });
  }

  #refused(reason: string): void {
    const { world, disk } = this;
    world.say(this.name, `refused: ${reason}`);
    const expected = disk.damage === 'emptied' || disk.damage === 'yesterday' || this.isOut;
    if (!expected) return world.fail(new Error(`${this.name}: a sound disk was refused: ${reason}`));
    world.count(`refused disk: ${String(disk.damage)}`);
    if (disk.damage === 'yesterday') this.isOut = true;
    this.crash('kill');
  }

  /** A learner opens its stream: it tells what it remembers, and hears which start this is and how far the logs reach. */
  follow(
    learner: SimLearner,
    { values, remembered, roster }: Pick<FollowHello, 'values' | 'remembered' | 'roster'>,
    answer: (start: number, frame: FollowFrame) => void,
  ): void {
    const core = this.#core;
    if (core === undefined) return;
    this.world.stir();
    try {
      core.membership.admitLearner(learner.name, remembered, roster);
    } catch (error) {
      if (error instanceof SynodError) return;
      throw error;
    }
    if (!this.isSpeaking) return;
    const welcome = core.welcome();
    this.#followers.set(learner.name, { learner, values });
    const process = this.startNumber;
    this.send(learner, () => {
      answer(process, { welcome, position: -1, messages: [] });
    });
    this.post({ kind: 'learner-joined', from: learner.name, disk: learner.disk });
  }

  /** A message of a learner. */
  hear(learner: string, disk: string, message: FromLearner): void {
    const follower = this.#followers.get(learner);
    // Without its hello nothing that a learner sends is heard.
    if (follower === undefined) return;
    if (message.kind === 'wish') follower.values = message.values;
    else if (message.kind === 'tip?') this.post({ kind: 'question', from: learner, message });
    else this.post({ kind: 'learner', from: learner, disk, message });
  }

  #tell(learner: SimLearner, message: ToLearnerOrTip): void {
    const start = this.startNumber;
    const position = this.journal?.synced ?? -1;
    this.send(learner, () => {
      learner.hear(this.position, start, { welcome: undefined, position, messages: [message] });
    });
  }

  // ── what leaves ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #deliver(effect: Outgoing): void {
    const { world } = this;
    world.watch?.left(this.name, effect);
    world.oracle.left(this.position, effect, this.disk.view);
    switch (effect.kind) {
      case 'reply': {
        const to = world.proposers.find((p) => p.name === effect.to);
        if (to !== undefined)
          this.send(to, () => {
            to.post({ kind: 'acceptor', from: this.position, message: effect.message });
          });
        return;
      }
      case 'publish':
        for (const { learner, values } of this.#followers.values())
          this.#tell(learner, values ? effect.votes : { ...effect.votes, batch: undefined });
        return;
      case 'reply-learner':
      case 'reply-tip': {
        const to = this.#followers.get(effect.to)?.learner;
        if (to !== undefined) this.#tell(to, effect.message);
        return;
      }
      case 'reply-forget': // answers a call
    }
  }
}

/** The same as the shipped rule, said again here, so that a mistake in that one is seen. */
function contradictionBySight(own: Remembered, told: Remembered): string | undefined {
  if (own.start === told.start && own.draw === told.draw) return undefined;
  if (told.start >= own.start) return `remembers start ${String(told.start)} of it, and this is ${String(own.start)}`;
  if (told.position > own.position)
    return `was sent position ${String(told.position)}, and its disk ended at ${String(own.position)}`;
  return undefined;
}
