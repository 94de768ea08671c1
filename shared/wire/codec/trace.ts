/** Trace events (proto/synod/v1/trace.proto): plain data, and their form on the wire. */
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { Phase, Protocol } from '#shared/paxos/notes.ts';
import type { Outcome } from '#shared/base/errors.ts';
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

/** Identifies one proposal. Session and sequence of a decree are 0. */
export interface ProposalId {
  /** The client id, 32 hex digits. */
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

/** For each kind of event, the optional fields that it must have. The keys are in the order of the protobuf enum. */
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
  /** Numbers the role's events from 1. Events are counted only while a client follows the trace. */
  readonly sequence: number;
  /** Time of the role's monotonic clock, in milliseconds. */
  readonly atMs: number;
  /** The `sequence` of the event that caused this one; 0 if a timer or the sending of batched messages did. */
  readonly cause: number;
  /** Empty if the event is not about a log. */
  readonly log: string;
  readonly message: TraceMessage | undefined;
  readonly peer: TraceMember | undefined;
  readonly ballot: Ballot | undefined;
  /** For a rejection, the higher ballot that caused it. */
  readonly higher: Ballot | undefined;
  /** The slots [first, first + count). */
  readonly first: number | undefined;
  readonly count: number;
  readonly number: number;
  /** By how much a command raised its store's revision. Undefined means 0. */
  readonly revisions?: number | undefined;
  readonly word: string;
  /** A human-readable explanation. */
  readonly why: string;
  /** For a refusal: whether the proposal may have taken effect. */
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

/** An event from a role's recent history. trace_service.proto describes the fields. */
export type TraceStep = TraceEvent & { readonly ms: number; readonly revision: number; readonly revisions: number };

const OUTCOMES = [undefined, 'none', 'unknown'] as const;

export const TRACE_LIMITS = {
  queueEventsMax: 262_144,
  queueEventsDefault: 16_384,
  /** Maximum number of clients that follow one role's trace. */
  followersMax: 16,
  /**
   * The rate limit of each follower: a burst of events, then `aSecond` events per second. `waitingMax` limits the
   * queued events of all followers together.
   */
  budget: { burst: 1_000, aSecond: 100, waitingMax: 262_144 },
  /** Maximum bytes of a value that an event shows. */
  valueBytes: 64,
  /** Maximum number of vote ranges that an event shows for one promise. */
  votesMax: 8,
} as const;

/** The events that a follower wants. */
export interface TraceFilter {
  /** The log to trace; undefined for all logs. */
  readonly log: string | undefined;
  readonly proposal: ProposalId | undefined;
  readonly queueEvents: number;
  readonly values: boolean;
  /**
   * Whether to show the values of stores too. Those can contain data that not every user may read, and the key that
   * signs tokens. Default: false.
   */
  readonly storeValues?: boolean;
  readonly idle: boolean;
  /** Whether to include the logs of stores even without `idle`. Default: false. */
  readonly stores?: boolean;
}

/** Validates a Follow request. Throws INVALID_ARGUMENT that names the field and its limit. */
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

/** Decodes a step. Like `readTraceEvent`, returns undefined for an unknown kind. */
export function readTraceStep({ event, tookUs, revision, revisions }: WireStep): TraceStep | undefined {
  const read = readTraceEvent(need(event, 'step.event'));
  return read && { ...read, ms: tookUs / 1_000, revision, revisions };
}

/** Returns the first field that this kind of event requires and `event` lacks; undefined if it is complete. */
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
