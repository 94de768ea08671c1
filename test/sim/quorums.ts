/**
 * Quorum systems for the simulator. They are reimplemented here as explicit lists of sets, so that the oracle does not
 * depend on the code that it checks (shared/paxos/quorum/quorum.ts).
 */
import type { Prng } from '../support/prng.ts';

/** A quorum system as a plan describes it. */
export type SimQuorums =
  | { readonly kind: 'majority' }
  | { readonly kind: 'sizes'; readonly phase1: number; readonly phase2: number }
  | { readonly kind: 'grid'; readonly rows: number; readonly columns: number }
  | {
      readonly kind: 'weighted';
      readonly weights: readonly number[];
      readonly phase1: number;
      readonly phase2: number;
    };

const SYSTEMS: readonly (readonly [acceptors: number, SimQuorums])[] = [
  [3, { kind: 'sizes', phase1: 3, phase2: 1 }],
  [4, { kind: 'sizes', phase1: 3, phase2: 2 }],
  [4, { kind: 'sizes', phase1: 2, phase2: 3 }],
  [5, { kind: 'sizes', phase1: 4, phase2: 2 }],
  [5, { kind: 'sizes', phase1: 2, phase2: 4 }],
  [4, { kind: 'grid', rows: 2, columns: 2 }],
  [6, { kind: 'grid', rows: 2, columns: 3 }],
  [6, { kind: 'grid', rows: 3, columns: 2 }],
  [3, { kind: 'weighted', weights: [2, 1, 1], phase1: 3, phase2: 2 }],
  [4, { kind: 'weighted', weights: [2, 1, 1, 1], phase1: 3, phase2: 3 }],
  [5, { kind: 'weighted', weights: [3, 2, 2, 1, 1], phase1: 4, phase2: 6 }],
];

/** For one seed in four, draws a non-majority quorum system and its number of acceptors. */
export function drawQuorums(prng: Prng): { readonly acceptors: number; readonly quorums: SimQuorums } | undefined {
  if (!prng.chance(0.25)) return undefined;
  const [acceptors, quorums] = prng.pick(SYSTEMS);
  return { acceptors, quorums };
}

/** Draws a quorum system for the given number of acceptors: majorities half of the time. */
export function drawQuorumsOf(prng: Prng, acceptors: number): SimQuorums {
  const others = SYSTEMS.flatMap(([size, quorums]) => (size === acceptors ? quorums : []));
  return prng.chance(0.5) ? { kind: 'majority' } : prng.pick(others);
}

/** Parses a configuration's quorum setting, such as `sizes:3,2`, into its quorum sets. */
export function setsOfSetting(setting: string, acceptors: number): QuorumSets {
  const [kind, ...fields] = setting.split(':');
  const [phase1 = 0, phase2 = 0] = (fields.at(-1) ?? '').split(/[,x]/).map(Number);
  if (kind === 'majority') return new QuorumSets(acceptors, { kind });
  if (kind === 'sizes') return new QuorumSets(acceptors, { kind, phase1, phase2 });
  if (kind === 'grid') return new QuorumSets(acceptors, { kind, rows: phase1, columns: phase2 });
  const weights = (fields[0] ?? '').split(',').map((each) => Number(each.split('=')[1]));
  return new QuorumSets(acceptors, { kind: 'weighted', weights, phase1, phase2 });
}

/** Formats a quorum system as the setting that the production code parses, for the acceptors with these ids. */
export function settingOf(quorums: SimQuorums, ids: readonly number[]): string {
  switch (quorums.kind) {
    case 'majority':
      return 'majority';
    case 'sizes':
      return `sizes:${quorums.phase1},${quorums.phase2}`;
    case 'grid':
      return `grid:${quorums.rows}x${quorums.columns}`;
    case 'weighted':
      return `weighted:${quorums.weights.map((weight, i) => `${ids[i] ?? 0}=${weight}`).join(',')}:${quorums.phase1},${quorums.phase2}`;
  }
}

/** All quorums of a system. A set of acceptors is a bit mask of their positions. */
export class QuorumSets {
  readonly #phase1: ReadonlySet<number>;
  readonly #phase2: ReadonlySet<number>;
  readonly #fast: ReadonlySet<number>;
  /** The number of acceptor losses that the system always survives, whichever acceptors are lost. */
  readonly losses: number;

  constructor(acceptors: number, quorums: SimQuorums) {
    const sets = Array.from({ length: 2 ** acceptors }, (_, bits) =>
      Array.from({ length: acceptors }, (_each, position) => position).filter(
        (position) => Math.floor(bits / 2 ** position) % 2 === 1,
      ),
    );
    const pick = (is: (set: readonly number[]) => boolean): Set<number> =>
      new Set(sets.filter(is).map((set) => set.reduce((sum, position) => sum + 2 ** position, 0)));
    const [is1, is2] = rulesOf(acceptors, quorums);
    this.#phase1 = pick(is1);
    this.#phase2 = pick(is2);
    this.#fast = leastFast(acceptors, quorums, this.#phase1);
    this.losses = acceptors - 1 - Math.max(...sets.filter((set) => !this.isCore(set)).map((set) => set.length));
  }

  isPhase1(members: number): boolean {
    return this.#phase1.has(members);
  }

  isPhase2(members: number): boolean {
    return this.#phase2.has(members);
  }

  isFast(members: number): boolean {
    return this.#fast.has(members);
  }

  /** Whether the acceptors at these positions form both a phase-1 and a phase-2 quorum. */
  isCore(positions: readonly number[]): boolean {
    const members = positions.reduce((sum, position) => sum + 2 ** position, 0);
    return this.isPhase1(members) && this.isPhase2(members);
  }
}

/**
 * Returns the fast quorums: all sets that reach the smallest size or weight at which any two of them and any phase-1
 * quorum share an acceptor.
 */
function leastFast(acceptors: number, quorums: SimQuorums, phase1: ReadonlySet<number>): ReadonlySet<number> {
  const weights = quorums.kind === 'weighted' ? quorums.weights : Array.from({ length: acceptors }, () => 1);
  const all = Array.from({ length: 2 ** acceptors }, (_, members) => members);
  const weigh = (members: number): number =>
    weights.reduce((sum, weight, position) => sum + (Math.floor(members / 2 ** position) % 2) * weight, 0);
  for (let least = 1; ; least++) {
    const sets = all.filter((members) => weigh(members) >= least);
    const meet = (a: number): boolean => sets.every((b) => [...phase1].every((q) => (a & b & q) !== 0));
    if (sets.every(meet)) return new Set(sets);
  }
}

type Is = (set: readonly number[]) => boolean;

function rulesOf(acceptors: number, quorums: SimQuorums): readonly [Is, Is] {
  switch (quorums.kind) {
    case 'majority':
      return [(set) => set.length * 2 > acceptors, (set) => set.length * 2 > acceptors];
    case 'sizes':
      return [(set) => set.length >= quorums.phase1, (set) => set.length >= quorums.phase2];
    case 'grid': {
      const columns = Array.from({ length: quorums.columns }, (_, column) => column);
      const inColumn = (set: readonly number[], column: number): number =>
        set.filter((position) => position % quorums.columns === column).length;
      return [
        (set) => columns.every((column) => inColumn(set, column) > 0),
        (set) => columns.some((column) => inColumn(set, column) === quorums.rows),
      ];
    }
    case 'weighted': {
      const weight = (set: readonly number[]): number =>
        set.reduce((sum, position) => sum + (quorums.weights[position] ?? 0), 0);
      return [(set) => weight(set) >= quorums.phase1, (set) => weight(set) >= quorums.phase2];
    }
  }
}
