/** What the acceptor that makes a plan cannot know: how the other roles see the acceptors. */
import { votersOf } from '../deciding.ts';
import type { RoleName } from '../endpoints.ts';
import { gather } from '../gather.ts';
import { answeringOf } from '../hearing.ts';
import type { Member } from '../member.ts';
import { endsLearning, heardBy } from '../paths.ts';
import type { Reach } from '../reach.ts';
import type { Plan } from './acceptors.ts';
import { checkNewcomers, reachAsker } from './newcomers.ts';

/** A member that hangs must not hold the change up that replaces it. Milliseconds. */
const STATUS_MS = 3_000;

/** The plan, with what the members say to it. Never fails. */
export async function examined(plan: Plan, reach: Reach): Promise<Plan> {
  const brief = { ...reach, timeoutMs: Math.min(reach.timeoutMs, STATUS_MS) };
  const members = await gather(brief, { all: false, logsMax: 0 });
  const checked = await checkNewcomers(plan, members, reachAsker(reach));
  const heard = (role: RoleName): number[][] => answeringOf(role, members).map(({ said }) => heardBy(said));
  const isUnlearned = endsLearning(plan.present, plan.successor, heard('proposer'), heard('learner'));
  return { ...plan, cutOff: cutOffAmong(members), isUnlearned, ...checked };
}

/** The acceptors that answer and cannot vote. Of those that do not answer here, the plan knows more. */
export function cutOffAmong(members: readonly Member[]): number[] {
  const { voting } = votersOf(members);
  return members.flatMap(({ id, said, spare }) =>
    typeof said !== 'string' && said.role === 'acceptor' && spare === undefined && !voting.includes(id) ? id : [],
  );
}
