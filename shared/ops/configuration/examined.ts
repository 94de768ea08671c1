/** What the acceptor that makes a plan cannot know: how the other roles see the acceptors. */
import type { RoleName } from '../endpoints.ts';
import { gather } from '../gather.ts';
import type { Member } from '../member.ts';
import { answering, heardBy } from '../member.ts';
import type { Reach } from '../reach.ts';
import { findHolding } from '../diagnosis/durability.ts';
import { maskOf, Voters } from '../diagnosis/voters.ts';
import { idsOf, newcomersOf, quorumOf } from '../../membership/configuration.ts';
import type { Configuration } from '../../membership/configuration.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import type { Plan } from './acceptors.ts';
import { checkNewcomers, reachAsker } from './newcomers.ts';

/** The plan, with what the members say to it. Never fails. */
export async function examinePlan(plan: Plan, reach: Reach): Promise<Plan> {
  // A member that hangs must not hold the change up that replaces it.
  const brief = { ...reach, timeoutMs: Math.min(reach.timeoutMs, 3 * DEFAULT_TIMING.tickMs) };
  const members = await gather(brief, { all: false, logsMax: 0 });
  const checked = await checkNewcomers(plan, members, reachAsker(reach));
  const heard = (role: RoleName): number[][] => answering(role, members).map(({ said }) => heardBy(said, 'acceptor'));
  const isUnlearned = endsLearning(plan.present, plan.successor, heard('proposer'), heard('learner'));
  return { ...plan, cutOff: cutOffAmong(members), isUnlearned, holding: findHolding(members), ...checked };
}

/** The acceptors that answer and cannot vote. Of those that do not answer here, the plan knows more. */
export function cutOffAmong(members: readonly Member[]): number[] {
  const { voting } = new Voters(members);
  return members.flatMap(({ id, said, standby }) =>
    typeof said !== 'string' && said.role === 'acceptor' && standby === undefined && !voting.includes(id) ? id : [],
  );
}

/**
 * Whether some proposer and some learner hear quorums that have an acceptor in common now, and none would after a change. Each member is
 * given by the acceptors that it hears. New acceptors count as heard.
 */
export function endsLearning(
  present: Configuration,
  successor: Configuration,
  proposers: readonly (readonly number[])[],
  learners: readonly (readonly number[])[],
): boolean {
  const learnsIn = (of: Configuration, added: readonly number[]): boolean => {
    const [ids, quorum] = [idsOf(of), quorumOf(of)];
    const hears = (heard: readonly number[]): number => maskOf(ids, [...heard, ...added]);
    const quorums = (members: typeof proposers): number[] => members.map(hears).filter((set) => quorum.isPhase2(set));
    return quorums(proposers).some((proposer) => quorums(learners).some((learner) => (proposer & learner) !== 0));
  };
  return learnsIn(present, []) && !learnsIn(successor, idsOf({ members: newcomersOf(present, successor) }));
}
