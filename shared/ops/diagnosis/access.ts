/** Determines whether clients can currently read and write. Every display of a diagnosis starts with this. */
import { text } from '../language.ts';
import type { Text } from '../language.ts';
import { answering, failsCheck, heardBy, isUnreachable, ofRole } from '../member.ts';
import type { Member } from '../member.ts';
import { isPartialOutage } from './findings.ts';
import type { Verdict } from './findings.ts';
import type { Voters } from './voters.ts';

/**
 * A clause, without a full stop, for each level of access. "Read" means a linearizable read, which is etcd's default.
 */
export const ACCESS_WORDS = {
  full: text('clients can read and write'),
  unknown: text('it is not known whether clients can read and write'),
  none: text('clients cannot read or write'),
  'read-only': text('clients can read, but cannot write'),
  'no-writes': text('clients cannot write'),
  'no-reads': text('clients cannot read, and some writes fail'),
  'no-stores': text('clients cannot read, and cannot write to any store'),
  'some-writes': text('some writes fail'),
  'some-calls': text('some reads and writes fail'),
} as const satisfies Record<string, Text>;

export type Access = keyof typeof ACCESS_WORDS;

export function judgeAccess(
  canDecide: boolean | null,
  verdict: Verdict,
  members: readonly Member[],
  voters: Voters,
): Access {
  const { code } = verdict;
  if (canDecide === null) return 'unknown';
  if (code === 'ok') return 'full';
  if (code === 'no-learner') return verdict.writable > 0 ? 'no-stores' : 'none';
  const reads = canRead(members, voters);
  if (code === 'no-elections' || isPartialOutage(verdict)) {
    if (reads === false) return 'no-reads';
    return ['values-missing', 'logs-stopped', 'stores-unserved'].includes(code) ? 'some-calls' : 'some-writes';
  }
  return reads === undefined ? 'no-writes' : reads ? 'read-only' : 'none';
}

/**
 * Whether linearizable reads work. They need a learner that reaches a phase-1 quorum, but no proposer. Undefined if the
 * responses do not show it.
 */
function canRead(members: readonly Member[], voters: Voters): boolean | undefined {
  if (voters.quorum === undefined) return undefined;
  if (!voters.canElect(voters.up)) return false;
  const isServed = answering('learner', members).some(
    ({ response }) =>
      !failsCheck(response, 'acceptors') &&
      voters.canElect(heardBy(response, 'acceptor').filter((id) => voters.up.includes(id))),
  );
  if (isServed) return true;
  const learners = ofRole('learner', members);
  const areAllAsked =
    learners.length > 0 && learners.every((each) => typeof each.response !== 'string' || isUnreachable(each));
  return areAllAsked ? false : undefined;
}
