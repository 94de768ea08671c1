/** Describes trace events: briefly for `synodctl trace`, and as the steps of a proposal for the console. */
import { memberShort } from '#shared/client/trace.ts';
import type { ProposalId, Ballot } from '#shared/client/index.ts';
import type { Traced, TracedVotes } from '#shared/client/trace.ts';
import { isStoreLog } from '#shared/machine/stores.ts';
import { FAST, formatBallot, isFast, sameBallot } from '#shared/paxos/ballot.ts';
import type { TraceKind, TraceMessage } from '#shared/wire/codec/trace.ts';
import { showName } from '../text.ts';
import { showValue } from '../values.ts';
import { text, verbatim } from '../language.ts';
import type { Text } from '../language.ts';

/** The part of the protocol that an event belongs to, which determines its colour. */
export type Part = 'phase 1' | 'phase 2' | 'learning' | 'refusal' | 'other';

const VALUE_CHARS = 24;

/** Formats a ballot without its proposer's incarnation: `4.p1`, `5.p2f` for a fast ballot, or `zero`. */
export function shortBallot(ballot: Ballot | undefined): string {
  if (ballot?.round === 0) return 'zero';
  return ballot === undefined ? '–' : formatBallot(ballot).replace(/\.[0-9a-f]{8}(f?)$/, '$1');
}

/** `slot 3`, `slots 3–5`, or nothing. */
export function slotsText(first: number | undefined, count: number): string {
  if (first === undefined || count === 0) return '';
  return count === 1 ? `slot ${first}` : `slots ${first}–${first + count - 1}`;
}

interface Words<E extends Traced> {
  /** Default: other. */
  readonly part?: Part;
  /** Describes the event without its member and time. `b` is its formatted ballot, and `slots` its formatted slots. */
  readonly brief: (event: E, b: string, slots: string) => string;
}

/** Descriptions of local events. */
const KINDS: { readonly [K in Exclude<TraceKind, 'sent' | 'received'>]: Words<Traced & { kind: K }> } = {
  proposed: {
    brief: ({ word, count, proposal }) => {
      if (word === 'session') return 'opens a session';
      if (word === 'fast') return `takes a FAST proposal${idText(proposal)}`;
      return count === 1 ? `takes a proposal${idText(proposal)}` : `takes ${count} proposals`;
    },
  },
  answered: {
    brief: ({ word, why }, _, slots) =>
      word === 'refused' ? `answers: ${why}` : `answers: chosen in ${slots}${why === '' ? '' : `, path ${why}`}`,
  },
  campaign: {
    part: 'phase 1',
    brief: ({ word, why }, b) => `campaigns with ${b}${word === 'override' ? ', past the leader’s grace' : ''}: ${why}`,
  },
  leader: {
    part: 'phase 1',
    brief: ({ word, why }, b) => (word === 'taken' ? `leads with ${b}` : `${word} its lead of ${b}: ${why}`),
  },
  quorum: {
    brief: ({ word, phase }, b) =>
      word === 'reached'
        ? `a quorum promised ${b}`
        : `no quorum ${phase === 'prepare' ? 'promises' : 'votes at'} ${b}: ${word}`,
  },
  chosen: {
    part: 'phase 2',
    brief: ({ word }, b, slots) => `${slots} chosen at ${b}${word === 'recovered' ? ': recovered' : ''}`,
  },
  'no-op': { part: 'phase 2', brief: (_, __, slots) => `fills ${slots} with no-ops` },
  reproposed: { part: 'phase 2', brief: (_, __, slots) => `proposes what it found in ${slots} again` },
  unfound: { part: 'phase 2', brief: (_, __, slots) => `found no value in ${slots}, and sends nothing there` },
  promised: { part: 'phase 1', brief: (_, b) => `promised ${b}` },
  voted: { part: 'phase 2', brief: (event, b, slots) => `voted for ${whoseText(event)}${slots} at ${b}` },
  rejected: {
    part: 'refusal',
    brief: (event, b) =>
      `refused ${event.peer === undefined ? '' : `${memberShort(event.peer)} at `}${b}: ${reasonText(event)}`,
  },
  synced: { part: 'phase 2', brief: ({ first }) => `journal durable up to ${first}` },
  trimmed: { part: 'learning', brief: ({ first }) => `dropped its votes below slot ${first}` },
  learned: { part: 'learning', brief: (_, __, slots) => `learned ${slots}` },
  applied: { part: 'learning', brief: (_, __, slots) => `applied ${slots}` },
  revision: { part: 'learning', brief: ({ number }, _, slots) => `is at revision ${number} after ${slots}` },
  gap: {
    part: 'learning',
    brief: ({ word }, _, slots) => `misses ${slots} and asks ${word === 'finish' ? 'a proposer to finish them' : word}`,
  },
  opened: {
    part: 'phase 1',
    brief: ({ member, first }, b) =>
      `${member.role === 'proposer' ? 'opens the log' : 'is open'} for any value from slot ${first} on at ${b}`,
  },
  closed: { part: 'phase 1', brief: ({ why }, b) => `ends ${b}: ${why}` },
  collision: {
    part: 'refusal',
    brief: (_, b, slots) => `sees a collision in ${slots}: no value can get a fast quorum at ${b}`,
  },
  recovering: {
    part: 'phase 2',
    brief: ({ ballot }, b, slots) =>
      `recovers ${slots}: votes at ${shortBallot({ ...ballot, kind: FAST })} count as promises of ${b}`,
  },
  left: { brief: ({ word }) => `goes to a leader with FAST proposals: ${LEFT[word] ?? word}` },
  peer: { brief: ({ peer, word }) => `${peer.role} ${peer.id} is ${word}` },
  pause: { brief: ({ why }) => `stood still for ${why}` },
};

/** Descriptions of sent and received messages. */
const MESSAGES: Readonly<Record<TraceMessage, Words<Traced>>> = {
  ask: { part: 'phase 1', brief: (_, b) => `would you promise ${b}?` },
  'would-promise': { part: 'phase 1', brief: (_, b) => `would promise ${b}` },
  prepare: { part: 'phase 1', brief: (_, b) => `prepare ${b}` },
  promise: { part: 'phase 1', brief: ({ votes }, b) => `promise ${b}${votesText(votes)}` },
  reject: {
    part: 'refusal',
    brief: (event, b, slots) => `reject ${b}${slots === '' ? '' : ` ${slots}`}: ${reasonText(event)}`,
  },
  accept: { part: 'phase 2', brief: (event, b, slots) => `accept ${b} ${slots}${valuesText(event)}` },
  accepted: { part: 'phase 2', brief: (event, b, slots) => `accepted ${b} ${slots}${valuesText(event)}` },
  votes: { part: 'learning', brief: (event, b, slots) => `votes ${b} ${slots}${valuesText(event)}` },
  forward: { brief: ({ number }) => `forward #${number}` },
  forwarded: {
    brief: ({ number, word, why }, _, slots) => `answer #${number}: ${word === 'chosen' ? slots : why}`,
  },
  'take-over': { brief: () => 'take the log over' },
  resign: { brief: (_, b) => `resign ${b}` },
  finish: { part: 'learning', brief: (_, __, slots) => `finish ${slots}` },
  fetch: { part: 'learning', brief: (_, __, slots) => (slots === '' ? 'how far?' : `votes of ${slots}?`) },
  tell: { brief: ({ first }) => `chosen below ${String(first)}` },
  alive: { brief: () => 'alive' },
  heartbeat: { brief: () => 'heartbeat' },
  any: { part: 'phase 1', brief: ({ first }, b) => `any ${b} from slot ${String(first)} on` },
  opened: { part: 'phase 1', brief: (_, b) => `opened ${b}` },
};

/** The steps that the console draws. `deed` describes what the member does, given the event's formatted ballot `at`. */
const STEPS = {
  propose: {
    name: text('propose'),
    deed: (_, { member, log }) =>
      member.role === 'proposer' && isStoreLog(log) ? text('takes it from a learner') : text('takes it from a client'),
  },
  forward: {
    name: text('forward'),
    deed: () => text('takes it from another proposer'),
  },
  prepare: {
    name: text('prepare'),
    deed: (at) => text('asks for promises for ballot {at}', { at }),
  },
  promise: {
    name: text('promise'),
    deed: (at) => text('promises not to vote below ballot {at}', { at }),
  },
  quorum: {
    name: text('quorum'),
    deed: (at, { word }) =>
      word === 'reached'
        ? text('has a quorum of promises for ballot {at}', { at })
        : text('gets no quorum of promises for ballot {at}', { at }),
  },
  accept: {
    name: text('accept'),
    deed: (at) => text('asks for votes at ballot {at}', { at }),
  },
  fsync: {
    name: text('fsync'),
    deed: () => text('has that on its disk, and sends it'),
  },
  vote: { name: text('vote'), deed: (at) => text('votes for it at ballot {at}', { at }) },
  chosen: {
    name: text('chosen'),
    deed: () => text('has a quorum of votes: it is chosen'),
  },
  learned: { name: text('learned'), deed: () => text('knows that it is chosen') },
  applied: { name: text('applied'), deed: () => text('applies it') },
  answered: {
    name: text('answered'),
    deed: (_, event) =>
      event.word === 'refused' ? text('answers: {why}', { why: event.why }) : text('answers that it is chosen'),
  },
  reject: {
    name: text('reject'),
    deed: (at, event) => text('rejects ballot {at}: {reason}', { at, reason: reasonOf(event) }),
  },
  collision: {
    name: text('collision'),
    deed: () => text('sees that no value can get a fast quorum'),
  },
  recover: {
    name: text('recover'),
    deed: (at) => text('recovers the slot at ballot {at}', { at }),
  },
  'no-op': { name: text('no-op'), deed: () => text('fills the slot with a no-op') },
  again: {
    name: text('again'),
    deed: () => text('proposes again what phase 1 found'),
  },
} as const satisfies Record<string, { name: Text; deed: (at: string, event: Traced) => Text }>;

export type StepKind = keyof typeof STEPS;

function wordsOf(event: Traced): Words<Traced> {
  return event.kind === 'sent' || event.kind === 'received'
    ? MESSAGES[event.message]
    : (KINDS[event.kind] as Words<Traced>);
}

export function describe(event: Traced): string {
  return wordsOf(event).brief(event, shortBallot(event.ballot), slotsText(event.first, event.count));
}

export function partOf(event: Traced): Part {
  if (event.kind === 'quorum') return event.phase === 'prepare' ? 'phase 1' : 'phase 2';
  return wordsOf(event).part ?? 'other';
}

export function stepName(step: StepKind): Text {
  return STEPS[step].name;
}

export function describeStep(step: StepKind, event: Traced): Text {
  return STEPS[step].deed(event.ballot === undefined ? '' : formatBallot(event.ballot), event);
}

function votesText(votes: readonly TracedVotes[]): string {
  if (votes.length === 0) return ', no votes';
  return votes
    .map((each) => `, voted ${slotsText(each.first, each.count)} at ${shortBallot(each.ballot)}${valuesText(each)}`)
    .join('');
}

/** Formats a batch's values as ` "pear" and 2 more`, since a trace has only the first one. Empty if it has none. */
function valuesText({ value, count }: Pick<TracedVotes, 'value' | 'count'>): string {
  if (value === undefined) return '';
  return ` ${valueText(value)}${count > 1 ? ` and ${count - 1} more` : ''}`;
}

const LEFT: Readonly<Record<string, string>> = {
  collided: 'they collide',
  led: 'the log is led or closed',
  unreachable: 'no fast quorum answers',
  unknown: 'nobody knew in time what became of a slot',
};

/** The reasons for which an acceptor rejects a request. */
const REASONS = new Map([
  ['led', text('its leader was heard just now')],
  ['floor', text('it is below the trim floor')],
  ['space', text('the journal is full')],
  ['logs', text('there are too many logs')],
  ['round', text('the round is above the limit')],
  ['busy', text('too much is waiting')],
  ['conflict', text('voted for another value at this ballot')],
  ['ahead', text('too far above the watermark')],
  ['ended', text('the log has ended')],
  ['not-open', text('it is not open for fast voting there')],
]);

export function reasonOf({ word, higher }: Traced): Text {
  if (word !== 'ballot' || higher === undefined) return REASONS.get(word) ?? verbatim(word);
  return text('it has promised {higher}', { higher: formatBallot(higher) });
}

function reasonText({ kind, word, higher, ballot, value }: Traced): string {
  // Equal ballots mean that the log is still open at the requested ballot, but this slot was recovered at the next one.
  if (word === 'ballot' && ballot !== undefined && higher !== undefined && sameBallot(ballot, higher))
    return 'the slot has a vote above it';
  if (word === 'ballot') return `${shortBallot(higher)} is higher`;
  // In a Reject message, `value` is the value that got the vote. In the acceptor's own `rejected` event it is the
  // rejected value, so do not name it there.
  if (word === 'conflict' && kind !== 'rejected' && value !== undefined) return `voted for ${valueText(value)}`;
  return REASONS.get(word)?.en ?? word;
}

/** At a fast ballot any proposer may send a value, so say whose value got the vote: `"pear" of p2 in `. */
function whoseText({ ballot, peer, value }: Traced): string {
  if (peer === undefined || ballot === undefined || !isFast(ballot)) return '';
  return `${value === undefined ? 'the value' : valueText(value)} of ${memberShort(peer)} in `;
}

export function valueText(value: Uint8Array): string {
  const text = showValue(value, false);
  return JSON.stringify(text.length > VALUE_CHARS ? `${text.slice(0, VALUE_CHARS - 1)}…` : text);
}

function idText(id: ProposalId | undefined): string {
  return id === undefined ? '' : ` ${proposalText(id)}`;
}

/** Formats a proposal id as `3f9a…:7:1`. This is the form that `--id` takes, with the client part shortened. */
export function proposalText({ client, session, sequence }: ProposalId): string {
  return `${client.slice(0, 4)}…:${session}:${sequence}`;
}

/** Formats an event's log name, for output that covers several logs. */
export function logText({ log }: Traced): string {
  return log === '' ? '' : showName(log);
}
