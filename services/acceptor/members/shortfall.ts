/** Works out which trimmed values the remaining learners would lack if others were removed from the list. */
import { countMissing, counts, findSoleZone, ruleOfLog } from '#shared/paxos/acceptor/holders.ts';
import type { HolderRule } from '#shared/paxos/acceptor/holders.ts';
import type { AcceptorState } from '#shared/paxos/acceptor/state.ts';

const LOST_LINES_MAX = 1_000;

/**
 * Returns a message about the first log whose trimmed values are stored on too few `working` learners; empty if there
 * is none. If `count` is given, that many learners suffice, whatever their zones.
 */
export function findShortfall(
  state: AcceptorState,
  ofAll: HolderRule,
  working: readonly number[],
  count?: number,
): string {
  for (const log of state.logs.values()) {
    const rule = { ...ruleOfLog(ofAll, log.name), ...(count !== undefined && { count, zones: [] }) };
    const holders = state.holdersOfTrimmed(log, working).filter((learner) => counts(rule, learner));
    if (log.floor === 0 || countMissing(rule, holders) === 0) continue;
    const few =
      holders.length < rule.count
        ? `fewer than ${rule.count} of the learners that stay are`
        : `outside zone ${findSoleZone(rule, holders) ?? ''}, no learner that stays is`;
    return (
      `${few} known to hold log ${JSON.stringify(log.name)} below slot ${log.floor}, which acceptors no longer keep. ` +
      'Try again once they have caught up, and use --force only if those values may be lost'
    );
  }
  return '';
}

/**
 * Lists the trimmed slots that no learner counted by `rule` is known to store, as one human-readable line for each log.
 */
export function listLost(state: AcceptorState, rule: HolderRule): string[] {
  const lost: string[] = [];
  for (const { name, floor, holders } of state.logs.values()) {
    const staying = [...holders].filter(([disk]) => counts(rule, state.learnerOf(disk)));
    const held = Math.max(0, ...staying.map(([, report]) => report.held));
    if (held < floor && lost.length < LOST_LINES_MAX)
      lost.push(`log ${JSON.stringify(name)}: no other learner is known to hold slots ${held} to ${floor - 1}`);
  }
  return lost;
}
