/** What trace events say to a person: in a few words for `synodctl trace`, and as steps of a story for the console. */
import { memberShort } from '../../client/trace.ts';
import type { ProposalId, Ballot } from '../../client/index.ts';
import type { Traced, TracedVotes } from '../../client/trace.ts';
import { isStoreLog } from '../../machine/stores.ts';
import { FAST, formatBallot, isFast, sameBallot } from '../../paxos/ballot.ts';
import type { TraceKind, TraceMessage } from '../../wire/codec/trace.ts';
import { showName } from '../text.ts';
import { showValue } from '../values.ts';
import { text } from '../language.ts';
import type { Text } from '../language.ts';

/** Which part of the protocol an event belongs to: how it is coloured. */
export type Part = 'phase 1' | 'phase 2' | 'learning' | 'refusal' | 'other';

const VALUE_CHARS = 24;

/** `4.p1`, `5.p2f` a fast one, `zero` ballot zero: a ballot without the start of its proposer. */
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
  /** Without who and when. `b` is its ballot, and `slots` are its slots. */
  readonly brief: (event: E, b: string, slots: string) => string;
}

/** Of what happens inside a member. */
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

/** Of what is sent and received. */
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

/** `deed`: what the member does. `at` is the event's ballot. */
const STEPS = {
  propose: {
    name: text('propose', '提议'),
    deed: (_, { member, log }) =>
      member.role === 'proposer' && isStoreLog(log)
        ? text('takes it from a learner', '从学习者收到提案')
        : text('takes it from a client', '从客户端收到提案'),
  },
  forward: {
    name: text('forward', '转发'),
    deed: () => text('takes it from another proposer', '从另一个提议者收到提案'),
  },
  prepare: {
    name: text('prepare', '准备'),
    deed: (at) => text(`asks for promises for ballot ${at}`, `为编号 ${at} 请求承诺`),
  },
  promise: {
    name: text('promise', '承诺'),
    deed: (at) => text(`promises not to vote below ballot ${at}`, `承诺不再为低于 ${at} 的编号投票`),
  },
  quorum: {
    name: text('quorum', '法定人数'),
    deed: (at, { word }) =>
      word === 'reached'
        ? text(`has a quorum of promises for ballot ${at}`, `编号 ${at} 得到法定人数的承诺`)
        : text(`gets no quorum of promises for ballot ${at}`, `编号 ${at} 未得到法定人数的承诺`),
  },
  accept: {
    name: text('accept', '接受'),
    deed: (at) => text(`asks for votes at ballot ${at}`, `以编号 ${at} 请求投票`),
  },
  fsync: {
    name: text('fsync', '落盘'),
    deed: () => text('has that on its disk, and sends it', '已写入磁盘，随即发出'),
  },
  vote: { name: text('vote', '投票'), deed: (at) => text(`votes for it at ballot ${at}`, `以编号 ${at} 为它投票`) },
  chosen: {
    name: text('chosen', '选定'),
    deed: () => text('has a quorum of votes: it is chosen', '得到法定人数的投票：值已选定'),
  },
  learned: { name: text('learned', '获知'), deed: () => text('knows that it is chosen', '获知它已选定') },
  applied: { name: text('applied', '应用'), deed: () => text('applies it', '应用它') },
  answered: {
    name: text('answered', '答复'),
    deed: (_, event) =>
      event.word === 'refused'
        ? text(`answers: ${event.why}`, `答复：${event.why}`)
        : text('answers that it is chosen', '答复：已选定'),
  },
  reject: {
    name: text('reject', '拒绝'),
    deed: (at, event) => text(`rejects ballot ${at}: ${reasonOf(event).en}`, `拒绝编号 ${at}：${reasonOf(event).zh}`),
  },
  collision: {
    name: text('collision', '冲突'),
    deed: () => text('sees that no value can get a fast quorum', '发现没有哪个值能得到快速法定人数'),
  },
  recover: {
    name: text('recover', '恢复'),
    deed: (at) => text(`recovers the slot at ballot ${at}`, `以编号 ${at} 恢复该槽位`),
  },
  'no-op': { name: text('no-op', '空操作'), deed: () => text('fills the slot with a no-op', '用空操作填补该槽位') },
  again: {
    name: text('again', '重提'),
    deed: () => text('proposes again what phase 1 found', '重新提议第一阶段发现的值'),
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

export function deedOf(step: StepKind, event: Traced): Text {
  return STEPS[step].deed(event.ballot === undefined ? '' : formatBallot(event.ballot), event);
}

function votesText(votes: readonly TracedVotes[]): string {
  if (votes.length === 0) return ', no votes';
  return votes
    .map((each) => `, voted ${slotsText(each.first, each.count)} at ${shortBallot(each.ballot)}${valuesText(each)}`)
    .join('');
}

/** ` "pear" and 2 more`, or nothing: a trace has only the first value of a batch. */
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

/** Why an acceptor rejects. */
const REASONS = new Map([
  ['led', text('its leader was heard just now', '它刚刚听到过领导者')],
  ['floor', text('it is below the trim floor', '该槽位低于它的下限')],
  ['space', text('the journal is full', '它的磁盘日志已满')],
  ['logs', text('there are too many logs', '它的日志太多')],
  ['round', text('the round is above the limit', '轮次超过上限')],
  ['busy', text('too much is waiting', '等待的请求太多')],
  ['conflict', text('voted for another value at this ballot', '它已为另一个值投票')],
  ['ahead', text('too far above the watermark', '该槽位太靠后')],
  ['ended', text('the log has ended', '该日志已结束')],
  ['not-open', text('it is not open for fast voting there', '它未开放快速投票')],
]);

export function reasonOf({ word, higher }: Traced): Text {
  if (word !== 'ballot' || higher === undefined) return REASONS.get(word) ?? text(word);
  return text(`it has promised ${formatBallot(higher)}`, `它已承诺 ${formatBallot(higher)}`);
}

function reasonText({ kind, word, higher, ballot, value }: Traced): string {
  // The log is open at the ballot that was asked for, and this slot of it was recovered at the next one.
  if (word === 'ballot' && ballot !== undefined && higher !== undefined && sameBallot(ballot, higher))
    return 'the slot has a vote above it';
  if (word === 'ballot') return `${shortBallot(higher)} is higher`;
  // A message says which value was first; what happened inside of an acceptor is about the one that came second.
  if (word === 'conflict' && kind !== 'rejected' && value !== undefined) return `voted for ${valueText(value)}`;
  return REASONS.get(word)?.en ?? word;
}

/** At a fast ballot, which is everybody's, a vote is for somebody's value: `"pear" of p2 in `. */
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

/** `3f9a…:7:1`: what names a proposal, as `--id` takes it but for the length of the client's part. */
export function proposalText({ client, session, sequence }: ProposalId): string {
  return `${client.slice(0, 4)}…:${session}:${sequence}`;
}

/** The log of an event, for lines that are about several. */
export function logText({ log }: Traced): string {
  return log === '' ? '' : showName(log);
}
