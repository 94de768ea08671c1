/**
 * A proposer without sockets: the machine, the callers that wait for its answers, the sessions in which it proposes for callers
 * without one, and the history of ended proposals. The service connects it by gRPC.
 *
 * All events of one turn of the event loop are handled together, and what they cause leaves together.
 */
import { assertNever } from '../../shared/base/assert.ts';
import { LIMITS } from '../../shared/base/limits.ts';
import { encodeEntry } from '../../shared/machine/entry.ts';
import { formatBallot } from '../../shared/paxos/ballot.ts';
import type { Owner } from '../../shared/paxos/ballot.ts';
import type { ToAcceptor } from '../../shared/paxos/messages.ts';
import type { Note } from '../../shared/paxos/notes.ts';
import type { PeerMessage } from '../../shared/paxos/peers.ts';
import { Proposer } from '../../shared/paxos/proposer/proposer.ts';
import type { ProposerEvent } from '../../shared/paxos/proposer/proposer.ts';
import { PROPOSER_DEFAULTS } from '../../shared/paxos/proposer/types.ts';
import type { ProposerEffect, ProposerOptions } from '../../shared/paxos/proposer/types.ts';
import type { QuorumSystem } from '../../shared/paxos/quorum/quorum.ts';
import type { Clock, Random } from '../../shared/base/clock.ts';
import type { Log } from '../../shared/base/log.ts';
import { everyMs } from '../../shared/base/every.ts';
import { Inbox } from '../../shared/base/inbox.ts';
import type { ProposerTrace } from './trace.ts';
import { traced } from '../../shared/trace/role-trace.ts';
import { TurnTime } from '../../shared/base/turn-time.ts';
import { BusyLogs } from './busy-logs.ts';
import { History } from './history.ts';
import type { HistoryOptions } from './history.ts';
import { Intake } from './intake.ts';
import { Lateness } from './lateness.ts';
import { Load } from './load.ts';
import { OwnSessions } from './own-sessions.ts';
import { Pacing } from './pacing.ts';

export interface ProposerNodeOptions {
  readonly self: Owner;
  readonly quorum: QuorumSystem;
  /** The ids of the proposers known at the start; this one may be among them. */
  readonly proposers: readonly number[];
  readonly machine: Partial<ProposerOptions>;
  /** How long it may take to open a session. Milliseconds. */
  readonly openMs: number;
  readonly history: HistoryOptions;
  /** Bytes that the stream to an acceptor holds. Default: the streams cost nothing, so large values neither wait nor add time. */
  readonly queueBytes?: number;
  /** How many logs one caller may keep busy (`proposals.logs.max`). Default: any number. */
  readonly busyLogsMax?: number;
}

export interface ProposerNodePorts {
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Runs the callback once, after all that is at hand was read from the sockets: calls that arrive together make one batch. */
  readonly soon: (callback: () => void) => void;
  /** Generates a random client id: 32 hex digits. */
  readonly newId: () => string;
  /** Sends to the acceptor at this position; undefined: to all. */
  readonly toAcceptor: (acceptor: number | undefined, message: ToAcceptor) => void;
  readonly toPeer: (proposer: number, message: PeerMessage) => void;
  /** Gets the session table of a log from a learner that has applied all slots below `slot`, and posts it. */
  readonly loadSessions: (log: string, slot: number) => void;
  /** Gets the entry of a slot from a learner, and posts it. */
  readonly readSlot: (log: string, slot: number, timeoutMs: number, caller: string | undefined) => void;
  /** Why no learner continues a log; undefined if one does. */
  readonly stoppedBecause: (log: string) => string | undefined;
  /** The events of a turn are handled: messages that wait for each other may leave. */
  readonly onTurnEnd: () => void;
  readonly note: (note: Note) => void;
  /** Default: not traced. */
  readonly trace?: ProposerTrace;
  /** An invariant broke: the process must end. */
  readonly onFatal: (error: unknown) => void;
}

const TICK_MS = 25;

export class ProposerNode {
  readonly machine: Proposer;
  readonly intake: Intake;
  readonly ownSessions: OwnSessions;
  readonly history: History;
  readonly busyLogs: BusyLogs;
  readonly #ports: ProposerNodePorts;
  readonly #inbox: Inbox<ProposerEvent, ProposerEffect>;
  readonly #pacing: Pacing | undefined;
  readonly #load: Load | undefined;
  #lateness: Lateness | undefined;
  /** What is to be done when the machine has taken each new configuration. */
  readonly #onConfigured: (() => void)[] = [];
  /** What the machine adds to its time limits. */
  #added = { extraMs: 0, lateMs: 0 };
  #stopTicks = (): void => undefined;
  #onDrained = (): void => undefined;

  constructor(options: ProposerNodeOptions, ports: ProposerNodePorts) {
    const { self, quorum, proposers, machine, openMs, queueBytes, busyLogsMax = Infinity } = options;
    const { clock, newId, stoppedBecause } = ports;
    this.#ports = ports;
    this.machine = new Proposer(self, quorum, [...proposers], encodeEntry({ kind: 'no-op' }), machine);
    this.#inbox = this.#makeInbox();
    this.history = new History(options.history);
    this.#pacing = queueBytes === undefined ? undefined : new Pacing(clock, queueBytes);
    this.#load = queueBytes === undefined ? undefined : new Load();
    const { timeoutMs = PROPOSER_DEFAULTS.timeoutMs } = machine;
    this.#lateness = queueBytes === undefined ? undefined : new Lateness(quorum, timeoutMs);
    const busyLogs = new BusyLogs(clock, busyLogsMax);
    this.busyLogs = busyLogs;
    this.intake = new Intake({ post: this.post.bind(this), stoppedBecause, pacing: this.#pacing, busyLogs });
    const waitingMax = machine.inFlightMax ?? LIMITS.inFlightMax;
    this.ownSessions = new OwnSessions({ intake: this.intake, clock, newId, openMs, waitingMax, busyLogs });
  }

  start(): void {
    this.#stopTicks = everyMs(this.#ports.clock, TICK_MS, () => {
      this.#adjustLimits();
      this.intake.tick();
      this.post({ kind: 'tick' });
      this.ownSessions.tick();
      this.busyLogs.tick();
      this.#pacing?.tick(this.#added.lateMs > 0);
    });
  }

  post(event: ProposerEvent): void {
    if (event.kind === 'finish' && this.#load?.takesFinish(this.#ports.clock.now()) === false) return;
    if (event.kind === 'acceptor' || event.kind === 'peer') this.#load?.count(event.message);
    if (event.kind === 'acceptor') this.#lateness?.heard(event.from, event.message.log);
    this.#inbox.post(event);
  }

  /**
   * Goes on in a newer configuration (R17). From this call on, post nothing from the acceptors of the one before. When `connect` is called,
   * `toAcceptor` must send to the new ones, and their messages may be posted. Never call it twice for one configuration: ballots may be
   * used again afterwards (R2).
   */
  reconfigure(quorum: QuorumSystem, connect: () => void): void {
    this.#onConfigured.push(() => {
      this.#lateness = this.#lateness?.with(quorum);
      connect();
    });
    this.#inbox.post({ kind: 'configured', quorum });
  }

  /** Resolves once every accepted proposal is answered and every led log is handed over. */
  drain(): Promise<void> {
    return new Promise((resolve) => {
      this.#onDrained = resolve;
      this.post({ kind: 'drain' });
      this.busyLogs.lift();
      this.#pacing?.flush();
    });
  }

  stop(): void {
    this.#stopTicks();
    this.#inbox.stop();
  }

  /** The other proposers that are alive. */
  livePeers(): number[] {
    return this.machine.peers().flatMap(({ alive, id }) => (alive ? [id] : []));
  }

  #adjustLimits(): void {
    const now = this.#ports.clock.now();
    const extraMs = this.#load?.tick(now) ?? this.#added.extraMs;
    const lateMs = this.#lateness?.tick(now) ?? 0;
    if (extraMs === this.#added.extraMs && lateMs === this.#added.lateMs) return;
    this.#added = { extraMs, lateMs };
    this.post({ kind: 'load', extraMs, lateMs });
  }

  #makeInbox(): Inbox<ProposerEvent, ProposerEffect> {
    const { clock, random, soon, trace, onTurnEnd, onFatal } = this.#ports;
    const machine = trace === undefined ? this.machine : traced(this.machine, trace);
    const time = new TurnTime();
    return new Inbox<ProposerEvent, ProposerEffect>(
      {
        step: (event, moment) => (time.admits(limitedSender(event), moment.now) ? machine.step(event, moment) : []),
      },
      { now: () => clock.now(), random: () => random.next(), soon, onFatal },
      (effect) => {
        this.#perform(effect);
      },
      () => {
        this.#inbox.handleNow({ kind: 'turn' });
        time.endTurn();
        onTurnEnd();
      },
    );
  }

  #perform(effect: ProposerEffect): void {
    switch (effect.kind) {
      case 'to-acceptor':
        this.#load?.count(effect.message);
        if (effect.to === undefined) this.#lateness?.sent(effect.message);
        this.#ports.toAcceptor(effect.to, effect.message);
        return;
      case 'to-peer':
        this.#load?.count(effect.message);
        this.#ports.toPeer(effect.to, effect.message);
        return;
      case 'answer':
        this.intake.settle(effect.token, effect.answer);
        return;
      case 'ended':
        this.history.add(effect.proposal, effect.answer);
        return;
      case 'progress':
        this.intake.progress(effect.token, effect.progress);
        return;
      case 'load-sessions':
        this.#ports.loadSessions(effect.log, effect.slot);
        return;
      case 'read-slot':
        this.#ports.readSlot(effect.log, effect.slot, effect.timeoutMs, effect.caller);
        return;
      case 'configured':
        this.#onConfigured.shift()?.();
        return;
      case 'drained':
        this.#onDrained();
        return;
      case 'note':
        this.#ports.note(effect.note);
        this.#write(effect.note);
        return;
      default:
        assertNever(effect);
    }
  }

  /** Writes rare events to the process's log. */
  #write(note: Note): void {
    const { log } = this.#ports;
    switch (note.kind) {
      case 'leader': {
        const { change, why } = note;
        log.info({ log: note.log, ballot: formatBallot(note.ballot), change, why }, `leadership ${change}`);
        return;
      }
      case 'campaign': {
        const { override, why } = note;
        log.info({ log: note.log, ballot: formatBallot(note.ballot), override, why }, 'campaign');
        return;
      }
      case 'opened':
        log.info({ log: note.log, ballot: formatBallot(note.ballot), from: note.from }, 'opened for fast voting');
        return;
      case 'closed':
        log.info({ log: note.log, ballot: formatBallot(note.ballot), why: note.why }, 'closed for fast voting');
        return;
      case 'left':
        log.info({ log: note.log, why: note.why }, 'FAST proposals now go to a leader');
        return;
      case 'peer':
        log.info({ proposer: note.proposer, change: note.change }, 'another proposer');
        return;
      case 'unfound':
        log.warn(
          { log: note.log, from: note.from, to: note.to },
          'no values are found for slots below a watermark: answers are late, an acceptor is away, or the watermark is false',
        );
        return;
      case 'large-promise':
        log.warn(
          { log: note.log, bytesAtLeast: note.bytes, bytesMax: note.bytesMax },
          'the promise of an acceptor is above the limit and does not count. If the log gets no leader, start all acceptors that are away, or continue in another log',
        );
        return;
      case 'table-dropped':
        log.warn(
          { log: note.log, bytes: note.bytes },
          'the session tables of busy logs do not fit into half of the heap, so these logs are slow: raise --max-old-space-size, or add proposers',
        );
        return;
      case 'stopped':
        log.error({ log: note.log, reason: note.why }, 'a log is stopped at this proposer; all others go on');
        return;
      case 'pause':
        log.warn({ ms: Math.round(note.ms) }, 'this process stood still');
        return;
      default:
    }
  }
}

/** Whose time in a turn an event takes: an acceptor's position, or below zero for a peer. Undefined for events that must not be lost. */
function limitedSender(event: ProposerEvent): number | undefined {
  if (event.kind === 'acceptor') return event.from;
  if (event.kind !== 'peer') return undefined;
  // The digest in heartbeats reveals a lost change, and a peer that has forwarded in vain takes the log over.
  return event.message.kind === 'led-change' || event.message.kind === 'forward' ? -event.from : undefined;
}
