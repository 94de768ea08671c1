/** Which learners must hold a slot before an acceptor drops its votes for it (R10). */

export interface HolderRule {
  /** The ids of the learners whose reports count. If absent, the report of every learner disk counts. */
  readonly learners?: readonly number[];
  /** The number of these learners that must hold a slot. */
  readonly count: number;
  /**
   * The zones whose loss a slot must survive. For each zone, at least one of the learners in `outside` must hold the
   * slot.
   */
  readonly zones: readonly { readonly zone: string; readonly outside: readonly number[] }[];
  /** R19: returns the rule for a log that only one group of learners holds, or undefined for any other log. */
  readonly narrowed?: (log: string) => HolderRule | undefined;
  /**
   * The number of the member list that `narrowed` is based on. Rules are compared as JSON, which omits functions, so
   * this number makes a change of `narrowed` visible.
   */
  readonly list?: number;
}

export function ruleOfLog(rule: HolderRule, log: string): HolderRule {
  return rule.narrowed?.(log) ?? rule;
}

export const ANY_TWO_DISKS: HolderRule = { count: 2, zones: [] };

/**
 * A learner's report that it has all slots below `slot`. `learner` is undefined if the acceptor does not know whose
 * disk reported.
 */
export interface Holding {
  readonly learner: number | undefined;
  readonly slot: number;
}

export function counts({ learners }: HolderRule, learner: number | undefined): boolean {
  return learners === undefined || learners.includes(learner ?? 0);
}

/** Returns the highest slot such that enough learners hold all slots below it to satisfy the rule. */
export function findHeldSlot(rule: HolderRule, holdings: readonly Holding[]): number {
  const counted = holdings.filter(({ learner }) => counts(rule, learner)).sort((a, b) => b.slot - a.slot);
  const byZone = rule.zones.map(({ outside }) => counted.find(({ learner = 0 }) => outside.includes(learner)));
  return Math.min(...[counted[rule.count - 1], ...byZone].map((holding) => holding?.slot ?? 0));
}

/** Returns a lower bound on how many more learners are needed, besides the given ones, to satisfy the rule. */
export function countMissing(rule: HolderRule, learners: readonly (number | undefined)[]): number {
  const counted = learners.filter((learner) => counts(rule, learner));
  return Math.max(rule.count - counted.length, findSoleZone(rule, counted) === undefined ? 0 : 1);
}

/** Returns a zone of the rule whose loss would take all the given learners with it, if there is one. */
export function findSoleZone({ zones }: HolderRule, learners: readonly (number | undefined)[]): string | undefined {
  return zones.find(({ outside }) => !outside.some((learner) => learners.includes(learner)))?.zone;
}
