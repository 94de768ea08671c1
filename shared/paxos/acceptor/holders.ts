/** Which learners must hold a slot before an acceptor drops its votes for it (R10). */

export interface HolderRule {
  /** The learners whose reports count. Without this field, every disk counts. */
  readonly learners?: readonly number[];
  /** How many of them must hold a slot. */
  readonly count: number;
  /** The zones whose loss a slot must survive. For each, one of the learners outside it must hold the slot. */
  readonly zones: readonly { readonly zone: string; readonly outside: readonly number[] }[];
  /** The rule of a log that only some of these learners hold (R19); undefined for any other log. */
  readonly narrowed?: (log: string) => HolderRule | undefined;
  /** The number of the list of members that `narrowed` follows. Rules are compared as JSON, in which a function does not show. */
  readonly list?: number;
}

export function ruleOfLog(rule: HolderRule, log: string): HolderRule {
  return rule.narrowed?.(log) ?? rule;
}

export const ANY_TWO_DISKS: HolderRule = { count: 2, zones: [] };

/** A learner has all slots below `slot`. `learner` is undefined for a disk that is not on record. */
export interface Holding {
  readonly learner: number | undefined;
  readonly slot: number;
}

export function counts({ learners }: HolderRule, learner: number | undefined): boolean {
  return learners === undefined || learners.includes(learner ?? 0);
}

/** The slot below which these learners meet the rule. */
export function findHeldSlot(rule: HolderRule, holdings: readonly Holding[]): number {
  const counted = holdings.filter(({ learner }) => counts(rule, learner)).sort((a, b) => b.slot - a.slot);
  const byZone = rule.zones.map(({ outside }) => counted.find(({ learner = 0 }) => outside.includes(learner)));
  return Math.min(...[counted[rule.count - 1], ...byZone].map((holding) => holding?.slot ?? 0));
}

/** How many further learners would have to join these, at least, to meet the rule. */
export function countMissing(rule: HolderRule, learners: readonly (number | undefined)[]): number {
  const counted = learners.filter((learner) => counts(rule, learner));
  return Math.max(rule.count - counted.length, findSoleZone(rule, counted) === undefined ? 0 : 1);
}

/** A zone that the rule protects, and outside of which none of these learners runs. */
export function findSoleZone({ zones }: HolderRule, learners: readonly (number | undefined)[]): string | undefined {
  return zones.find(({ outside }) => !outside.some((learner) => learners.includes(learner)))?.zone;
}
