/**
 * Separates causes from symptoms. While a cause lasts, the advice for its symptoms is misleading, because it points to
 * healthy members.
 */
import { answering, failsCheck, isSame } from '../member.ts';
import type { Member } from '../member.ts';
import { isQuorumLost, POLICIES } from './findings.ts';
import type { Finding, Problem, Verdict } from './findings.ts';
import type { Voters } from './voters.ts';

const ORDER = Object.keys(POLICIES);

/**
 * Removes the findings that are symptoms of the verdict, and sorts causes first. A member that is only waiting for
 * others is downgraded to `info`.
 */
export function selectCauses(
  found: readonly Finding[],
  verdict: Verdict,
  members: readonly Member[],
  voters: Voters,
): Finding[] {
  const symptoms = listSymptoms(verdict);
  const causes = found.filter(({ reason }) => !symptoms.includes(reason.code));
  return causes
    .map((each): Finding => (isEffect(each, causes, verdict, members, voters) ? { ...each, severity: 'info' } : each))
    .sort((a, b) => ORDER.indexOf(a.reason.code) - ORDER.indexOf(b.reason.code));
}

function listSymptoms(verdict: Verdict): readonly Problem['code'][] {
  // Without a quorum, partitioned acceptors see too few learners, and no log can elect a leader or fill a gap.
  if (isQuorumLost(verdict))
    return ['few-holders', 'few-copies', 'zone-needed', 'leader-lost', 'not-elected', 'log-stalled', 'lag'];
  if (verdict.code === 'no-learner')
    return ['few-holders', 'few-copies', 'zone-needed', 'not-elected', 'log-stalled', 'lag'];
  // A learner needs a proposer to write, and to complete a slot whose votes it has missed.
  if (verdict.code === 'no-proposer') return ['cannot-write', 'log-stalled'];
  return [];
}

/**
 * Whether a `not-ready` finding is only the effect of another problem of that member, or of waiting for other members.
 */
function isEffect(
  { reason, member }: Finding,
  all: readonly Finding[],
  verdict: Verdict,
  members: readonly Member[],
  voters: Voters,
): boolean {
  if (reason.code !== 'not-ready' || member === undefined) return false;
  if (members.some(({ isPending }) => isPending)) return true;
  const problems = all.filter(({ severity }) => severity !== 'info');
  const causes = problems.filter((each) => each.reason.code !== 'not-ready');
  if (causes.some((each) => isSame(each.member, member))) return true;
  const lacks = (check: 'acceptors' | 'learners'): boolean =>
    answering(member.role, members).some(({ id, response }) => id === member.id && failsCheck(response, check));
  if (verdict.code === 'no-learner' && lacks('learners')) return true;
  const isExplained = causes.length > 0 || problems.some((each) => each.member?.role === 'acceptor');
  return lacks('acceptors') && isExplained && !voters.canChoose(voters.voting);
}
