/** Trace events (proto/synod/v1/trace.proto): plain data, and their form on the wire. */
import type { Ballot } from '../../paxos/ballot.ts';
import type { Phase, Protocol } from '../../paxos/notes.ts';
import type { Outcome } from '../../base/errors.ts';
import type { TraceEvent as WireEvent, TraceProposal as WireProposal, TraceVotes } from '../gen/synod/v1/trace.ts';
import type { TraceServiceFollowRequest, TraceStep as WireStep } from '../gen/synod/v1/trace_service.ts';
import { bytesOf, hexOf, ID_BYTES, logName, need, NOTHING, readBallot, readEnum, refuse, whole } from './fields.ts';
import { writeBallot } from './fields.ts';
import { ROLES, writeRole } from './header.ts';
import type { Role } from './header.ts';

/** A member of the cluster. As the receiver of a message, id 0 means all members of its role. */
export interface TraceMember {
  readonly role: Role;
  readonly id: number;
}

/** Identifies one proposal (R12). Session and sequence of a decree are 0. */
export interface ProposalId {
  /** 32 hex digits. */
  readonly client: string;
  readonly session: number;
  readonly sequence: number;
}

/** Votes that a promise reports: the slots [first, first + count), all at one ballot. */
export interface TracedVotes {
  readonly first: number;
  readonly count: number;
  readonly ballot: Ballot;
  /** The beginning of the payload in slot `first`, if values were requested. */
  readonly value: Uint8Array | undefined;
}

const MESSAGES = [
  ...([undefined, 'ask', 'prepare', 'would-promise', 'promise', 'reject', 'accept', 'accepted', 'votes'] as const),
  ...(['forward', 'forwarded', 'take-over', 'resign', 'finish', 'fetch', 'tell', 'alive', 'heartbeat'] as const),
  ...(['any', 'opened'] as const),
] as const;
export type TraceMessage = Exclude<(typeof MESSAGES)[number], undefined>;
export const TRACE_MESSAGES = MESSAGES.slice(1) as readonly TraceMessage[];

/** The kinds of events, in the order of the enum, and the optional fields that each always has. */
const NEEDS = {
  sent: ['message', 'peer'],
  received: ['message', 'peer'],
  proposed: [],
  answered: [],
  campaign: ['ballot'],
  leader: ['ballot'],
  quorum: ['ballot', 'phase', 'protocol'],
  chosen: ['ballot', 'first', 'protocol'],
  'no-op': ['first'],
  reproposed: ['first'],
  unfound: ['first'],
  promised: ['ballot'],
  voted: ['ballot', 'first'],
  rejected: ['ballot', 'higher', 'phase'],
  synced: ['first'],
  trimmed: ['first'],
  learned: ['ballot', 'first'],
  applied: ['first'],
  gap: ['first'],
  peer: ['peer'],
  pause: [],
  opened: ['ballot', 'first'],
  closed: ['ballot'],
  collision: ['ballot', 'first'],
  recovering: ['ballot', 'first'],
  left: [],
  revision: ['first'],
} as const satisfies Readonly<Record<string, readonly (keyof AnyTraceEvent)[]>>;
export type TraceKind = keyof typeof NEEDS;
export const TRACE_KINDS = Object.keys(NEEDS) as readonly TraceKind[];
const KINDS = [undefined, ...TRACE_KINDS] as const;

const PHASES = [undefined, 'prepare', 'accept'] as const;

/** All possible fields of an event. `TraceEvent` says which ones each kind has. */
export interface AnyTraceEvent {
  readonly kind: TraceKind;
  /** Counted by the role from 1, over all its events while anyone follows. */
  readonly sequence: number;
  /** Time of the role's monotonic clock, in milliseconds. */
  readonly atMs: number;
  /** Sequence of the event that caused this one; 0 if it was caused by a timer or by the end of a turn. */
  readonly cause: number;
  /** Empty if the event is not about a log. */
  readonly log: string;
  readonly message: TraceMessage | undefined;
  readonly peer: TraceMember | undefined;
  readonly ballot: Ballot | undefined;
  /** The ballot that prevents `ballot`. */
  readonly higher: Ballot | undefined;
  /** The slots [first, first + count). */
  readonly first: number | undefined;
  readonly count: number;
  readonly number: number;
  /** By how much a command has raised the revision of its store. Undefined stands for 0. */
  readonly revisions?: number | undefined;
  readonly word: string;
  /** For a person. */
  readonly why: string;
  /** Of a refusal. */
  readonly outcome?: Outcome | undefined;
  readonly phase: Phase | undefined;
  readonly protocol: Protocol | undefined;
  readonly proposal: ProposalId | undefined;
  readonly value: Uint8Array | undefined;
  readonly votes: readonly TracedVotes[];
}

type Needed<K extends TraceKind> = (typeof NEEDS)[K][number];

/** One event in a role. trace.proto explains each kind. */
export type TraceEvent = {
  [K in TraceKind]: Omit<AnyTraceEvent, 'kind' | Needed<K>> & { readonly kind: K } & {
    readonly [F in Needed<K>]: NonNullable<AnyTraceEvent[F]>;
  };
}[TraceKind];

/** An event of a role's recent past. trace_service.proto explains the fields. */
export type TraceStep = TraceEvent & { readonly ms: number; readonly revision: number; readonly revisions: number };

const OUTCOMES = [undefined, 'none', 'unknown'] as const;

export const TRACE_LIMITS = {
  queueEventsMax: 262_144,
  queueEventsDefault: 16_384,
  /** Limit for followers of one role. */
  followersMax: 16,
  /** The budget of one follower at one role: a number of events at once, and then a number per second. `waitingMax` is for all together. */
  budget: { burst: 1_000, aSecond: 100, waitingMax: 262_144 },
  /** Limit for the bytes of a value that is shown. */
  valueBytes: 64,
  /** Limit for the ranges of votes of one promise. */
  votesMax: 8,
} as const;

/** The events that a follower wants. */
export interface TraceFilter {
  /** Undefined: all logs. */
  readonly log: string | undefined;
  readonly proposal: ProposalId | undefined;
  readonly queueEvents: number;
  readonly values: boolean;
  /** Also those of stores, which hold what their users may not all see, and the key that signs their tokens. Default: no. */
  readonly storeValues?: boolean;
  readonly idle: boolean;
  /** The logs of stores, also without `idle`. Default: no. */
  readonly stores?: boolean;
}

/** Reads a request. Throws INVALID_ARGUMENT, with the field and its limit. */
export function readFollow(request: TraceServiceFollowRequest): TraceFilter {
  const { log, proposal, queueEvents, values, idle, stores } = request;
  const max = TRACE_LIMITS.queueEventsMax;
  if (queueEvents > max) refuse(`queue_events is ${queueEvents}: the limit is ${String(max)}`);
  return {
    log: log === '' ? undefined : logName(log),
    proposal: readProposal(proposal),
    queueEvents: queueEvents === 0 ? TRACE_LIMITS.queueEventsDefault : queueEvents,
    values,
    idle,
    stores,
  };
}

function readProposal(wire: WireProposal | undefined): ProposalId | undefined {
  if (wire === undefined) return undefined;
  return {
    client: hexOf(wire.client, ID_BYTES, 'proposal.client'),
    session: whole(wire.session, 'proposal.session'),
    sequence: whole(wire.sequence, 'proposal.sequence'),
  };
}

export function writeProposal(id: ProposalId): WireProposal {
  const { client, session, sequence } = id;
  return { client: bytesOf(client, ID_BYTES, 'proposal.client'), session, sequence };
}

export function writeTraceEvent(event: AnyTraceEvent): WireEvent {
  return {
    sequence: event.sequence,
    timeUs: Math.max(0, Math.round(event.atMs * 1_000)),
    kind: KINDS.indexOf(event.kind) as WireEvent['kind'],
    message: event.message === undefined ? 0 : (MESSAGES.indexOf(event.message) as WireEvent['message']),
    log: event.log,
    ballot: event.ballot === undefined ? undefined : writeBallot(event.ballot),
    higher: event.higher === undefined ? undefined : writeBallot(event.higher),
    first: event.first,
    count: event.count,
    peerRole: writeRole(event.peer?.role),
    peer: event.peer?.id ?? 0,
    cause: event.cause,
    number: event.number,
    revisions: event.revisions ?? 0,
    word: event.word,
    why: event.why,
    outcome: OUTCOMES.indexOf(event.outcome) as WireEvent['outcome'],
    phase: event.phase === undefined ? 0 : (PHASES.indexOf(event.phase) as WireEvent['phase']),
    protocol: event.protocol ?? '',
    proposal: event.proposal === undefined ? undefined : writeProposal(event.proposal),
    value: event.value ?? NOTHING,
    votes: event.votes.map(({ first, count, ballot, value = NOTHING }) => ({
      first,
      count,
      ballot: writeBallot(ballot),
      value,
    })),
  };
}

/** Reads an event; undefined for a kind or a message that this version does not know. Throws INVALID_ARGUMENT if it is malformed. */
export function readTraceEvent(wire: WireEvent): TraceEvent | undefined {
  const kind = KINDS[wire.kind];
  const message = MESSAGES[wire.message];
  if (kind === undefined || (wire.message !== 0 && message === undefined)) return undefined;
  const event: AnyTraceEvent = {
    kind,
    sequence: whole(wire.sequence, 'event.sequence'),
    atMs: whole(wire.timeUs, 'event.time_us') / 1_000,
    cause: wire.cause,
    log: wire.log,
    message,
    peer: wire.peerRole === 0 ? undefined : { role: readEnum(ROLES, wire.peerRole, 'event.peer_role'), id: wire.peer },
    ballot: wire.ballot === undefined ? undefined : readBallot(wire.ballot, 'event.ballot'),
    higher: wire.higher === undefined ? undefined : readBallot(wire.higher, 'event.higher'),
    first: wire.first,
    count: wire.count,
    number: wire.number,
    revisions: wire.revisions === 0 ? undefined : wire.revisions,
    word: wire.word,
    why: wire.why,
    outcome: OUTCOMES[wire.outcome],
    phase: wire.phase === 0 ? undefined : readEnum(PHASES, wire.phase, 'event.phase'),
    protocol: wire.protocol === '' ? undefined : (wire.protocol as Protocol),
    proposal: readProposal(wire.proposal),
    value: wire.value.length === 0 ? undefined : wire.value,
    votes: wire.votes.map(readVotes),
  };
  for (const field of NEEDS[kind]) need(event[field], `event.${field} of ${kind}`);
  return event as TraceEvent;
}

/** As `readTraceEvent`. */
export function readTraceStep({ event, tookUs, revision, revisions }: WireStep): TraceStep | undefined {
  const read = readTraceEvent(need(event, 'step.event'));
  return read && { ...read, ms: tookUs / 1_000, revision, revisions };
}

/** The first field that an event of this kind always has, and this one lacks. */
export function missingField(event: AnyTraceEvent): string | undefined {
  return NEEDS[event.kind].find((field) => event[field] === undefined);
}

function readVotes({ first, count, ballot, value }: TraceVotes): TracedVotes {
  return {
    first,
    count,
    ballot: readBallot(ballot, 'votes.ballot'),
    value: value.length === 0 ? undefined : value,
  };
}
