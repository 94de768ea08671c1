/** The overview of a running cluster, from what its members say now and said a moment ago. */
import { decidingOf, votersOf } from '../../../../shared/ops/deciding.ts';
import { failsCheck } from '../../../../shared/ops/paths.ts';
import type { RoleName } from '../../../../shared/ops/endpoints.ts';
import type { Member } from '../../../../shared/ops/member.ts';
import { countText } from '../../../../shared/ops/text.ts';
import { keyOf } from '../../api/overview.ts';
import type { MemberState, Overview, Trouble, Who } from '../../api/overview.ts';
import type { Text } from '../../api/protocol.ts';
import { text } from '../route.ts';
import { LOGS_MAX, isPending } from './asker.ts';
import { memberFindings, stateOf, troublesOf } from './findings.ts';
import { hearingsOf, linkFindings, whoOf } from './hearings.ts';
import { Lasting } from './lasting.ts';
import { LogWatch, waitsOf } from './logs.ts';
import { pendingVerdict, quorumOf, verdictOf } from './verdict.ts';
import { NOTHING, NO_ANSWER, byRoleAndId, firstOf, isSame, msText } from './words.ts';

export const SHOWN = { troubles: 6, logs: 12, waits: 8 } as const;
/** After so long without a look, what the last one saw says nothing of what lasts. Milliseconds. */
const GAP_MS = 10_000;

/** `Live` gives all troubles, and a page gets the first ones. */
export function forPage(overview: Overview): Overview {
  return { ...overview, troubles: firstOf(overview.troubles.shown, SHOWN.troubles) };
}

export class Live {
  #lasting = new Lasting();
  #logs = new LogWatch();

  overview(all: readonly Member[], notFound: ReadonlyMap<RoleName, Error>, nowMs: number): Overview {
    if (nowMs - this.#lasting.nowMs > GAP_MS) [this.#lasting, this.#logs] = [new Lasting(), new LogWatch()];
    this.#lasting.next(nowMs);
    const members = membersOf(all);
    const hearings = hearingsOf(members, nowMs);
    const pending = members.filter(isPending).map(whoOf);
    // Only acceptors that have answered count.
    const voters = votersOf(all.map((member) => (isPending(member) ? { ...member, absent: 'missing' } : member)));
    const quorum = quorumOf(voters, pending);
    const logs = this.#logs.look(members, nowMs, quorum.health === 'unknown' ? undefined : voters);
    const away = members.filter(isAway).map(whoOf);
    const findings = [
      ...members.flatMap((member) => memberFindings(member, hearings, nowMs)),
      ...linkFindings(hearings, away, nowMs),
      ...logs.findings,
    ];
    const troubles = troublesOf(findings, this.#lasting, quorum.health !== 'bad');
    const lacking = voters.isEnough ? [] : members.filter(lacksAcceptors).map(whoOf);
    // Those that are not ready may only wait for those that have not answered.
    const causes = troubles.filter(
      (trouble) => trouble.kind !== 'not-ready' || (pending.length === 0 && !isEffect(trouble, troubles, lacking)),
    );
    const stateFor = (member: Member): MemberState => ({
      ...whoOf(member),
      ...(stateOf(whoOf(member), causes) ?? untroubled(member)),
      fact: factOf(member, logs.lags.get(member.id)),
      counts: member.place.role === 'acceptor' && voters.voting.includes(member.id),
    });
    return {
      atMs: nowMs,
      verdict: pending.length > 0 ? pendingVerdict(pending) : verdictOf(decidingOf(all, notFound), quorum, causes),
      troubles: { shown: causes, total: causes.length },
      members: members.map(stateFor),
      quorum,
      hearings,
      logs: firstOf(logs.lines, SHOWN.logs, Math.max(logs.lines.length, ...members.map(logsBeyond))),
      waits: firstOf(waitsOf(members, this.#lasting), SHOWN.waits),
    };
  }
}

/** One for each role and id. Spares that are not members are left to the view "members". */
function membersOf(all: readonly Member[]): Member[] {
  const rank = ({ said, spare }: Member): number => (typeof said === 'string' ? 0 : spare === undefined ? 2 : 1);
  const listed = all.filter(({ spare }) => spare !== 'unlisted').sort((a, b) => rank(a) - rank(b));
  const byKey = new Map(listed.map((member) => [keyOf(whoOf(member)), member]));
  return [...byKey.values()].sort((a, b) => byRoleAndId(whoOf(a), whoOf(b)));
}

function isAway({ said }: Member): boolean {
  return typeof said === 'string' || (said.role === 'acceptor' && !said.status.speaks);
}

function lacksAcceptors({ said }: Member): boolean {
  return typeof said !== 'string' && failsCheck(said, 'acceptors');
}

/** A member is not ready because of another trouble of its own, or because it is among those `lacking` a quorum. */
function isEffect({ member }: Trouble, troubles: readonly Trouble[], lacking: readonly Who[]): boolean {
  if (member === undefined) return false;
  const causes = troubles.filter((other) => other.kind !== 'not-ready');
  if (causes.some((other) => isSame(other.member, member))) return true;
  const hasCause = causes.length > 0 || troubles.some((other) => other.member?.role === 'acceptor');
  return hasCause && lacking.some((each) => isSame(each, member));
}

function untroubled(member: Member): Pick<MemberState, 'health' | 'word'> {
  const { said } = member;
  if (isPending(member)) return { health: 'unknown', word: NO_ANSWER };
  if (typeof said === 'string') return { health: 'unknown', word: text('not known', '未知') };
  // It is not to blame, so it must not catch the eye.
  return (said.status.process?.notReady.length ?? 0) > 0
    ? { health: 'unknown', word: text('waiting', '等待中') }
    : { health: 'good', word: text('ready', '就绪') };
}

function factOf({ said }: Member, lag: number | undefined): Text {
  if (typeof said === 'string') return NOTHING;
  if (said.role === 'proposer')
    return text(`leads ${countText(said.status.led, 'log')}`, `领导 ${said.status.led} 个日志`);
  if (said.role === 'learner' && lag === undefined && said.logs.length >= LOGS_MAX)
    return text(`keeps up in the first ${LOGS_MAX} logs`, `前 ${LOGS_MAX} 个日志没有落后`);
  if (said.role === 'learner')
    return lag === undefined
      ? text('keeps up', '没有落后')
      : text(`${countText(lag, 'slot')} behind`, `落后 ${lag} 个槽位`);
  const us = said.status.journal?.syncUs;
  return us === undefined ? NOTHING : text(`fsync ${msText(us / 1_000)}`);
}

/** How many logs a member has, if it has more than it was asked for. */
function logsBeyond({ said }: Member): number {
  return typeof said !== 'string' && said.logs.length >= LOGS_MAX ? said.status.logs : 0;
}
