/** What the parts of a proposer share: its options, events and effects, and the context of the present step. */
import type { Batch } from '#shared/base/batch.ts';
import { BusyMap } from '#shared/base/busy-map.ts';
import { ballotIn, CLASSIC, type Ballot, type Owner } from '../ballot.ts';
import type { FromAcceptor, Promised, ToAcceptor } from '../messages.ts';
import type { Note, NoteEffect } from '../notes.ts';
import type { Answer, Path, PeerMessage, Progress, Refused } from '../peers.ts';
import type { PageResult, Phase1 } from '../phase1.ts';
import type { QuorumSystem } from '../quorum/quorum.ts';
import type { Cause } from './causes.ts';
import { Rounds, type HighestRound } from './rounds.ts';

export interface ProposerOptions {
  readonly heartbeatMs: number;
  /** A peer counts as dead after a random number of milliseconds between these two without a heartbeat. */
  readonly silenceMsMin: number;
  readonly silenceMsMax: number;
  /** Milliseconds after which phase 1 or phase 2 times out without a quorum. */
  readonly timeoutMs: number;
  /** Milliseconds after which a message without a reply is sent again. */
  readonly resendMs: number;
  /** Milliseconds to wait for a fast quorum before a classic ballot decides the slot. */
  readonly fastMs: number;
  /**
   * Who resolves a collision in a log that was opened for fast voting: the proposer that opened it (`coordinated`), or
   * a newly elected leader (`classic`).
   */
  readonly fastRecovery: 'coordinated' | 'classic';
  /** How many of the last 100 slots may collide before the log goes to a leader. */
  readonly fastCollisionsMax: number;
  /**
   * Milliseconds that a log stays with a leader before it is opened for fast voting again. The delay doubles from the
   * minimum to the maximum.
   */
  readonly fastWaitMsMin: number;
  readonly fastWaitMsMax: number;
  /**
   * Maximum number of batches of one log in flight. A higher number uses a high-latency network better; a lower one
   * gives larger batches.
   */
  readonly pipeline: number;
  readonly batchValuesMax: number;
  readonly batchBytesMax: number;
  /**
   * Maximum bytes of expired proposals that all leaders together keep in flight while they wait for space in the
   * acceptors' journals.
   */
  readonly abandonedBytesMax: number;
  /**
   * Maximum bytes for the session tables of all logs, of which fast voting may use half. Tables beyond the limit are
   * dropped, and loaded again when needed.
   */
  readonly tableBytesMax: number;
  /** Maximum bytes of one acceptor's promise. A larger promise is ignored. */
  readonly promisedBytesMax: number;
  /** The bounds, in milliseconds, of the randomized exponential backoff between attempts of a round. */
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
  readonly probeMs: number;
  /** Returns the error message for a refusal. */
  readonly explain: (log: string, cause: Cause) => string;
}

export const PROPOSER_DEFAULTS: ProposerOptions = {
  heartbeatMs: 100,
  silenceMsMin: 300,
  silenceMsMax: 400,
  timeoutMs: 500,
  resendMs: 200,
  fastMs: 200,
  fastRecovery: 'coordinated',
  fastCollisionsMax: 20,
  fastWaitMsMin: 1_000,
  fastWaitMsMax: 60_000,
  pipeline: 4,
  batchValuesMax: 1_000,
  batchBytesMax: 1024 * 1024,
  abandonedBytesMax: 64 * 1024 * 1024,
  tableBytesMax: 256 * 1024 * 1024,
  promisedBytesMax: 512 * 1024 * 1024,
  backoffMsMin: 10,
  backoffMsMax: 1_000,
  probeMs: 10_000,
  explain: (_log, { kind }) => kind,
};

/**
 * A proposer's copy of a log's session table, used to detect retries and invalid proposals (R12). The copy is loaded up
 * to some slot, and is then fed every value that the leader sends, in slot order. So it predicts what happens to each
 * proposal when learners apply it. Feeding changes the copy, so it has a single owner: either a leader or fast voting.
 */
export interface Admission {
  /** Approximate memory of the table. */
  readonly bytes: number;
  /** Predicts the outcome of an entry that is about to be sent, without changing the table. */
  check(entry: Uint8Array): Verdict;
  /** Applies the entry of the next slot to the table. */
  feed(slot: number, entry: Uint8Array): void;
}

export type Verdict =
  | { readonly kind: 'new' }
  /** The entry is a retry, and has already taken effect in this slot. */
  | { readonly kind: 'known'; readonly slot: number }
  /**
   * A different value with the same sequence number or request id took effect in this slot. Once that slot is chosen,
   * this entry can never take effect.
   */
  | { readonly kind: 'taken'; readonly slot: number; readonly refused: Refused }
  /** Learners would refuse the entry when they apply it. It still gets a slot. */
  | { readonly kind: 'refused'; readonly refused: Refused }
  /** The entry gets no slot: either learners could not apply it, or it must be sent again after an earlier value. */
  | { readonly kind: 'invalid'; readonly refused: Refused };

/** A proposal that waits for its answer. */
export interface Proposal {
  /** The id under which the role submitted the proposal. Proposals forwarded by peers get negative ids. */
  readonly token: number;
  readonly log: string;
  /**
   * The log entries, which fit into one Accept and share one answer. There is exactly one for a decree, a FAST
   * proposal, or a proposal with progress reports.
   */
  readonly entries: Batch;
  /** Whether the proposal was sent before under the same id. */
  retry: boolean;
  /** Whether the proposal has left this proposer. If so, any refusal must report the outcome as unknown. */
  sent: boolean;
  /**
   * The answer that the leader's session table predicts. It is sent only once the proposal's slots and all lower ones
   * are chosen.
   */
  due: Answer | undefined;
  /** Whether the proposal was already forwarded twice, and so must not be forwarded again. */
  readonly relayed: boolean;
  /** Whether the client asked for Fast Paxos. Cleared after a collision, because the proposal then needs a leader. */
  fast?: boolean;
  /** Whether the proposal is a decree: a value for slot 0, which needs no leader. */
  readonly isDecree: boolean;
  /** Why a FAST proposal went to a leader. */
  path?: Path;
  /** Whether the proposal has been answered, perhaps with a timeout. Any queue that still holds it drops it. */
  done: boolean;
  readonly since: number;
  deadline: number;
  /** The peer that forwarded the proposal, and that peer's id for it. Undefined if a client sent it directly. */
  readonly via: { readonly peer: number; readonly id: number; readonly incarnation: string } | undefined;
  /** Whether the caller gets progress reports. */
  readonly progress: boolean;
  /** The learners that wait for the votes; see `Accept.awaitedBy`. */
  readonly awaitedBy: number | undefined;
  // The remaining fields are reported in the history and in traces.
  readonly protocol: 'basic' | 'multi' | 'fast';
  /** The value that `retry` had when the proposal arrived. */
  readonly cameAsRetry: boolean;
  /**
   * The first slot in which this proposer last sent the proposal, and the one of the attempt before that; −1 for none.
   */
  lastSlot: number;
  earlierSlot: number;
  /** How many times this proposer has sent the proposal, to acceptors or to a leader. */
  rounds: number;
}

/** Notes that the proposal is sent in this slot. */
export function sentIn(proposal: Proposal, slot: number): void {
  proposal.sent = true;
  proposal.rounds++;
  if (proposal.lastSlot >= 0 && proposal.lastSlot !== slot) proposal.earlierSlot = proposal.lastSlot;
  proposal.lastSlot = slot;
}

export type ProposerEvent =
  | {
      readonly kind: 'propose';
      readonly token: number;
      readonly log: string;
      readonly entries: Batch;
      readonly protocol: 'basic' | 'multi' | 'fast';
      /**
       * Whether the proposal is a decree, the value of slot 0. A Basic proposal always is, and a Multi proposal never
       * is.
       */
      readonly decree?: boolean;
      readonly retry: boolean;
      readonly timeoutMs: number;
      /** Report its progress to its caller. Default false. */
      readonly progress?: boolean;
      readonly awaitedBy?: number | undefined;
      /**
       * Set if the role has already refused the proposal. It is posted anyway, so that it is answered and recorded like
       * any other.
       */
      readonly refusal?: Refused | undefined;
    }
  /** The caller has gone. The proposal expires at the next tick. */
  | { readonly kind: 'cancel'; readonly token: number }
  /** `from` is the acceptor's position in the configuration. */
  | { readonly kind: 'acceptor'; readonly from: number; readonly message: FromAcceptor }
  | { readonly kind: 'acceptor-up'; readonly acceptor: number }
  | { readonly kind: 'acceptor-down'; readonly acceptor: number }
  /**
   * A message from another proposer. `isMadeHere` marks a reply that the role made up because the peer was unreachable.
   */
  | { readonly kind: 'peer'; readonly from: number; readonly message: PeerMessage; readonly isMadeHere?: true }
  /** The stream to a peer broke. `refused` is true if the connection was refused, so that no process listens there. */
  | { readonly kind: 'peer-down'; readonly peer: number; readonly refused: boolean }
  /** Another proposer joined the list of proposers, or left it. */
  | { readonly kind: 'peer-listed' | 'peer-forgotten'; readonly peer: number }
  /** Whether this proposer is in the zone that the cluster prefers for its leaders, and is able to lead. */
  | { readonly kind: 'preferred'; readonly isPreferred: boolean }
  | {
      readonly kind: 'sessions';
      readonly log: string;
      readonly next: number;
      readonly admission: Admission | undefined;
    }
  /** A learner that was asked for the session table reports that the log was ended. */
  | { readonly kind: 'log-ended'; readonly log: string }
  /** The result of `read-slot`. `entry` is undefined if no learner could supply it. */
  | { readonly kind: 'slot'; readonly log: string; readonly slot: number; readonly entry: Uint8Array | undefined }
  | { readonly kind: 'finish'; readonly log: string; readonly from: number; readonly to: number }
  /** An operator moves the leadership of a log. */
  | { readonly kind: 'move'; readonly token: number; readonly log: string; readonly to: number }
  /** R17: a new configuration of acceptors takes effect. Earlier events belong to the previous configuration. */
  | { readonly kind: 'configured'; readonly quorum: QuorumSystem }
  /** Resign from all logs and hand them over. The `drained` effect reports completion. */
  | { readonly kind: 'drain' }
  /**
   * Extends the timeouts because other members are slow: by `roundMs` for replies, and by `silenceMs` for heartbeats.
   */
  | { readonly kind: 'slack'; readonly roundMs: number; readonly silenceMs: number }
  | { readonly kind: 'tick' }
  /** The inbox is empty, so the queued values can be sent as batches. */
  | { readonly kind: 'turn' };

export type ProposerEffect =
  /**
   * Send to the acceptor at position `to`, or to all acceptors if `to` is undefined. A broadcast is encoded only once.
   */
  | { readonly kind: 'to-acceptor'; readonly to: number | undefined; readonly message: ToAcceptor }
  | { readonly kind: 'to-peer'; readonly to: number; readonly message: PeerMessage }
  | { readonly kind: 'answer'; readonly token: number; readonly answer: Answer }
  /**
   * A proposal was answered, to its client or to the proposer that forwarded it. Used only for the history and traces.
   */
  | { readonly kind: 'ended'; readonly proposal: Proposal; readonly answer: Answer }
  /** A progress report for a caller that asked for them. */
  | { readonly kind: 'progress'; readonly token: number; readonly progress: Progress }
  /** Get the session table of a log that is applied at least up to the slot, from any learner. */
  | { readonly kind: 'load-sessions'; readonly log: string; readonly slot: number }
  /** Get the entry of a slot that the acceptors no longer hold, from any learner. */
  | { readonly kind: 'read-slot'; readonly log: string; readonly slot: number }
  /**
   * R17: marks the switch of configuration. Earlier `to-acceptor` effects are for the old acceptors, and later ones for
   * the new.
   */
  | { readonly kind: 'configured' }
  /** All led logs are handed over, nothing is in flight. */
  | { readonly kind: 'drained' }
  | NoteEffect;

export interface Context {
  readonly self: Owner;
  /** The `slack` event replaces this object, so do not cache it. */
  options: ProposerOptions;
  /** The `configured` event replaces this object, and drops all state that was built with the old one. */
  quorum: QuorumSystem;
  /** The entry that fills a free slot below a voted slot. */
  readonly noOp: Uint8Array;
  now: number;
  random: number;
  /** The rounds that this incarnation has used, so that two attempts in one log never share a ballot (R2). */
  readonly usedRounds: Rounds;
  /** Bit mask of the acceptors that are known to be disconnected. All others are assumed to be connected. */
  down: number;
  /**
   * Whether this proposer is shutting down. It then accepts no new proposals, and leads a log only if no other proposer
   * can.
   */
  isDraining: boolean;
  /** Proposals that wait for their answer, by token. */
  readonly pending: BusyMap<Proposal>;
  /** How many pending proposals report their progress. */
  watched: number;
  /** The logs whose last attempt at this proposer hit a broken rule, each with the reason. */
  readonly stopped: Map<string, string>;
  /** The effects of the present step. */
  readonly out: ProposerEffect[];
}

export function createContext(
  self: Owner,
  quorum: QuorumSystem,
  noOp: Uint8Array,
  options: Partial<ProposerOptions> = {},
): Context {
  return {
    self,
    options: { ...PROPOSER_DEFAULTS, ...options },
    quorum,
    noOp,
    now: 0,
    random: 0,
    usedRounds: new Rounds(),
    down: 0,
    isDraining: false,
    pending: new BusyMap(),
    watched: 0,
    stopped: new Map(),
    out: [],
  };
}

/** Returns a ballot that this proposer has never used in the log, above every ballot that it has seen there. */
export function freshBallot(ctx: Context, log: string, received: HighestRound): Ballot {
  return ballotIn(ctx.usedRounds.next(log, received.greatest), ctx.self, CLASSIC);
}

export function sendTo(ctx: Context, to: number | undefined, message: ToAcceptor): void {
  ctx.out.push({ kind: 'to-acceptor', to, message });
}

export function note(ctx: Context, n: Note): void {
  ctx.out.push({ kind: 'note', note: n });
}

/**
 * Passes one page of a promise to `phase1`. A promise that exceeds the size limit is reported in a note and ignored.
 */
export function addPromisePage(
  ctx: Context,
  phase1: Phase1,
  acceptor: number,
  page: Promised,
): Exclude<PageResult, { kind: 'too-large' }> {
  const bytesMax = ctx.options.promisedBytesMax;
  const received = phase1.onPromised(acceptor, page, bytesMax);
  if (received.kind !== 'too-large') return received;
  note(ctx, { kind: 'large-promise', log: page.log, bytes: received.bytes, bytesMax });
  return { kind: 'ignored' };
}

/**
 * Whether the acceptors outside the bit mask `excluded` can still choose a value. In phase 2 they must form a phase-2
 * quorum; in phase 1, a quorum of both phases.
 */
export function isReachable(quorum: QuorumSystem, phase: 1 | 2, excluded: number): boolean {
  const rest = ((1 << quorum.size) - 1) & ~excluded;
  return quorum.isPhase2(rest) && (phase === 2 || quorum.isPhase1(rest));
}

/**
 * Returns a randomized exponential backoff: the nth delay is drawn from about (0, min · 2^n], capped at the maximum.
 */
export function backoffMs(ctx: Context, attempt: number): number {
  const { backoffMsMin, backoffMsMax } = ctx.options;
  return Math.ceil(ctx.random * Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(attempt, 16))) + 1;
}

/** Maximum number of stopped logs that are remembered for status reports. */
const STOPPED_MAX = 1_000;

/** Records that a log is stopped at this proposer, and emits a note the first time. */
export function noteStopped(ctx: Context, log: string, why: string): void {
  if (!ctx.stopped.has(log)) note(ctx, { kind: 'stopped', log, why });
  ctx.stopped.set(log, why);
  for (const oldest of ctx.stopped.keys()) if (ctx.stopped.size > STOPPED_MAX) ctx.stopped.delete(oldest);
}
