/** The shipped proposer, without sockets, on the simulated network. It keeps nothing: every start is a new incarnation. */
import { memoryOf } from '#shared/base/budget.ts';
import { SynodError } from '#shared/base/errors.ts';
import { Scheduler } from '#shared/base/scheduler.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { ProposerNode } from '../../services/proposer/node.ts';
import type { ProposerNodePorts } from '../../services/proposer/node.ts';
import { ProposeStream } from '../../services/proposer/propose-stream.ts';
import { Propose } from '../../services/proposer/propose.ts';
import type { ProposePorts } from '../../services/proposer/propose.ts';
import { SessionTables } from '../../services/proposer/session-tables.ts';
import type { Table, TableRequest } from '../../services/proposer/session-tables.ts';
import { ProposerTrace } from '../../services/proposer/trace.ts';
import type { Owner } from '#shared/paxos/ballot.ts';
import { quorumOf, type Configuration } from '#shared/membership/configuration.ts';
import type { ToAcceptor } from '#shared/paxos/messages.ts';
import type { PeerMessage } from '#shared/paxos/peers.ts';
import type { Proposer, ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import type { ClusterMembers } from '#shared/membership/member-list.ts';
import type { Listener, Stream } from '#shared/wire/calls.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { ProposeStreamRequest, ProposeStreamResponse } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { silentLog } from '../support/silent-log.ts';
import type { SimAcceptor } from './acceptor.ts';
import { hex, SimNode, type World } from './node.ts';
import { REQUEST_ID_MS, REQUEST_LOGS } from './requests/plan.ts';

/** Milliseconds between a proposer's requests to a learner for the newest configuration. */
const HEARSAY_MS = 1_000;

/** Milliseconds that a proposer waits for a session table before it also asks another learner. */
const HEDGE_MS = 200;
/** The cluster and configuration ids that the proposer expects in request headers. */
const EXPECTED = { cluster: 'sim', configuration: '0'.repeat(16) };
/**
 * Request header that identifies the caller as a learner, because only learners may propose to the logs of state
 * machines.
 */
export const LEARNER_HEADER = writeHeader({ ...EXPECTED, role: 'learner', id: 1, incarnation: '0'.repeat(16) });

/**
 * Makes the machine check its invariants after every step. Also calls `stir` after an answer, because handlers await
 * answers as promises.
 */
function checkSteps(machine: Proposer, world: World): void {
  const step = machine.step.bind(machine);
  machine.step = (event, moment) => {
    const effects = step(event, moment);
    machine.checkInvariants();
    if (effects.some(({ kind }) => kind === 'answer')) world.stir();
    return effects;
  };
}

/**
 * Registers the entries of calls with request ids as proposed. The proposer builds those entries itself, so the client
 * cannot show them to the oracle.
 */
function showRequests({ intake }: ProposerNode, world: World): void {
  const submit = intake.submit.bind(intake);
  intake.submit = (demand, onAnswer) => {
    if (REQUEST_LOGS.includes(demand.log)) for (const entry of demand.entries.values()) world.oracle.proposes(entry);
    submit(demand, onAnswer);
  };
}

export class SimProposer extends SimNode {
  readonly role = 'proposer' as const;
  readonly id: number;
  #node: ProposerNode | undefined;
  #memberList = 0;
  #owner: Owner = { proposer: 0, incarnation: '' };
  /** The newest configuration that the proposer knows; undefined while that is the first. */
  #later: Configuration | undefined;
  /**
   * The acceptors that the proposer is connected to, and their configuration number. Undefined while it switches
   * configurations.
   */
  #links: { readonly number: number; readonly acceptors: readonly SimAcceptor[] } | undefined;

  constructor(world: World, id: number) {
    super(world, `proposer-${id}`);
    this.id = id;
  }

  start(): void {
    this.begin();
    const { world } = this;
    this.#owner = { proposer: this.id, incarnation: hex(this.prng, 16) };
    this.#later = undefined;
    this.#memberList = 0;
    this.#links = { number: 1, acceptors: world.membersOf(undefined) };
    const now = (): number => this.now();
    const node = new ProposerNode(
      {
        self: this.#owner,
        quorum: world.quorum,
        proposers: world.proposers.map((p) => p.id),
        machine: { batchValuesMax: 8, batchBytesMax: 4_096, probeMs: world.setup.probeMs },
        openMs: 1_000,
        requestIdMs: REQUEST_ID_MS,
        timing: DEFAULT_TIMING,
        proposalsMax: LIMITS.inFlightMax,
        history: { proposalsMax: 20, wallNow: now, steadyNow: now },
      },
      this.#nodePorts(),
    );
    checkSteps(node.machine, world);
    showRequests(node, world);
    this.#node = node;
    node.start();
    // Set this timer even without a trace checker, so that tracing does not change the course of a run.
    this.every(25, () => {
      world.watch?.drain(this.name);
    });
    if (world.setup.changes !== undefined) this.every(HEARSAY_MS, this.#askAround.bind(this));
    for (const peer of world.proposers)
      if (peer !== this && peer.isUp)
        this.send(peer, () => {
          peer.post({ kind: 'peer-down', peer: this.id, refused: false });
        });
  }

  /**
   * Handles a member list from an acceptor. A real proposer in the preferred zone asks to lead only while it reaches a
   * quorum; this one does not check, which is a harder test for the others.
   */
  hearMembers({ number, leaderZone }: ClusterMembers): void {
    if (number <= this.#memberList) return;
    this.#memberList = number;
    this.post({ kind: 'preferred', isPreferred: leaderZone !== '' && leaderZone === this.zone });
  }

  #nodePorts(): ProposerNodePorts {
    const { world } = this;
    const start = this.startNumber;
    const tracer = world.watch?.begin(this.name, () => world.schedule.now);
    const acceptors = world.membersOf(undefined).map((a) => a.id);
    const { soon, onFatal } = this.ports();
    const tables = this.#sessionTables();
    return {
      clock: this.clock(),
      random: { next: () => this.prng.next() },
      log: silentLog,
      soon,
      newId: () => hex(this.prng, 32),
      toAcceptor: (to, message) => {
        this.#toAcceptor(to, message);
      },
      toPeer: (to, message) => {
        this.#toPeer(to, message);
      },
      loadSessions: (log, slot) => {
        tables.load(log, slot);
      },
      readSlot: (log, slot) => {
        this.#readSlot(log, slot);
      },
      stoppedBecause: () => undefined,
      onTurnEnd: () => undefined,
      note: (note) => {
        if (!this.lives(start)) return;
        world.watch?.noted(this.name, note);
        world.note(this.name, note);
      },
      ...(tracer === undefined ? {} : { trace: new ProposerTrace(tracer, acceptors) }),
      onFatal,
    };
  }

  crash(): void {
    this.isUp = false;
    this.world.watch?.crash(this.name);
    this.#node?.stop();
    this.#node = undefined;
    const { world } = this;
    const owner = this.#owner;
    // Peers and acceptors notice the broken streams shortly afterwards, unless their link is cut.
    for (const peer of world.proposers)
      if (peer !== this && !world.network.isCut(this.name, peer.name))
        world.schedule.after(5, () => {
          peer.receive(() => {
            peer.post({ kind: 'peer-down', peer: this.id, refused: true });
          });
        });
    for (const acceptor of world.acceptors)
      if (!world.network.isCut(this.name, acceptor.name))
        world.schedule.after(5, () => {
          acceptor.receive(() => {
            acceptor.post({ kind: 'proposer-gone', owner });
          });
        });
  }

  post(event: ProposerEvent): void {
    this.#node?.post(event);
  }

  /** Delivers an event from an acceptor of configuration `number`, unless the proposer is in another configuration. */
  hear(number: number, event: ProposerEvent): void {
    if (number === this.#links?.number) this.post(event);
    else this.world.count('a message of another configuration');
  }

  /** Switches to the newest configuration, as reported by an acceptor. */
  reconfigure(newest: Configuration): void {
    if (newest.number <= (this.#later?.number ?? 1)) return;
    const { number } = newest;
    const acceptors = this.world.membersOf(newest);
    this.#later = newest;
    this.#links = undefined;
    this.world.say(this.name, `configuration ${number}`);
    this.#node?.reconfigure(quorumOf(newest), () => {
      if (this.#later !== newest) return;
      this.#links = { number, acceptors };
      for (const acceptor of acceptors)
        this.send(acceptor, () => {
          acceptor.greet(this, number);
        });
    });
  }

  /**
   * Asks a learner for a newer configuration, because all acceptors that this proposer knows may have been replaced.
   */
  #askAround(): void {
    const learner = this.prng.pick(this.world.learners);
    this.send(learner, () => {
      const told = learner.configuration;
      if (told === undefined) return;
      learner.send(this, () => {
        if (told.number <= (this.#later?.number ?? 1)) return;
        for (const acceptor of this.world.membersOf(told))
          this.send(acceptor, () => {
            acceptor.tellNewest(this);
          });
      });
    });
  }

  leads(log: string): boolean {
    return this.#node?.machine.leaderOf(log) === this.id;
  }

  /** The proposer's unary RPC handlers. Use only while the proposer is up. */
  get calls(): Propose {
    return new Propose(this.#node!, this.#proposePorts());
  }

  /** Returns the handler for a proposal stream. Use only while the proposer is up. */
  serve(stream: Stream<ProposeStreamResponse>): Listener<ProposeStreamRequest> {
    return new ProposeStream(this.#node!, this.#proposePorts(), stream);
  }

  /** Returns a function that tells whether the current start of the process is still running. */
  watchLife(): () => boolean {
    const start = this.startNumber;
    return () => this.lives(start);
  }

  #proposePorts(): ProposePorts {
    return {
      expected: EXPECTED,
      self: this.id,
      log: silentLog,
      clock: this.clock(),
      newId: () => hex(this.prng, 32),
      addressOf: (id) => `proposer-${id}`,
      leaderOf: (log) => this.#node?.machine.leaderOf(log),
      acceptorAt: (position) => position + 1,
      knowsLog: () => Promise.resolve(true),
      timeoutMs: 2_000,
    };
  }

  /** Moves the leadership of a log to proposer `to`, as an operator would. */
  move(log: string, to: number): void {
    void this.#node?.intake.move(log, to).then((answer) => {
      this.world.count(answer.kind === 'chosen' ? 'leader moved' : 'leader move refused');
    });
  }

  /** Simulates SIGTERM: the proposer hands over the logs that it leads, and then `done` is called. */
  drain(done: () => void): void {
    this.#node
      ?.drain()
      .then(() => {
        this.world.count('drained');
        done();
      })
      .catch(this.world.fail.bind(this.world));
  }

  #toAcceptor(to: number | undefined, message: ToAcceptor): void {
    const { world } = this;
    const owner = this.#owner;
    // Between two configurations the Prepare reaches no acceptor, but the oracle must still know that its round was
    // used.
    if (this.#links === undefined && message.kind === 'prepare') world.oracle.asked(message.log, message.ballot.round);
    if (this.#links === undefined) return;
    const { number, acceptors } = this.#links;
    world.watch?.toAcceptor(this.name, to, message);
    if (message.kind === 'accept') world.oracle.accepts(message, owner, number);
    if (message.kind === 'prepare') world.oracle.prepares(message, number);
    const isBelow = message.kind === 'accept' && message.first < message.watermark;
    if (
      world.setup.losesFinishing === true &&
      isBelow &&
      world.schedule.now < world.setup.faultsMs &&
      this.prng.chance(0.8)
    )
      return;
    for (const [position, acceptor] of acceptors.entries()) {
      if (to !== undefined && position !== to) continue;
      this.send(acceptor, () => {
        if (acceptor.admits(this, number)) acceptor.post({ kind: 'proposer', from: this.name, owner, message });
      });
    }
  }

  #toPeer(to: number, message: PeerMessage): void {
    const peer = this.world.proposers.find((p) => p.id === to);
    if (peer === undefined) return;
    const deliver = (): void => {
      peer.post({ kind: 'peer', from: this.id, message });
    };
    // Never duplicate a forwarded proposal: it would count as a second attempt, which real streams between proposers
    // cannot cause.
    this.send(peer, deliver, message.kind === 'forward');
  }

  #sessionTables(): SessionTables {
    const clock = this.clock();
    const lives = this.watchLife();
    const { state } = memoryOf(256 * 1024 * 1024, silentLog, clock);
    return new SessionTables({
      clock,
      log: silentLog,
      timing: DEFAULT_TIMING,
      scheduler: new Scheduler({ now: () => clock.now(), nextTick: (callback) => clock.after(0, callback) }),
      largeTables: state.share('large session tables', state.max / 2),
      loads: state,
      limits: this.world.limits,
      post: (event) => {
        if (lives()) this.post(event);
      },
      fetch: (request) => this.#fetchTable(request),
    });
  }

  #fetchTable({ log, slot, timeoutMs, abort }: TableRequest): Promise<Table | 'ended'> {
    const clock = this.clock();
    const end = clock.now() + timeoutMs;
    return new Promise((resolve, reject) => {
      const ask = (): void => {
        if (abort.signal.aborted) return reject(new SynodError('CANCELLED', 'no longer wanted'));
        if (clock.now() >= end) return reject(new SynodError('DEADLINE_EXCEEDED', 'no learner answered'));
        const learner = this.prng.pick(this.world.learners);
        this.send(learner, () => {
          learner.sessions(log, slot, (table) => {
            learner.send(this, () => {
              this.world.stir();
              stopAsking();
              resolve(table);
            });
          });
        });
        stopAsking = clock.after(HEDGE_MS, ask);
      };
      let stopAsking = (): void => undefined;
      ask();
    });
  }

  #readSlot(log: string, slot: number): void {
    const learner = this.prng.pick(this.world.learners);
    this.send(learner, () => {
      const entry = learner.entry(log, slot);
      learner.send(this, () => {
        this.post({ kind: 'slot', log, slot, entry });
      });
    });
  }
}
