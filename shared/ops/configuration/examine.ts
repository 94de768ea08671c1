/**
 * Adds to the plan of a change what the planning acceptor cannot know: which acceptors the proposers and learners
 * reach.
 */
import type { RoleName } from '../endpoints.ts';
import { gather } from '../gather.ts';
import type { Member } from '../member.ts';
import { answering, heardBy } from '../member.ts';
import type { Reach } from '../reach.ts';
import { findHolding } from '../diagnosis/durability.ts';
import { maskOf, Voters } from '../diagnosis/voters.ts';
import { idsOf, newcomersOf, quorumOf } from '#shared/membership/configuration.ts';
import type { Configuration } from '#shared/membership/configuration.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Plan } from './acceptors.ts';
import { checkNewcomers, reachAsker } from './newcomers.ts';

/** Queries all members and returns the plan extended with the findings. Never rejects. */
export async function examinePlan(plan: Plan, reach: Reach): Promise<Plan> {
  // Use a short timeout, so that a hung member does not delay the very change that replaces it.
  const brief = { ...reach, timeoutMs: Math.min(reach.timeoutMs, 3 * DEFAULT_TIMING.tickMs) };
  const members = await gather(brief, { all: false, logsMax: 0 });
  const checked = await checkNewcomers(plan, members, reachAsker(reach));
  const heard = (role: RoleName): number[][] =>
    answering(role, members).map(({ response }) => heardBy(response, 'acceptor'));
  const isUnlearned = endsLearning(plan.present, plan.successor, heard('proposer'), heard('learner'));
  return { ...plan, cutOff: cutOffAmong(members), isUnlearned, holding: findHolding(members), ...checked };
}

/**
 * Returns the acceptors that answer status requests but cannot vote. Acceptors that do not answer are left to the
 * plan's `silentNow`.
 */
export function cutOffAmong(members: readonly Member[]): number[] {
  const { voting } = new Voters(members);
  return members.flatMap(({ id, response, standby }) =>
    typeof response !== 'string' && response.role === 'acceptor' && standby === undefined && !voting.includes(id)
      ? id
      : [],
  );
}

/**
 * Whether a change would stop values from being learned. Learning works while some proposer and some learner each reach
 * a phase-2 quorum, and those two sets of acceptors overlap. `proposers` and `learners` list, for each member, the ids
 * of the acceptors that it reaches. New acceptors are assumed to be reachable.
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
