/**
 * Checks that quorums intersect (R7) by brute force: with at most 7 acceptors, there are only 128 sets. Every superset
 * of a quorum is a quorum.
 */
import { assert } from '#shared/base/assert.ts';
import { partitionPoint } from '#shared/base/search.ts';

/** Which sets are quorums of each phase. */
export interface Rule {
  readonly phase1: (members: number) => boolean;
  readonly phase2: (members: number) => boolean;
  readonly fast: ((members: number) => boolean) | undefined;
}

/** A `Rule` as lookup tables, indexed by the bit mask of a set of acceptors. An entry is 1 if the set is a quorum. */
export interface Tables {
  readonly phase1: Uint8Array;
  readonly phase2: Uint8Array;
  readonly fast: Uint8Array | undefined;
}

/**
 * A counterexample to R7: a phase-1 quorum that has no acceptor in common with one phase-2 quorum, or with two fast
 * quorums.
 */
export interface Miss {
  readonly phase: 'phase2' | 'fast';
  readonly sets: readonly number[];
}

export function bitCount(mask: number): number {
  let count = 0;
  for (let m = mask; m !== 0; m &= m - 1) count++;
  return count;
}

export function tableOf(n: number, is: (members: number) => boolean): Uint8Array {
  const table = Uint8Array.from({ length: 1 << n }, (_, members) => (is(members) ? 1 : 0));
  for (let members = 0; members < table.length; members++)
    for (let bit = 1; bit < table.length; bit <<= 1)
      assert(
        table[members] === 0 || table[members | bit] === 1,
        'R7',
        () => `set ${members.toString(2)} is a quorum and, with one more, ${(members | bit).toString(2)} is none`,
      );
  return table;
}

/** The minimal quorums, in the order of their masks. */
export function minimalSets(table: Uint8Array): number[] {
  const found: number[] = [];
  for (let members = 0; members < table.length; members++) {
    if (table[members] === 0) continue;
    let isMinimal = true;
    for (let bit = 1; bit < table.length; bit <<= 1)
      if ((members & bit) !== 0 && table[members & ~bit] === 1) isMinimal = false;
    if (isMinimal) found.push(members);
  }
  return found;
}

/**
 * The first sets that violate R7; undefined if there are none. Checking minimal quorums is enough, because larger ones intersect more.
 */
export function firstMiss(tables: Tables): Miss | undefined {
  const phase1 = minimalSets(tables.phase1);
  const phase2 = minimalSets(tables.phase2);
  for (const one of phase1)
    for (const two of phase2) if ((one & two) === 0) return { phase: 'phase2', sets: [one, two] };
  if (tables.fast === undefined) return undefined;
  const fast = minimalSets(tables.fast);
  for (const one of phase1)
    for (const [at, two] of fast.entries())
      for (const three of fast.slice(at))
        if ((one & two & three) === 0) return { phase: 'fast', sets: [one, two, three] };
  return undefined;
}

/**
 * The least weight of fast quorums that is safe with this phase 1, up to `most`, the total weight. If every acceptor weighs 1, this is
 * the least size.
 */
export function leastFast(
  n: number,
  phase1: (members: number) => boolean,
  weightOf: (members: number) => number,
  most: number,
): number {
  const one = tableOf(n, phase1);
  const weights = Array.from({ length: 1 << n }, (_, members) => weightOf(members));
  // A smaller threshold allows more quorums, so all thresholds below an unsafe one are unsafe, and a binary search
  // works.
  const below = Array.from({ length: most - 1 }, (_, at) => at + 1);
  const isUnsafe = (weight: number): boolean => {
    const fast = Uint8Array.from(weights, (each) => (each >= weight ? 1 : 0));
    return firstMiss({ phase1: one, phase2: Uint8Array.of(), fast }) !== undefined;
  };
  return partitionPoint(below, isUnsafe) + 1;
}

/** The sets that intersect every phase-1 quorum: all possible phase-2 quorums. */
export function meetsAll(n: number, phase1: (members: number) => boolean): (members: number) => boolean {
  const sets = minimalSets(tableOf(n, phase1));
  return (members) => sets.every((set) => (set & members) !== 0);
}
