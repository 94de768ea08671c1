/**
 * A proposer without sockets: the Paxos core, the callers that wait for its answers, the sessions that it opens for
 * callers without one, and the history of ended proposals. `grpc/start.ts` connects it to the network.
 *
 * All events of one turn of the event loop are handled together, and the resulting messages are sent together.
 */
import { assertNever } from '#shared/base/assert.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { encodeEntry } from '#shared/machine/entry.ts';
import type { Owner } from '#shared/paxos/ballot.ts';
import type { ToAcceptor } from '#shared/paxos/messages.ts';
import type { Note } from '#shared/paxos/notes.ts';
import type { PeerMessage } from '#shared/paxos/peers.ts';
import { Proposer } from '#shared/paxos/proposer/proposer.ts';
import type { ProposerEvent } from '#shared/paxos/proposer/proposer.ts';
import { PROPOSER_DEFAULTS } from '#shared/paxos/proposer/context.ts';
import type { ProposerEffect, ProposerOptions } from '#shared/paxos/proposer/context.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Log } from '#shared/base/log.ts';
import type { Timing } from '#shared/base/timing.ts';
import { Ticker } from '#shared/base/ticker.ts';
import { Inbox } from '#shared/base/inbox.ts';
import type { ProposerTrace } from './trace.ts';
import { traced } from '#shared/trace/role-trace.ts';
import { Delays } from './delays.ts';
import type { Slack } from './delays.ts';
import { explain, logNote } from './explain.ts';
import { History } from './history.ts';
import type { HistoryOptions } from './history.ts';
import { Intake } from './intake.ts';
import { OwnSessions } from './own-sessions.ts';
import { RequestAges } from './request-ages.ts';

export interface ProposerNodeOptions {
  readonly self: Owner;
  readonly quorum: QuorumSystem;
  /** The ids of the proposers known at the start; this one may be among them. */
  readonly proposers: readonly number[];
  readonly machine: Partial<ProposerOptions>;
  /** The timeout for opening a session, in milliseconds. */
  readonly openMs: number;
  readonly history: HistoryOptions;
  readonly timing: Timing;
  /** The setting `proposals.in-flight.max`. */
  readonly proposalsMax: number;
  /** The minimum lifetime of a request id, in milliseconds. Default: `LIMITS.requestIdMs`. */
  readonly requestIdMs?: number;
}

export interface ProposerNodePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /**
   * Runs the callback once, after all available data has been read from the sockets, so that calls that arrive together
   * form one batch.
   */
  readonly soon: (callback: () => void) => void;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** Sends to the acceptor at this position, or to all acceptors if it is undefined. */
  readonly toAcceptor: (acceptor: number | undefined, message: ToAcceptor) => void;
  readonly toPeer: (proposer: number, message: PeerMessage) => void;
  /** Gets the session table of a log from a learner that has applied all slots below `slot`, and posts it. */
  readonly loadSessions: (log: string, slot: number) => void;
  /** Gets the entry of a slot from a learner, and posts it. */
  readonly readSlot: (log: string, slot: number) => void;
  /** Returns the reason if the log is stopped at all learners, and otherwise undefined. */
  readonly stoppedBecause: (log: string) => string | undefined;
  /** Called after the events of a turn have been handled, so that the queued messages can be sent. */
  readonly onTurnEnd: () => void;
  readonly note: (note: Note) => void;
  /** Default: not traced. */
  readonly trace?: ProposerTrace;
  /** Called when an invariant is broken. The process must end. */
  readonly onFatal: (error: unknown) => void;
}

/** Milliseconds between ticks while a timeout is pending. Otherwise there is one tick per heartbeat. */
const TICK_MS = 25;
/**
 * Milliseconds for which answers that are not urgent are batched. This is well below the time after which a learner
 * considers a proposer dead.
 */
const GATHER_MS = 50;

export class ProposerNode {
  readonly machine: Proposer;
  readonly intake: Intake;
  readonly ownSessions: OwnSessions;
  readonly requestAges: RequestAges;
  readonly history: History;
  readonly #ports: ProposerNodePorts;
  readonly #inbox: Inbox<ProposerEvent, ProposerEffect>;
  readonly #timing: Timing;
  readonly #delays: Delays;
  readonly #ticker: Ticker;
  /**
   * One callback for each pending change of configuration. Each runs when the core has switched to that configuration.
   */
  readonly #onConfigured: (() => void)[] = [];
  /** The extensions that the core currently adds to its timeouts. */
  #slack: Slack = { roundMs: 0, silenceMs: 0 };
  #gapFillAt = -Infinity;
  readonly #afterTurn: (() => void)[] = [];
  #onDrained = (): void => undefined;

  constructor(options: ProposerNodeOptions, ports: ProposerNodePorts) {
    const { self, quorum, proposers, openMs, timing, proposalsMax } = options;
    const { clock, newId, stoppedBecause } = ports;
    const { heartbeatMs, roundMs } = timing;
    const machine = { ...PROPOSER_DEFAULTS, heartbeatMs, timeoutMs: roundMs, explain, ...options.machine };
    this.#ports = ports;
    this.#timing = timing;
    this.machine = new Proposer(self, quorum, [...proposers], encodeEntry({ kind: 'no-op' }), machine);
    this.#inbox = this.#makeInbox();
    this.#delays = new Delays(timing, machine.silenceMsMin);
    this.#ticker = new Ticker(clock, Math.min(TICK_MS, heartbeatMs), heartbeatMs, () => this.#tick());
    this.history = new History(options.history);
    this.intake = new Intake({ clock, post: this.post.bind(this), stoppedBecause, proposalsMax });
    const requestAges = (this.requestAges = new RequestAges(clock, options.requestIdMs ?? LIMITS.requestIdMs));
    this.ownSessions = new OwnSessions({ intake: this.intake, requestAges, clock, soon: ports.soon, newId, openMs });
  }

  start(): void {
    this.#ticker.start();
  }

  post(event: ProposerEvent): void {
    const { clock } = this.#ports;
    if (event.kind === 'acceptor')
      this.#delays.fromAcceptor(event.from, event.message, this.machine.quorum, clock.now());
    else if (event.kind === 'peer') this.#delays.fromPeer(event.from, event.message, clock.now());
    else if (event.kind === 'finish' && !this.#takesGapFill()) return;
    this.#inbox.post(event);
  }

  /** Calls back once at the end of the current turn, so that the turn's answers can be sent together. */
  afterTurn(callback: () => void): void {
    this.#afterTurn.push(callback);
  }

  /** Calls back after `GATHER_MS`, so that answers that are not urgent can be batched. */
  later(callback: () => void): void {
    this.#ports.clock.after(GATHER_MS, callback);
  }

  /**
   * Switches to a newer configuration (R17). After this call, post no more messages from the previous acceptors. Once
   * `connect` is called, `toAcceptor` must send to the new acceptors, and their messages may be posted. Never call this
   * twice for one configuration: ballots could then be used again (R2).
   */
  reconfigure(quorum: QuorumSystem, connect: () => void): void {
    this.#onConfigured.push(() => {
      this.#delays.forgetAcceptors();
      connect();
    });
    this.#inbox.post({ kind: 'configured', quorum });
  }

  /** Resolves once every accepted proposal is answered and every led log is handed over. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#onDrained = resolve;
      this.post({ kind: 'drain' });
      this.intake.flush();
    });
  }

  stop(): void {
    this.#ticker.stop();
    this.#inbox.stop();
  }

  /** The other proposers that are alive. */
  livePeers(): number[] {
    return this.machine.peers().flatMap(({ alive, id }) => (alive ? [id] : []));
  }

  get #roundMs(): number {
    return this.#timing.roundMs + this.#slack.roundMs;
  }

  /**
   * Runs one tick. It always returns false to the `Ticker`, because only the end of the turn shows whether the core
   * needs the next tick soon.
   */
  #tick(): boolean {
    this.#followDelays();
    this.intake.tick(2 * this.#roundMs);
    this.post({ kind: 'tick' });
    this.ownSessions.tick();
    return false;
  }

  #followDelays(): void {
    const slack = this.#delays.tick(this.#ports.clock.now());
    if (slack.roundMs === this.#slack.roundMs && slack.silenceMs === this.#slack.silenceMs) return;
    this.#slack = slack;
    this.post({ kind: 'slack', ...slack });
  }

  /**
   * Whether to accept a learner's request to finish slots. While the window is full, the missing votes are usually just
   * late, and finishing would fetch the values from all acceptors and send them out again. So only one request is
   * accepted per round timeout; the learner repeats the others.
   */
  #takesGapFill(): boolean {
    const now = this.#ports.clock.now();
    if (this.intake.waiting > 0 && now - this.#gapFillAt < this.#roundMs) return false;
    this.#gapFillAt = now;
    return true;
  }

  #makeInbox(): Inbox<ProposerEvent, ProposerEffect> {
    const { clock, random, soon, trace, onTurnEnd, onFatal } = this.#ports;
    const machine = trace === undefined ? this.machine : traced(this.machine, trace);
    return new Inbox<ProposerEvent, ProposerEffect>(
      machine,
      { now: () => clock.now(), random: () => random.next(), soon, onFatal },
      (effect) => {
        this.#perform(effect);
      },
      () => {
        this.#inbox.handleNow({ kind: 'turn' });
        onTurnEnd();
        if (this.machine.needsTick) this.#ticker.wake();
        if (this.#afterTurn.length > 0) for (const callback of this.#afterTurn.splice(0)) callback();
      },
    );
  }

  #perform(effect: ProposerEffect): void {
    switch (effect.kind) {
      case 'to-acceptor':
        if (effect.to === undefined) this.#delays.toAcceptors(effect.message, this.#ports.clock.now());
        this.#ports.toAcceptor(effect.to, effect.message);
        return;
      case 'to-peer':
        this.#delays.toPeer(effect.to, effect.message, this.#ports.clock.now());
        this.#ports.toPeer(effect.to, effect.message);
        return;
      case 'answer':
        this.intake.settle(effect.token, effect.answer);
        return;
      case 'ended':
        this.history.add(effect.proposal, effect.answer);
        this.#ports.trace?.remember(effect.proposal, effect.answer);
        return;
      case 'progress':
        this.intake.onProgress(effect.token, effect.progress);
        return;
      case 'load-sessions':
        this.#ports.loadSessions(effect.log, effect.slot);
        return;
      case 'read-slot':
        this.#ports.readSlot(effect.log, effect.slot);
        return;
      case 'configured':
        this.#onConfigured.shift()?.();
        return;
      case 'drained':
        this.#onDrained();
        return;
      case 'note':
        this.#ports.note(effect.note);
        this.#ports.trace?.tracer.recent.note(effect.note);
        logNote(this.#ports.log, effect.note);
        return;
      default:
        assertNever(effect);
    }
  }
}
