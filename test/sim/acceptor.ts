/** The shipped acceptor, without sockets: restored from a simulated disk and connected by the simulated network. */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { openDiskIdentity, writeRoster } from '#shared/journal/index.ts';
import { openDataDirectory } from '../../services/acceptor/data-directory.ts';
import type { OpenedJournal } from '#shared/journal/index.ts';
import type { Core, CorePorts } from '../../services/acceptor/core.ts';
import { Followers, type FollowerPorts } from '../../services/acceptor/followers.ts';
import type { Limits } from '../../services/acceptor/limits.ts';
import { changeMembers, excuse, type MembersChanged } from '../../services/acceptor/members/removal.ts';
import { listConnected } from '../../services/acceptor/members/reconciler.ts';
import { countCopies } from '../../services/acceptor/members/survival.ts';
import type { MembersChange } from '#shared/membership/member-list.ts';
import type { NamedMembers } from '../../services/acceptor/members/listed.ts';
import type { Outgoing } from '../../services/acceptor/node.ts';
import { Sessions } from '../../services/acceptor/sessions.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import type { Owner } from '#shared/paxos/ballot.ts';
import type { Tracer } from '#shared/trace/tracer.ts';
import { decodeSessionResponse, encodeSessionHello, encodeToAcceptor } from '#shared/wire/codec/acceptor.ts';
import type { Expected, Header } from '#shared/wire/codec/header.ts';
import { decodeFollowResponse, encodeFollowHello, encodeFromLearner } from '#shared/wire/codec/learner.ts';
import { acceptorLimits, schedulerOn } from '../support/acceptor.ts';
import { MemoryStream } from '../support/calls.ts';
import { Configurations, type ConfigurationsPorts } from '../../services/acceptor/reconfiguration/configurations.ts';
import type { DataDirectory } from '../../services/acceptor/reconfiguration/epoch.ts';
import { CALL_MS, type Peer } from '#shared/reconfiguration/peer.ts';
import { PROBE } from '#shared/paxos/messages.ts';
import { AcceptorTrace } from '../../services/acceptor/trace.ts';
import type { AcceptorEvent } from '#shared/paxos/acceptor/acceptor.ts';
import { disksOf, EMPTY_ROSTER_STATE, type Remembered } from '#shared/membership/introduction.ts';
import { ENDED_TIP } from '#shared/paxos/messages.ts';
import type { Journal } from '#shared/journal/port.ts';
import type { Log } from '#shared/base/log.ts';
import type { FollowFrame, FollowHello, FromLearner } from '#shared/wire/codec/learner.ts';
import { silentLog } from '../support/silent-log.ts';
import { FIRST } from './changes/chain.ts';
import { call, peerOf, watchAnswers, type Caller } from './changes/peer.ts';
import { SimDisk } from './disk.ts';
import type { SimLearner } from './learner.ts';
import { hex, SimNode, type World } from './node.ts';
import type { SimProposer } from './proposer.ts';

/** Milliseconds between two polls of the acceptor's trace and journal. */
const LOOK_MS = 100;

export const CLUSTER = 'c1'.repeat(16);
/** Milliseconds between two starts of a process that could not start for want of space. */
const RESTART_MS = 300;

/** A member's stream. Its frames cross the simulated network, which loses, repeats and reorders them. */
type Link = MemoryStream<Buffer, Buffer>;

export function addressOf(acceptor: number): string {
  return `acceptor-${acceptor}:7000`;
}

export class SimAcceptor extends SimNode {
  readonly role = 'acceptor' as const;
  readonly id: number;
  disk = new SimDisk();
  /** True once the acceptor has taken part in consensus, which implies that the cluster's roster is complete. */
  hasSpoken = false;
  /** The production acceptor. Undefined while the process is down or still reading its disk. */
  own: Configurations | undefined;
  /**
   * The same object as `own`, but not cleared by a crash: after a simulated crash between two effects, the production
   * code still runs to the end of its current call and needs it.
   */
  #lastRun: Configurations | undefined;
  /**
   * Configuration numbers: the one that the open streams belong to, and the last one in which the acceptor began to
   * take part.
   */
  #streamsOf = 1;
  #spokeIn = 0;
  /**
   * What other acceptors reported about this one's earlier starts, in their replies to the current start (first
   * configuration only).
   */
  #reported: Remembered[] = [];
  #caller: Caller | undefined;
  #sessions: Sessions | undefined;
  #followers: Followers | undefined;
  /** Open streams, keyed by proposer id and incarnation, and by learner name. */
  readonly #proposerLinks = new Map<string, Link>();
  readonly #learnerLinks = new Map<string, { readonly link: Link; readonly disk: string; isWelcome: boolean }>();
  /** Maps each session to its proposer's name, for the trace checker. */
  readonly #askers = new Map<string, string>();
  #positionAtStart = -1;

  constructor(world: World, position: number) {
    super(world, `acceptor-${position + 1}`);
    this.id = position + 1;
  }

  /** Number of the newest configuration that this acceptor knows. */
  get number(): number {
    return this.own?.later?.number ?? 1;
  }

  get #core(): Core | undefined {
    return this.own?.core;
  }

  get isSpeaking(): boolean {
    return this.isUp && this.#core !== undefined && this.#core.membership.refusal === undefined;
  }

  get journal(): Journal | undefined {
    return this.#core?.journal;
  }

  /**
   * Whether the acceptor takes part in configuration `number`, has inherited all logs for it, and has deleted its
   * earlier journals.
   */
  isSettledIn(number: number): boolean {
    const isComplete = this.number === number && this.isSpeaking && this.own?.standing.isComplete === true;
    return isComplete && this.disk.journals.every((each) => each >= number);
  }

  /** Whether the acceptor has any state for the log. */
  knows(log: string): boolean {
    return [...(this.#core?.machine.state.status() ?? [])].some((each) => each.log === log);
  }

  /** Describes the acceptor's state, for the error message of a run that does not finish. */
  get standing(): string {
    if (this.isSpeaking) {
      const { first = 0, newest = 0, bytes = 0, hasRoom = true } = this.journal ?? {};
      const { trouble = '' } = this.own?.standing ?? {};
      return `${this.name} speaks in configuration ${this.number}${trouble === '' ? '' : ` (${trouble})`}, journal ${first} to ${newest}, ${bytes} bytes${hasRoom ? '' : ', no room'}`;
    }
    return `${this.name}: ${this.isUp ? (this.own?.silentBecause ?? 'is starting') : 'is down'}`;
  }

  /** Puts a disk identity and a complete roster on the disk, as if the cluster had been made long ago. */
  async prepare(disks: ReadonlyMap<number, string>): Promise<void> {
    const { memory } = this.disk;
    await openDiskIdentity(memory, this.#owner(), () => disks.get(this.id) ?? '');
    await writeRoster(memory, { ...EMPTY_ROSTER_STATE, roster: { kind: 'complete', disks } });
    // Make everything written so far durable.
    this.disk.memory = memory.image();
    this.disk.id = disks.get(this.id);
  }

  start(): void {
    this.begin();
    const start = this.startNumber;
    const { world, disk } = this;
    this.#reported = [];
    for (const links of [this.#proposerLinks, this.#learnerLinks, this.#askers]) links.clear();
    this.#sessions = this.#followers = undefined;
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
      onState: () => {
        this.#showState();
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
    this.own?.stopSending();
    this.own = undefined;
    this.disk.end(how, this.prng);
  }

  /** Simulates a process that exits by itself and is restarted by its supervisor after `backAfterMs`. */
  end(how: 'kill' | 'power', backAfterMs = RESTART_MS): void {
    if (!this.isUp) return;
    this.crash(how);
    this.world.schedule.after(backAfterMs, () => {
      if (!this.isUp && !this.isOut) this.start();
    });
  }

  /**
   * Delivers a proposer's message over its session. If the proposer has no session, one is opened first, as a real
   * proposer would do.
   */
  post(event: AcceptorEvent & { kind: 'proposer' | 'proposer-gone' }): void {
    const { owner } = event;
    const key = `${owner.proposer}.${owner.incarnation}`;
    this.world.stir();
    if (event.kind === 'proposer-gone') return this.#proposerLinks.get(key)?.cancel();
    if (!this.isSpeaking) return;
    if (this.#proposerLinks.get(key)?.isCancelled !== false) this.#proposerLinks.set(key, this.#openSession(owner));
    this.#write(this.#proposerLinks.get(key) as Link, encodeToAcceptor([event.message]));
  }

  /** Sends an operator's change of the member list to this acceptor, which must be running. */
  changeMembers(change: MembersChange): Promise<MembersChanged> {
    const caller = this.#caller as Caller;
    return changeMembers(this.own as Configurations, change, 'one', ({ acceptor }, leaving) => {
      const to = this.world.acceptors[acceptor - 1] as SimAcceptor;
      return call(caller, to, CALL_MS.exchange, async (own) => excuse(own, to.#followers as Followers, leaving), false);
    });
  }

  #owner(): { cluster: string; configuration: string; role: string; id: number } {
    return { cluster: CLUSTER, configuration: FIRST, role: 'acceptor', id: this.id };
  }

  /**
   * Returns the number of copies of trimmed values that the acceptor's status reports, or undefined unless it is
   * settled in configuration `number`.
   */
  copiesIn(number: number): number | undefined {
    const core = this.isSettledIn(number) ? this.own?.core : undefined;
    return core && countCopies(core.machine.state, this.#followers?.working() ?? []);
  }

  // ── the start ────────────────────────────────────────────────────────────────────────────────────────────────────────

  async #open(start: number): Promise<void> {
    const { world, disk } = this;
    const { segmentBytes, segments } = world.setup;
    const directory = await openDataDirectory(
      disk.memory,
      {
        ...this.#owner(),
        segmentBytes,
        bytesMax: segments * segmentBytes,
        reserveBytes: 8 * segmentBytes,
        machine: { trimMs: 300, pageBytes: 800 },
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
          this.end('kill');
        },
      },
    );
    if (!this.lives(start)) return;
    disk.id = directory.disk;
    this.#showState();
    const limits = acceptorLimits();
    const own = new Configurations(
      this.#watched(directory, start),
      {
        id: this.id,
        first: {
          id: FIRST,
          quorum: world.quorum.setting,
          addresses: new Map(world.membersOf(undefined).map(({ id }) => [id, addressOf(id)])),
        },
        incarnation: hex(world.stream(`${this.name} start ${start}`), 16),
        replaceAfterMs: world.setup.changes?.replaceAfterMs,
        members: { learner: this.#namedLearners(), zone: this.zone },
        limits,
      },
      this.#ports(start, limits),
    );
    await own.open();
    if (this.lives(start)) this.#run(own);
  }

  /** Returns the learners named in the acceptor's settings. In seeds with DNS, only running learners are listed. */
  #namedLearners(): NamedMembers {
    const { learners, setup } = this.world;
    const isFixed = setup.hasDns !== true;
    return {
      isFixed,
      isAsked: true,
      isSettled: true,
      get members() {
        return new Map(learners.filter(({ isUp }) => isUp || isFixed).map(({ id, name }) => [id, `${name}:7000`]));
      },
    };
  }

  /** Wraps the data directory so that the oracle checks the state recovered from each journal. */
  #watched(directory: DataDirectory, start: number): DataDirectory {
    const { world, disk } = this;
    return {
      ...directory,
      open: async (number, mayBeNew) => {
        const opened = await directory.open(number, mayBeNew);
        const seat = world.chain.seat(number, { acceptor: this.id, disk: directory.disk });
        if (this.lives(start) && disk.damage === undefined && seat !== undefined)
          this.#judging(() => {
            world.oracle.recovered(seat, opened.machine.state.status(), disk.viewOf(number));
          });
        return opened;
      },
    };
  }

  #showState(): void {
    const { world, disk } = this;
    this.#judging(() => {
      if (disk.id !== undefined) world.chain.stored({ acceptor: this.id, disk: disk.id }, disk);
    });
  }

  /**
   * Runs an oracle check and records a violation instead of throwing it, because the calling production code would
   * handle the exception as its own failure.
   */
  #judging(judge: () => void): void {
    try {
      judge();
    } catch (error) {
      this.world.fail(error);
    }
  }

  #run(own: Configurations): void {
    const { world, disk } = this;
    watchAnswers(this, own);
    this.own = own;
    this.#lastRun = own;
    [this.#streamsOf, this.#spokeIn] = [this.number, 0];
    this.#positionAtStart = this.journal?.newest ?? -1;
    own.start();
    let { journal } = this;
    let { first = 0, hasRoom = true } = journal ?? {};
    this.every(LOOK_MS, () => {
      world.watch?.drain(this.name);
      if (journal !== undefined && hasRoom && !journal.hasRoom) world.count('journal without room');
      if (journal !== undefined && journal.first > first) world.count('journal trimmed');
      if (journal !== this.journal && disk.damage === 'emptied') world.count('refused disk: emptied');
      ({ journal } = this);
      ({ first = 0, hasRoom = true } = journal ?? {});
    });
  }

  #ports(start: number, limits: Limits): ConfigurationsPorts {
    const { world } = this;
    const tracer = world.watch?.begin(this.name, () => world.schedule.now);
    const prng = world.stream(`${this.name} calls ${start}`);
    const caller = { acceptor: this, clock: this.clock(), lives: () => this.lives(start), prng };
    const hasList =
      world.setup.changes?.hasList === true || world.setup.hasDns === true || world.setup.hasGroups === true;
    this.#caller = caller;
    return {
      ...(hasList && { connected: () => listConnected(this.#sessions as Sessions, this.#followers as Followers) }),
      onMembers: () => {
        if (!this.lives(start) || this.own === undefined) return;
        world.chain.believedMembers(this.own.members.chosen);
        this.#sessions?.onMembers();
        this.#followers?.onMembers();
      },
      ...(tracer === undefined ? {} : { trace: this.#trace(tracer) }),
      clock: this.clock(),
      random: { next: () => this.prng.next() },
      wallNow: () => world.schedule.now,
      log: this.#log(),
      ...this.#streams(start, limits),
      scheduler: schedulerOn(this.clock()),
      soon: (callback) => {
        this.later(0, () => {
          world.stir();
          callback();
        });
      },
      peer: (id) => this.#peer(caller, id),
      onChanged: (newest) => {
        if (this.lives(start)) this.#endStreams(newest);
      },
      note: (note) => {
        if (note.kind === 'trimmed') world.floors.set(note.log, Math.max(note.floor, world.floors.get(note.log) ?? 0));
        world.watch?.noted(this.name, note);
        world.note(this.name, note);
      },
      recorded: () => undefined,
      busy: () => undefined,
      onVoting: () => {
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

  #log(): Log {
    const say = (details: object, text = ''): void => {
      this.world.say(this.name, `${text} ${JSON.stringify(details)}`);
    };
    return { ...silentLog, warn: say, error: say };
  }

  /**
   * Creates the production handlers of proposer and learner streams. The oracle checks every outgoing message before
   * they get it.
   */
  #streams(start: number, limits: Limits): Pick<CorePorts, 'proposers' | 'learners'> {
    const expected = (): Expected => this.#expected;
    const ports: FollowerPorts = {
      get expected() {
        return expected();
      },
      later: () => this.own?.later,
      core: () => {
        const core = this.#lastRun?.core;
        if (core === undefined) throw new SynodError('UNAVAILABLE', 'it is no member');
        return core;
      },
      members: () => (this.#lastRun as Configurations).members,
      windowBytes: limits.windowBytes,
      timing: DEFAULT_TIMING,
      clock: this.clock(),
      log: this.#log(),
      defer: (flush) => flush(),
      onOvertaken: (hello) => this.own?.onLearnerAhead(hello),
      dropped: () => undefined,
    };
    const sessions = (this.#sessions = new Sessions(ports));
    const followers = (this.#followers = new Followers(ports));
    const leaves = (effect: Outgoing): boolean => {
      if (this.lives(start)) this.#judging(() => this.#judgeLeaving(effect));
      return this.lives(start);
    };
    return {
      proposers: {
        reply: (to, message) => {
          if (leaves({ kind: 'reply', to: this.#askers.get(to) ?? to, message })) sessions.reply(to, message);
        },
      },
      learners: {
        reply: (to, message, position) => {
          const effect: Outgoing =
            message.kind === 'tip' ? { kind: 'reply-tip', to, message } : { kind: 'reply-learner', to, message };
          if (leaves(effect)) followers.reply(to, message, position);
        },
        publish: (votes, position, awaitedBy) => {
          if (leaves({ kind: 'publish', votes })) followers.publish(votes, position, awaitedBy);
        },
      },
    };
  }

  #trace(tracer: Tracer): AcceptorTrace {
    const trace = new AcceptorTrace(tracer, (token) => this.#followers?.learnerOf(token));
    const onEvent = trace.event.bind(trace);
    trace.event = (event) => {
      if (event.kind === 'proposer') this.#askers.set(event.from, `proposer-${event.owner.proposer}`);
      onEvent(event);
    };
    return trace;
  }

  /**
   * Handles a fatal error. A disk error, or a journal that has used up even its reserve, legitimately ends the process.
   * Any other error is a bug and fails the run.
   */
  #broke(error: unknown): void {
    const isUsedUp = error instanceof SynodError && error.code === 'RESOURCE_EXHAUSTED';
    if (!isUsedUp && !/ENOSPC|EIO|EMFILE/.test(messageOf(error))) return this.world.fail(error);
    if (isUsedUp) this.world.count('reserve used up');
    this.end('kill');
  }

  #judgeOpened({ verdict, journal }: OpenedJournal): void {
    const { world, disk } = this;
    world.count(`${verdict.kind} journal`);
    world.say(this.name, `journal ${verdict.kind}, newest ${journal.newest}`);
    if (disk.damage === 'flipped') world.violation(`R6: ${this.name} opened a journal in which a bit was flipped`);
    if (disk.damage === 'swapped') world.violation(`R5: ${this.name} opened another acceptor's journal`);
  }

  /**
   * Handles a failed start. Lack of space and disk errors lead to a restart, and a deliberately damaged disk is
   * expected to be refused. Anything else fails the run.
   */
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

  #peer(caller: Caller, id: number): Peer {
    const peer = peerOf(caller, this.world.acceptors[id - 1] as SimAcceptor);
    return {
      ...peer,
      introduce: async (named, introduction) => {
        const answer = await peer.introduce(named, introduction);
        if (named.number === 1 && answer.remembered !== undefined) this.#reported.push(answer.remembered);
        return answer;
      },
    };
  }

  /**
   * R5: runs when the acceptor begins to take part, and checks that its disk is not older than other acceptors remember
   * it.
   */
  #speak(): void {
    const { world, disk, number } = this;
    // This also runs when only a closed configuration has become ready to hand over its logs. Ignore that case, and
    // repeated calls.
    if (!this.isSpeaking || this.#spokeIn === number) return;
    this.#spokeIn = number;
    const present = this.#core?.membership.present;
    if (disk.damage === 'emptied') return world.violation(`R5: ${this.name} speaks from an empty disk`);
    for (const reported of number === 1 ? this.#reported : []) {
      const why =
        present === undefined
          ? undefined
          : contradictionBySight({ ...present, position: this.#positionAtStart }, reported);
      if (why !== undefined) return world.violation(`R5: ${this.name} speaks, though another one ${why}`);
    }
    if (disk.damage === 'yesterday') {
      // The disk is an old image, but no reachable member remembers a newer state, so R5 cannot detect it. Remove the
      // acceptor before it sends anything.
      world.count('yesterday’s disk that nobody remembers');
      this.isOut = true;
      return this.crash('kill');
    }
    this.hasSpoken = true;
    const roster = number === 1 && present !== undefined ? disksOf(present.roster) : undefined;
    if (roster !== undefined) world.chain.formed(roster);
    for (const proposer of world.proposers) if (proposer.isUp) this.greet(proposer, number);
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

  // ── streams ──────────────────────────────────────────────────────────────────────────────────────────────────────────

  /**
   * R17: returns whether a message belongs to the acceptor's current configuration. A sender in an earlier
   * configuration is sent the newest one.
   */
  admits(from: SimProposer | SimLearner, number: number): boolean {
    if (number < this.number) this.tellNewest(from);
    return number === this.number;
  }

  /** Delivers the hello of a learner that is in a later configuration than this acceptor. */
  hearAhead(learner: SimLearner, number: number): void {
    const configuration = this.world.chain.link(number).id;
    this.own?.onLearnerAhead({ ...this.#header('learner', learner.id), configuration, configurationNumber: number });
  }

  tellNewest(to: SimProposer | SimLearner): void {
    const newest = this.own?.later;
    if (newest !== undefined)
      this.send(to, () => {
        to.reconfigure(newest);
      });
  }

  #endStreams(newest: Configuration): void {
    this.#sessions?.endAll(newest);
    this.#followers?.endAll(newest);
    this.#streamsOf = newest.number;
  }

  get #expected(): Expected {
    return { cluster: CLUSTER, configuration: this.own?.later?.id ?? FIRST };
  }

  #header(role: 'proposer' | 'learner', id: number, incarnation?: string): Header {
    return { ...this.#expected, configurationNumber: this.number, role, id, incarnation };
  }

  /**
   * Writes a member's frame to the acceptor. The acceptor may refuse the member, but a malformed frame or an unexpected
   * exception fails the run.
   */
  #write(link: Link, frame: Buffer): void {
    link.write(frame);
    const { error } = link;
    if (error !== undefined && (!(error instanceof SynodError) || error.code === 'INVALID_ARGUMENT'))
      this.world.fail(error);
  }

  #openSession({ proposer: id, incarnation }: Owner): Link {
    const [number, sessions] = [this.number, this.#sessions as Sessions];
    const from = this.#positionIn(number);
    const to = this.world.proposers.find((each) => each.id === id);
    const onReceived = (bytes: Buffer): void => {
      // The 'bad-entry' fault uses a proposer id that has no simulated node, so replies to it are dropped.
      if (to === undefined) return;
      const { messages, configuration, members } = decodeSessionResponse(bytes);
      if (members !== undefined) this.send(to, () => to.hearMembers(members));
      for (const message of messages) this.send(to, () => to.hear(number, { kind: 'acceptor', from, message }));
      if (configuration !== undefined) this.send(to, () => to.reconfigure(configuration));
    };
    const link = new MemoryStream<Buffer, Buffer>({ onReceived }).open((stream) => sessions.open(stream));
    this.#write(link, encodeSessionHello(this.#header('proposer', id, incarnation), to?.zone));
    return link;
  }

  /** Tells a proposer that this acceptor is up in configuration `number`, as when their session opens. */
  greet(proposer: SimProposer, number: number): void {
    if (!this.admits(proposer, number) || !this.isSpeaking) return;
    const acceptor = this.#positionIn(number);
    this.send(proposer, () => {
      proposer.hear(number, { kind: 'acceptor-up', acceptor });
    });
  }

  #positionIn(number: number): number {
    return this.world.chain.link(number).members.findIndex(({ acceptor }) => acceptor === this.id);
  }

  /** Opens a learner's stream with its hello. `answer` receives the acceptor's start number and its welcome frame. */
  follow(
    learner: SimLearner,
    { values, remembered, roster, group }: Pick<FollowHello, 'values' | 'remembered' | 'roster' | 'group'>,
    answer: (start: number, frame: FollowFrame) => void,
  ): void {
    const [followers, number, start] = [this.#followers, this.number, this.startNumber];
    if (followers === undefined || this.#core === undefined) return;
    this.world.stir();
    const from = this.#positionIn(number);
    const onReceived = (bytes: Buffer): void => {
      const frame = decodeFollowResponse(bytes);
      own.isWelcome ||= frame.welcome !== undefined;
      this.send(learner, () => {
        if (frame.welcome !== undefined) answer(start, frame);
        else if (frame.configuration !== undefined) learner.reconfigure(frame.configuration);
        else learner.hear(number, from, start, frame);
      });
    };
    const link = new MemoryStream<Buffer, Buffer>({ onReceived }).open((stream) => followers.open(stream));
    const own = { link, disk: learner.disk, isWelcome: false };
    this.#learnerLinks.get(learner.name)?.link.cancel();
    this.#learnerLinks.set(learner.name, own);
    const header = this.#header('learner', learner.id);
    this.#write(
      link,
      encodeFollowHello({
        header,
        learnerDisk: own.disk,
        acceptor: this.id,
        values,
        remembered,
        roster,
        zone: learner.zone,
        group,
      }),
    );
  }

  /** Delivers a learner's message. The message is dropped unless it belongs to that learner's current stream. */
  hear(learner: string, number: number, disk: string, message: FromLearner): void {
    const own = this.#learnerLinks.get(learner);
    if (own?.isWelcome !== true || own.disk !== disk || number !== this.number) return;
    this.world.stir();
    this.#write(own.link, encodeFromLearner([message]));
  }

  // ── what leaves ──────────────────────────────────────────────────────────────────────────────────────────────────────

  #judgeLeaving(effect: Outgoing): void {
    const { world } = this;
    world.watch?.left(this.name, effect);
    const number = this.#streamsOf;
    const seat = world.chain.says(number, { acceptor: this.id, disk: this.disk.id ?? '' });
    if (isOfLog(effect)) world.chain.inUse(number);
    world.oracle.left(seat, effect, this.disk.viewOf(number));
  }
}

/** Whether the message is a promise, a vote, or the answer to a read. */
function isOfLog(effect: Outgoing): boolean {
  if (effect.kind === 'reply') return effect.message.kind === 'promised';
  if (effect.kind === 'reply-tip') return effect.message.id !== PROBE.id && effect.message.tip !== ENDED_TIP;
  return effect.kind === 'publish';
}

/**
 * Returns why an acceptor's disk contradicts what another acceptor remembers of it, if it does. This reimplements the
 * production rule on purpose, so that a bug there is detected.
 */
function contradictionBySight(own: Remembered, reported: Remembered): string | undefined {
  if (own.start === reported.start && own.draw === reported.draw) return undefined;
  if (reported.start >= own.start) return `remembers start ${reported.start} of it, and this is ${own.start}`;
  if (reported.position > own.position)
    return `was sent position ${reported.position}, and its disk ended at ${own.position}`;
  return undefined;
}
