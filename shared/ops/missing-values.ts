/** The logs that learners do not serve, from what they say of themselves. */
import { MACHINE_LOG_PREFIX } from '../machine/machines.ts';
import { isProbeLog, LIMITS } from '../base/limits.ts';
import { isHeard, linkOf } from './hearing.ts';
import type { Member, Said } from './member.ts';

/** For a start that has made the folders of learners anew. */
export const KEEP_FOLDERS =
  "If a learner's folder was moved away, keep it: it may have the only copy. Keep the folder that has taken its place, too: it has what is written from now on";

/** Each list of a status is cut off by itself, so `lost` may name logs that `lacking` leaves out. */
export function unservedBy({ status: { lost, lacking, stopped } }: Extract<Said, { role: 'learner' }>): Set<string> {
  return new Set([...lost, ...lacking, ...stopped.map(({ log }) => log)]);
}

/** Says which logs no learner that answers can serve, because it lacks what acceptors have dropped; undefined if there are none. */
export function missingValues(members: readonly Member[]): string | undefined {
  const learners = members.filter(({ place }) => place.role === 'learner');
  const answers = learners.flatMap(({ said }) => (typeof said !== 'string' && said.role === 'learner' ? said : []));
  const away = learners.filter(({ said }) => typeof said === 'string');
  const isHeardBy = (said: Said, id: number): boolean => {
    const link = linkOf(said, 'learner', id);
    return link !== undefined && isHeard(said, link);
  };
  // It runs, and may have them.
  if (away.some(({ id, absent }) => absent === 'not asked' || answers.some((said) => isHeardBy(said, id))))
    return undefined;
  const statuses = answers.map(({ status }) => status);
  // What one learner says of the others may be out of date, so each speaks for itself.
  // Probes are no values.
  const atAll = (logs: readonly string[], byLearner: readonly ReadonlySet<string>[]): string[] =>
    [...new Set(logs)].filter((log) => !isProbeLog(log) && byLearner.every((each) => each.has(log)));
  const isCut = statuses.some(({ lost, lacking }) => Math.max(lost.length, lacking.length) >= LIMITS.statusLogsMax);
  const dropped = (logs: readonly string[]): string =>
    `what was dropped or damaged in ${lostText(logs, isCut)}, so those values cannot be read, and nothing can be written there`;
  const lost = atAll(
    statuses.flatMap((each) => each.lost),
    answers.map(unservedBy),
  );
  if (lost.length > 0 && away.length === 0)
    return `no learner has ${dropped(lost)}. Put back the data folder of a learner that had it, or see docs/salvage.md`;
  // A learner that has only stopped a log, in a dispute for example, may have all of it.
  const lacked = statuses.map((each) => new Set([...each.lost, ...each.lacking]));
  const lacking = atAll([...(lacked[0] ?? [])], lacked);
  if (lacking.length === 0) return undefined;
  const whom = away.map(({ id }) => `learner ${id}`).join(' or ') || 'a learner that had it';
  return `no learner that answers has ${dropped(lacking)}. Start ${whom} with its data folder`;
}

/** `isCut`: there may be more. The log of a state machine is named, because the remedy depends on it. */
function lostText(logs: readonly string[], isCut: boolean): string {
  if (logs.length === 1 && !isCut) return `log ${logs.join()}`;
  const own = logs.find((log) => log.startsWith(MACHINE_LOG_PREFIX));
  return `${isCut ? 'at least ' : ''}${logs.length} logs${own === undefined ? '' : ` (among them ${own})`}`;
}
