/** What the parts of a proposer share: its options, events and effects, and the context of the present step. */
import type { Batch } from '../../base/batch.ts';
import { BusyMap } from '../../base/busy-map.ts';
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
  /** A peer is silent after a random time between these. Milliseconds. */
  readonly silenceMsMin: number;
  readonly silenceMsMax: number;
  /** Phase 1 or phase 2 without its quorum for this long has timed out. */
  readonly timeoutMs: number;
  /** A message without an answer is sent again after this time. */
  readonly resendMs: number;
  /** If the votes at a fast ballot make no fast quorum in this time, a classic ballot decides. */
  readonly fastMs: number;
  /**
   * What follows a collision in a log that was opened: `coordinated`: its opener decides the slot; `classic`: the log
   * goes to a leader.
   */
  readonly fastRecovery: 'coordinated' | 'classic';
  /** How many of the last 100 slots may collide before the log goes to a leader. */
  readonly fastCollisionsMax: number;
  /**
   * How long a log stays with a leader before it is opened again: this time doubles from the minimum to the maximum.
   */
  readonly fastWaitMsMin: number;
  readonly fastWaitMsMax: number;
  /** Batches of one log in flight at once. More of them use a slow network better; fewer hold more values each. */
  readonly pipeline: number;
  readonly batchValuesMax: number;
  readonly batchBytesMax: number;
  /** What all leaders that wait for space in the journals may keep in flight for proposals that have expired. */
  readonly abandonedBytesMax: number;
  /**
   * Memory for the session tables of all logs; fast voting gets half at most. What is above it is loaded again when it
   * is needed.
   */
  readonly tableBytesMax: number;
  /** The largest promise that counts. */
  readonly promisedBytesMax: number;
  /** Random, growing wait between tries of a round. Milliseconds. */
  readonly backoffMsMin: number;
  readonly backoffMsMax: number;
  readonly probeMs: number;
  /** The message of a refusal. */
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
 * Judges proposals by the leader's copy of the session table (R12). The copy is complete up to some slot, and is then
 * fed every value that the leader sends, in the order of the slots. So it knows what will come of each proposal when it
 * is applied. Feeding changes it, so it has one owner: a leader, or fast voting.
 */
export interface Admission {
  /** Approximate memory of the table. */
  readonly bytes: number;
  /** Judges an entry that is about to be sent. Nothing changes. */
  check(entry: Uint8Array): Verdict;
  /** Takes an entry at the next slot. */
  feed(slot: number, entry: Uint8Array): void;
}

export type Verdict =
  | { readonly kind: 'new' }
  /** It took effect at this slot already. */
  | { readonly kind: 'known'; readonly slot: number }
  /**
   * Another value took effect under its number, at this slot. Once that slot is chosen, this value can never take
   * effect.
   */
  | { readonly kind: 'taken'; readonly slot: number; readonly refused: Refused }
  /** Applying it would refuse it. */
  | { readonly kind: 'refused'; readonly refused: Refused }
  /** It gets no slot: learners could not apply it, or it must be sent again after an earlier value. */
  | { readonly kind: 'invalid'; readonly refused: Refused };

/** A proposal that waits for its answer. */
export interface Proposal {
  /** The shell's name for it. Proposals that peers forwarded have negative ones. */
  readonly token: number;
  readonly log: string;
  /**
   * They stay together until the answer, and fit into one Accept. A decree, a FAST proposal and one that reports its
   * progress have one.
   */
  readonly entries: Batch;
  /** It was sent before under the same id. */
  retry: boolean;
  /** It left this proposer: whatever happens now, its outcome is unknown until it is answered. */
  sent: boolean;
  /** What the leader's session table says. It is told once the slots are chosen, confirming what the table was fed. */
  due: Answer | undefined;
  /** It was forwarded twice already, so it goes no further. */
  readonly relayed: boolean;
  /** Its client asked for FAST, and it did not collide, which would take a leader. */
  fast?: boolean;
  /** It is for slot 0, and needs no leader. */
  readonly isDecree: boolean;
  /** Why a FAST proposal went to a leader. */
  path?: Path;
  /** It was answered, or its caller gave up: any part that still holds it drops it. */
  done: boolean;
  readonly since: number;
  deadline: number;
  /** The peer that forwarded it, with that peer's number for it. Undefined if a client sent it. */
  readonly via: { readonly peer: number; readonly id: number; readonly incarnation: string } | undefined;
  /** Its progress is reported to its caller. */
  readonly progress: boolean;
  /** See `Accept`. */
  readonly awaitedBy: number | undefined;
  // The rest is for people, and decides nothing.
  readonly protocol: 'basic' | 'multi' | 'fast';
  /** The value of `retry` when it came. */
  readonly cameAsRetry: boolean;
  /** The last slot from which on it was sent from here, and the one before; −1 for none. */
  lastSlot: number;
  earlierSlot: number;
  /** How often it was sent from here, to acceptors or to a leader. */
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
      /** It is a decree: the value of slot 0. A Basic proposal always is one, a Multi proposal never. */
      readonly decree?: boolean;
      readonly retry: boolean;
      readonly timeoutMs: number;
      /** Report its progress to its caller. Default false. */
      readonly progress?: boolean;
      readonly awaitedBy?: number | undefined;
      /** The role refuses it. It passes through only to end like every other proposal. */
      readonly refusal?: Refused | undefined;
    }
  /** The caller is gone. The proposal ends with the next tick, as if its time were over. */
  | { readonly kind: 'cancel'; readonly token: number }
  /** `from` is the acceptor's position in the configuration. */
  | { readonly kind: 'acceptor'; readonly from: number; readonly message: FromAcceptor }
  | { readonly kind: 'acceptor-up'; readonly acceptor: number }
  | { readonly kind: 'acceptor-down'; readonly acceptor: number }
  /** `isMadeHere`: the shell made the message, because the peer could not be reached. */
  | { readonly kind: 'peer'; readonly from: number; readonly message: PeerMessage; readonly isMadeHere?: true }
  /** The stream to a peer broke; `refused`: no process listens there. */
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
  /** A learner says, instead of its session table, that the log was ended. */
  | { readonly kind: 'log-ended'; readonly log: string }
  /** The answer to `read-slot`; the entry is undefined when no learner could say. */
  | { readonly kind: 'slot'; readonly log: string; readonly slot: number; readonly entry: Uint8Array | undefined }
  | { readonly kind: 'finish'; readonly log: string; readonly from: number; readonly to: number }
  /** An operator moves the leadership of a log. */
  | { readonly kind: 'move'; readonly token: number; readonly log: string; readonly to: number }
  /** R17: the acceptors are others from now on. Events before this one are of the configuration before. */
  | { readonly kind: 'configured'; readonly quorum: QuorumSystem }
  /** Resign from all logs and hand them over; ends in `drained`. */
  | { readonly kind: 'drain' }
  /**
   * The members are slow. From now on, answers may take `roundMs` longer than the options say, and heartbeats
   * `silenceMs`.
   */
  | { readonly kind: 'slack'; readonly roundMs: number; readonly silenceMs: number }
  | { readonly kind: 'tick' }
  /** The inbox is empty: the values that have gathered can be sent. */
  | { readonly kind: 'turn' };

export type ProposerEffect =
  /** To one acceptor, by its position in the configuration; undefined for all: encoded once. */
  | { readonly kind: 'to-acceptor'; readonly to: number | undefined; readonly message: ToAcceptor }
  | { readonly kind: 'to-peer'; readonly to: number; readonly message: PeerMessage }
  | { readonly kind: 'answer'; readonly token: number; readonly answer: Answer }
  /** For people: a proposal has its answer, at the client or at the proposer that forwarded it. */
  | { readonly kind: 'ended'; readonly proposal: Proposal; readonly answer: Answer }
  /** For people: the progress of a proposal whose caller asked for it. */
  | { readonly kind: 'progress'; readonly token: number; readonly progress: Progress }
  /** Get the session table of a log that is applied at least up to the slot, from any learner. */
  | { readonly kind: 'load-sessions'; readonly log: string; readonly slot: number }
  /** Get the entry of a slot that the acceptors no longer hold, from any learner. */
  | { readonly kind: 'read-slot'; readonly log: string; readonly slot: number }
  /**
   * R17: messages to acceptors before this effect are for the configuration before, and those after it for the new one.
   */
  | { readonly kind: 'configured' }
  /** All led logs are handed over, nothing is in flight. */
  | { readonly kind: 'drained' }
  | NoteEffect;

export interface Context {
  readonly self: Owner;
  /** Replaced on `slack`: do not keep it. */
  options: ProposerOptions;
  /** Replaced on `configured`, when all that was made with it is dropped. */
  quorum: QuorumSystem;
  /** The entry that fills a free slot below a voted slot. */
  readonly noOp: Uint8Array;
  now: number;
  random: number;
  /** The rounds that this start used: two attempts in one log can never share a ballot (R2). */
  readonly usedRounds: Rounds;
  /** Positions of the acceptors that are known not to be connected. All others are taken to be connected. */
  down: number;
  /** This proposer is shutting down: it takes nothing new, and leads only what no other proposer can lead. */
  isDraining: boolean;
  /** Proposals that wait for their answer, by token. */
  readonly pending: BusyMap<Proposal>;
  /** How many pending proposals report their progress. */
  watched: number;
  /** Logs that could not go on here when they were last tried, and why. */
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

/** A ballot that this proposer never used in the log, above every one that it has heard of. */
export function freshBallot(ctx: Context, log: string, received: HighestRound): Ballot {
  return ballotIn(ctx.usedRounds.next(log, received.greatest), ctx.self, CLASSIC);
}

export function sendTo(ctx: Context, to: number | undefined, message: ToAcceptor): void {
  ctx.out.push({ kind: 'to-acceptor', to, message });
}

export function note(ctx: Context, n: Note): void {
  ctx.out.push({ kind: 'note', note: n });
}

/** Gives a page of a promise to its phase 1. */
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
 * Whether the acceptors outside of the excluded set are enough to choose a value: those that were asked for votes must
 * still give them, those that were asked for promises must give both.
 */
export function isReachable(quorum: QuorumSystem, phase: 1 | 2, excluded: number): boolean {
  const rest = ((1 << quorum.size) - 1) & ~excluded;
  return quorum.isPhase2(rest) && (phase === 2 || quorum.isPhase1(rest));
}

/** A random wait that grows: the nth wait is drawn from (0, min · 2^n], at most max. */
export function backoffMs(ctx: Context, attempt: number): number {
  const { backoffMsMin, backoffMsMax } = ctx.options;
  return Math.ceil(ctx.random * Math.min(backoffMsMax, backoffMsMin * 2 ** Math.min(attempt, 16))) + 1;
}

/** Stopped logs that are remembered for people. */
const STOPPED_MAX = 1_000;

/** Remembers that a log cannot go on here, and says so once. */
export function noteStopped(ctx: Context, log: string, why: string): void {
  if (!ctx.stopped.has(log)) note(ctx, { kind: 'stopped', log, why });
  ctx.stopped.set(log, why);
  for (const oldest of ctx.stopped.keys()) if (ctx.stopped.size > STOPPED_MAX) ctx.stopped.delete(oldest);
}
