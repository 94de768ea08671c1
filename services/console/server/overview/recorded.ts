/** Reconstructs the overview at one moment of a recording from its trace events. */
import type { Traced } from '#shared/client/trace-merge.ts';
import { formatBallot } from '#shared/paxos/ballot.ts';
import type { Recording } from '#shared/ops/trace/recording.ts';
import { msText, quoted } from '#shared/ops/language.ts';
import { isSame } from '#shared/ops/member.ts';
import { linkFindings, exchangeMessages } from '#shared/ops/diagnosis/links.ts';
import type { LinkState } from '#shared/ops/diagnosis/links.ts';
import { isProbeLog } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { keyOf } from '../../api/overview.ts';
import type { LogLine, MemberState, Overview, Quorum, Verdict, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { byRoleAndId, firstOf, hearingOf, NOTHING, SHOWN, sortedLines, tookOver, troubleOf, worstOf } from './draw.ts';
import { text } from '../language.ts';

/**
 * A link counts as partitioned once at least this many consecutive messages have not arrived, and the first is a tick
 * old.
 */
const LOST_MIN = 3;
/** The maximum number of members shown, since a recording file can name any number. */
const MEMBERS_MAX = 50;

/** The state of one direction of the link between two members. */
interface LinkDirection {
  isHeard: boolean;
  /** The number of messages sent since the last one arrived. `lostAtMs` is when the first of them was sent. */
  lost: number;
  lostAtMs: number;
}

type Event = Traced & { readonly member: Who; readonly peer: Who | undefined };

function isOfMembers(event: Traced): event is Event {
  return event.member.role !== 'client' && event.peer?.role !== 'client';
}

/** Returns the overview `at` milliseconds after the first event, by default at the end. */
export function recordedOverview(recording: Recording, at = Infinity): Overview {
  const all = recording.events.filter(isOfMembers);
  const firstAtMs = all.reduce((first, { wallMs }) => Math.min(first, wallMs), Infinity);
  const lastAtMs = all.reduce((last, { wallMs }) => Math.max(last, wallMs), 0);
  const atMs = Math.min(lastAtMs, firstAtMs + at);
  const events = all.filter(({ wallMs }) => wallMs <= atMs);
  const members = [...new Map(all.map(({ member }) => [keyOf(member), member])).values()]
    .slice(0, MEMBERS_MAX)
    .sort(byRoleAndId);
  const hearings = hearingsOf(events, members, atMs);
  const troubles = linkFindings(hearings, []).map((finding) => ({
    ...troubleOf(finding, { sinceMs: atMs - (finding.forMs ?? 0), orEarlier: false }),
    detail: text(
      'Messages were sent, and the recording does not show them arrive: a link is cut, or a member is down.',
    ),
  }));
  const lastSeen = new Map(events.map(({ member, wallMs }) => [keyOf(member), wallMs]));
  const states = members.map((member): MemberState => {
    const seenAt = lastSeen.get(keyOf(member));
    const trouble = worstOf(member, troubles);
    const ago = seenAt === undefined ? undefined : agoText(atMs - seenAt);
    return {
      ...member,
      health: trouble?.health ?? (ago === undefined ? 'unknown' : 'good'),
      word: trouble ? text('not heard') : ago === undefined ? text('not seen') : text('seen'),
      fact: ago ?? NOTHING,
      counts: member.role === 'acceptor' && ago !== undefined && trouble === undefined,
    };
  });
  // At the end, include all remarks: a simulation writes its result after its last event.
  const remark = recording.remarks.findLast(({ wallMs }) => wallMs <= atMs || atMs === lastAtMs);
  return {
    atMs,
    verdict: verdictOf(events, remark?.remark, atMs),
    troubles: firstOf(troubles, SHOWN.troubles),
    members: states,
    quorum: quorumOf(states),
    hearings: hearings.map((hearing) => hearingOf(hearing, atMs)),
    logs: firstOf(sortedLines(linesOf(events)), SHOWN.logs),
    waits: firstOf([], 0),
    span: { firstAtMs, lastAtMs },
  };
}

function agoText(ms: number): Text {
  return ms < 1 ? text('just now') : text('{duration} ago', { duration: msText(ms) });
}

function verdictOf(events: readonly Event[], remark: string | undefined, atMs: number): Verdict {
  const chosen = events.findLast(({ kind }) => kind === 'chosen' || kind === 'learned');
  const ago = agoText(atMs - (chosen?.wallMs ?? 0));
  return {
    health: 'unknown',
    canDecide: null,
    title:
      chosen === undefined
        ? text('No value has been chosen so far')
        : text('At this moment, the last value was chosen {ago}', { ago }),
    why:
      remark === undefined
        ? text('A recording shows what happened, not what was possible.')
        : text('The last remark: {remark}', { remark: quoted(remark) }),
  };
}

function quorumOf(states: readonly MemberState[]): Quorum {
  const acceptors = states.filter(({ role }) => role === 'acceptor').length;
  const voting = states.filter(({ counts }) => counts).length;
  const words = text(
    '{voting} of {acceptors} acceptors are seen and heard. A recording does not name the quorum system.',
    { voting, acceptors },
  );
  return { health: 'unknown', acceptors, voting, needed: null, words };
}

function hearingsOf(events: readonly Event[], members: readonly Who[], atMs: number): LinkState[] {
  const ways = new Map<string, LinkDirection>();
  const wayOf = (from: Who, to: Who): LinkDirection => {
    const key = `${keyOf(from)} ${keyOf(to)}`;
    return ways.getOrInsert(key, { isHeard: false, lost: 0, lostAtMs: 0 });
  };
  for (const { kind, member, peer, wallMs } of events) {
    if (peer === undefined) continue;
    if (kind === 'received') Object.assign(wayOf(peer, member), { isHeard: true, lost: 0 });
    // Skip messages from a learner to a proposer. Proposers do not trace receiving them, so they would always look
    // lost.
    if (kind !== 'sent' || (member.role === 'learner' && peer.role === 'proposer')) continue;
    for (const to of members) {
      // Peer id 0 means a broadcast to all members of that role.
      if (peer.id === 0 ? to.role !== peer.role : !isSame(to, peer)) continue;
      const way = wayOf(member, to);
      if (way.lost++ === 0) way.lostAtMs = wallMs;
    }
  }
  const between = (from: Who, to: Who): LinkState => {
    const { isHeard, lost, lostAtMs } = wayOf(from, to);
    if (lost >= LOST_MIN && atMs - lostAtMs >= DEFAULT_TIMING.tickMs)
      return { from, to, state: 'unheard', forMs: atMs - lostAtMs };
    return { from, to, state: isHeard ? 'heard' : 'unknown' };
  };
  return members.flatMap((from) => members.filter((to) => exchangeMessages(from, to)).map((to) => between(from, to)));
}

function linesOf(events: readonly Event[]): LogLine[] {
  const lines = new Map<string, LogLine>();
  const lastLeaders = new Map<string, number>();
  const none = { health: 'unknown', leader: null, note: text('none seen') } as const;
  for (const { kind, log, member, word, protocol, ballot, first = 0, count } of events) {
    if (!['leader', 'chosen', 'learned'].includes(kind) || isProbeLog(log)) continue;
    let line = lines.get(log) ?? { log, ...none, ballot: null, chosen: 0 };
    if (kind !== 'leader') line = { ...line, chosen: Math.max(line.chosen, first + count) };
    // A recording may start after the election, so the first proposer that gets a value chosen also counts as the
    // leader.
    const last = lastLeaders.get(log);
    if (kind === 'leader' ? word === 'taken' : kind === 'chosen' && protocol === 'multi' && last === undefined) {
      const note = tookOver(last === member.id ? undefined : last);
      line = { ...line, health: 'good', leader: member.id, note, ballot: ballot ? formatBallot(ballot) : null };
      lastLeaders.set(log, member.id);
    } else if (kind === 'leader' && line.leader === member.id) line = { ...line, ...none };
    lines.set(log, line);
  }
  return [...lines.values()];
}
