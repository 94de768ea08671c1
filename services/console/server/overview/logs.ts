/** Who leads what, what waits, and which learners lag. It compares a look with those before, and keeps nothing of logs that are gone. */
import { RESERVED_LOG_PREFIX } from '../../../../shared/base/limits.ts';
import { lacksRoom } from '../../../../shared/ops/deciding.ts';
import type { Voters } from '../../../../shared/ops/deciding.ts';
import { logRows } from '../../../../shared/ops/log-rows.ts';
import type { LogRow } from '../../../../shared/ops/log-rows.ts';
import type { Member, Said } from '../../../../shared/ops/member.ts';
import { countText } from '../../../../shared/ops/text.ts';
import { Leading } from '../../../../shared/wire/gen/synod/v1/proposer.ts';
import type { ProposerLog } from '../../../../shared/wire/gen/synod/v1/proposer.ts';
import { keyOf } from '../../api/overview.ts';
import type { LogLine, Wait, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import { LOGS_MAX, isPending } from './asker.ts';
import type { Finding } from './findings.ts';
import { whoOf } from './hearings.ts';
import type { Lasting } from './lasting.ts';
import { NOTHING, NO_ANSWER, about, logName, quoted } from './words.ts';

/** A learner lags if it lacks what was chosen this long ago. Milliseconds. */
const LAG_MS = 3_000;
/** Shorter waits are how a cluster works. Milliseconds. */
const WAIT_MS = 1_000;
export const PROBES = `${RESERVED_LOG_PREFIX}probe.`;

/** The last leader of a log, and the one before. */
interface Leaders {
  readonly last: number;
  readonly before?: number | undefined;
}

export interface Logs {
  readonly lines: readonly LogLine[];
  readonly findings: readonly Finding[];
  /** Slots that learners lack, by their ids. */
  readonly lags: ReadonlyMap<number, number>;
}

export class LogWatch {
  #leaders = new Map<string, Leaders>();
  /** How far each log was chosen at earlier looks, the oldest first. */
  readonly #past: { readonly atMs: number; readonly chosen: ReadonlyMap<string, number> }[] = [];

  /** `voters`: undefined while it is not known who can vote. */
  look(members: readonly Member[], nowMs: number, voters: Voters | undefined): Logs {
    // Beyond these, a member's list may have ended.
    const rows = logRows(members)
      .slice(0, LOGS_MAX)
      .filter(({ log }) => !log.startsWith(PROBES));
    const before = this.#leaders;
    this.#leaders = new Map();
    const orphans: Orphan[] = [];
    const claims = claimsOf(members);
    const lines = rows.map((row): LogLine => {
      const own = claims.get(row.log) ?? [];
      const line = this.#line(row, own, members, before.get(row.log), orphans);
      return { ...line, ...(voters && hindranceOf(line, row, members, voters, own)) };
    });
    const findings = leaderless(orphans);
    const lags = this.#lags(rows, members, nowMs, findings);
    return { lines: sortedLines(lines), findings, lags };
  }

  #line(
    row: LogRow,
    claims: readonly Claim[],
    members: readonly Member[],
    known: Leaders | undefined,
    orphans: Orphan[],
  ): LogLine {
    const { log, ballot } = row;
    const named = row.state === 'led' ? (row.leader ?? undefined) : undefined;
    const last = named ?? known?.last;
    const before = last === known?.last ? known?.before : known?.last;
    if (last !== undefined) this.#leaders.set(log, { last, before });
    const line = { log, ballot, chosen: chosenOf(row) };
    const proposer = members.find(({ place, id }) => place.role === 'proposer' && id === last);
    if (proposer !== undefined && isPending(proposer))
      return { ...line, health: 'unknown', leader: proposer.id, note: NO_ANSWER };
    const isAsked = proposer !== undefined && proposer.absent !== 'not asked';
    // Acceptors go on naming a leader that is gone.
    if (named !== undefined && (!isAsked || claims.some(({ leading }) => leading === Leading.LEADING_LEADS)))
      return { ...line, health: 'good', leader: named, note: tookOver(before) };
    const lost = isAsked && typeof proposer.said === 'string' ? whoOf(proposer) : undefined;
    const wanting = claims.find(({ leading, queued }) => leading === Leading.LEADING_CANDIDATE || queued > 0);
    const member = lost ?? wanting?.member;
    // A log that nobody writes to needs no leader.
    if (member === undefined) return { ...line, health: 'unknown', leader: null, note: idleNote(row) };
    orphans.push({ log, member, isLost: lost !== undefined });
    return { ...line, health: 'bad', leader: null, note: text('no leader', '没有领导者') };
  }

  #lags(rows: readonly LogRow[], members: readonly Member[], nowMs: number, findings: Finding[]): Map<number, number> {
    this.#past.push({ atMs: nowMs, chosen: new Map(rows.map((row) => [row.log, chosenOf(row)])) });
    while ((this.#past[1]?.atMs ?? nowMs) <= nowMs - LAG_MS) this.#past.shift();
    const then = this.#past.find(({ atMs }) => atMs <= nowMs - LAG_MS);
    // A log that no learner has may have been ended.
    const held = rows.filter(({ applied }) => Object.keys(applied).length > 0);
    const lags = new Map<number, number>();
    for (const { id, said } of members) {
      if (typeof said === 'string' || said.role !== 'learner') continue;
      const lacks = (row: LogRow): number => chosenOf(row) - (row.applied[id] ?? 0);
      const late = held.filter(({ log, applied }) => (applied[id] ?? 0) < (then?.chosen.get(log) ?? 0));
      const [worst] = late.sort((a, b) => lacks(b) - lacks(a));
      if (worst === undefined) continue;
      const slots = late.reduce((sum, row) => sum + lacks(row), 0);
      lags.set(id, slots);
      findings.push(lagFinding({ role: 'learner', id }, slots, worst.log));
    }
    return lags;
  }
}

/** Why a log does not go on, whatever its leader says. */
function hindranceOf(
  line: LogLine,
  { log, applied }: LogRow,
  members: readonly Member[],
  { ids, voting, quorum, proposers }: Voters,
  claims: readonly Claim[],
): Pick<LogLine, 'health' | 'note'> | undefined {
  const leader = proposers.find(({ id }) => id === line.leader);
  if (leader?.isEnough === false) return { health: 'bad', note: text('no quorum', '达不到法定人数') };
  if (lacksRoom(log, members, { ids, quorum, voting: leader?.voting ?? voting }))
    return { health: 'bad', note: text('no room', '没有空间') };
  const lacksTable = claims.some((claim) => claim.member.id === line.leader && claim.lacksTable);
  if (leader?.lacksLearner === true)
    return { health: lacksTable ? 'bad' : 'warn', note: text('no learner', '没有学习者') };
  const hasLearner = members.some(({ said }) => typeof said !== 'string' && said.role === 'learner');
  // A proposer may still list a log that has ended.
  if (line.health === 'good' && line.chosen > 0 && hasLearner && Object.keys(applied).length === 0)
    return { health: 'unknown', note: text('ended, or not learned', '已结束，或尚未学到') };
  return undefined;
}

/** Those without a leader first, then those with one, each by name. */
export function sortedLines(lines: readonly LogLine[]): LogLine[] {
  const rank = ({ health }: LogLine): number => ['bad', 'warn', 'good', 'unknown'].indexOf(health);
  return [...lines].sort((a, b) => rank(a) - rank(b) || (a.log < b.log ? -1 : 1));
}

export function tookOver(before: number | undefined): Text {
  return before === undefined ? NOTHING : text(`took over from proposer ${before}`, `接替了提议者 ${before}`);
}

interface Claim extends ProposerLog {
  readonly member: Who;
}

function claimsOf(members: readonly Member[]): Map<string, Claim[]> {
  const claims = new Map<string, Claim[]>();
  for (const each of members) {
    if (typeof each.said === 'string' || each.said.role !== 'proposer') continue;
    for (const log of each.said.logs)
      claims.set(log.log, [...(claims.get(log.log) ?? []), { ...log, member: whoOf(each) }]);
  }
  return claims;
}

function chosenOf({ watermark, applied }: LogRow): number {
  return Math.max(watermark ?? 0, ...Object.values(applied));
}

function idleNote({ state }: LogRow): Text {
  return state === 'fast-open' ? text('open for fast votes', '可快速投票') : text('none needed now', '目前不需要');
}

/** A log that lacks a leader. `member`: its leader that is lost, or else a proposer that wants to lead it. */
interface Orphan {
  readonly log: string;
  readonly member: Who;
  readonly isLost: boolean;
}

/** One finding for all logs of a proposer. */
function leaderless(orphans: readonly Orphan[]): Finding[] {
  return orphans.flatMap(({ log, member, isLost }, at): Finding[] => {
    const isOwn = (other: Orphan): boolean => other.member.id === member.id;
    if (orphans.findIndex(isOwn) !== at) return [];
    const { length } = orphans.filter(isOwn);
    const name = logName(log);
    const logs =
      length === 1
        ? text(`The log ${name} has`, `日志 ${name} `)
        : text(`The log ${name} and ${length - 1} more have`, `${name} 等 ${length} 个日志`);
    const why = isLost ? about(member, 'was the last', '是上一任') : about(member, 'cannot get elected', '竞选未果');
    const detail = isLost
      ? text('It does not answer, and no other proposer has taken over.', '它没有应答，也没有别的提议者接任。')
      : text(
          'A new leader needs promises from a quorum, and a learner.',
          '新的领导者需要法定人数的承诺，以及一个学习者。',
        );
    const title = text(`${logs.en} no leader: ${why.en}`, `${logs.zh}没有领导者：${why.zh}`);
    return [{ kind: 'leaderless', member, log, title, detail }];
  });
}

function lagFinding(member: Who, slots: number, log: string): Finding {
  return {
    kind: 'lag',
    member,
    forMs: LAG_MS,
    title: about(member, `lags by ${countText(slots, 'slot')}`, `落后 ${slots} 个槽位`),
    detail: text(
      `It has not applied what was chosen over ${LAG_MS / 1_000} s ago, most of it in the log ${logName(log)}. Reads from it wait, or are old.`,
      `它还没有应用 ${LAG_MS / 1_000} 秒前已选定的值，大多在日志 ${logName(log)} 中。从它读取会等待，或读到旧值。`,
    ),
  };
}

/** What has not moved for a while, the longest first. */
export function waitsOf(members: readonly Member[], lasting: Lasting): Wait[] {
  return members
    .flatMap((each) =>
      (typeof each.said === 'string' ? [] : waiting(each.said)).map(({ at, ...wait }): Wait => {
        const key = `${keyOf(whoOf(each))} ${at} ${wait.log}`;
        return { ...wait, key, member: whoOf(each), ...lasting.since(`wait ${key}`) };
      }),
    )
    .filter((wait) => lasting.hasLasted(wait, WAIT_MS))
    .sort((a, b) => a.sinceMs - b.sinceMs);
}

/** `at`: changes when the log moves on. */
function waiting(said: Said): { log: string; at: string; what: Text; forWhat: Text }[] {
  if (said.role === 'acceptor') return [];
  if (said.role === 'learner')
    return said.logs
      .filter(({ log, waitsFor }) => waitsFor !== '' && !log.startsWith(PROBES))
      .map(({ log, applied, waitsFor }) => ({
        log,
        at: String(applied),
        what: text(`slot ${applied}`, `槽位 ${applied}`),
        forWhat: text(quoted(waitsFor)),
      }));
  return said.logs
    .filter(({ inFlight, queued }) => inFlight + queued > 0)
    .map(({ log, leading, watermark, inFlight, queued }) => ({
      log,
      at: `${leading === Leading.LEADING_LEADS} ${watermark}`,
      what: text(countText(inFlight + queued, 'proposal'), `${inFlight + queued} 个提案`),
      forWhat:
        leading !== Leading.LEADING_LEADS
          ? text('a leader', '领导者')
          : inFlight > 0
            ? text('the votes of a quorum', '法定人数的投票')
            : text('the leader to send them', '领导者发出它们'),
    }));
}
