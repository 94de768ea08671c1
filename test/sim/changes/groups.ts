/** Seeds with groups: an operator moves the store between two groups of learners, and a whole group is lost in the middle (R19). */
import { isProbeLog } from '#shared/base/limits.ts';
import { DEFAULT_GROUP } from '#shared/membership/groups.ts';
import type { Prng } from '../../support/prng.ts';
import type { SimLearner } from '../learner.ts';
import type { World } from '../node.ts';
import type { Doing, Part, Setup } from '../plan.ts';
import { STORE } from '../store/node.ts';
import { AGAIN_MS, changeList } from './list.ts';

export type GroupDoing =
  /**
   * An operator starts moving the store to the other group, and after `ms` finishes or cancels the move, whether or not
   * the copy is done. With `loss`, all learners of one group crash once the move has begun. With `hasDisks` they also
   * lose their disks, provided that the other group holds all their values.
   */
  | {
      readonly kind: 'move-store';
      readonly ms: number;
      readonly isCalledOff: boolean;
      readonly loss?: { readonly of: 'old' | 'new'; readonly ms: number; readonly hasDisks: boolean };
    }
  /** The fifth learner restarts in the other group. */
  | { readonly kind: 'regroup' };

type Move = Extract<GroupDoing, { kind: 'move-store' }>;

const OTHER_GROUP = 'other';
/** Faults that recover from another learner's disk. Losing a group's disks does too, so a plan never combines them. */
const DISK_FAULTS: ReadonlySet<string> = new Set(['wipe-learner', 'rot', 'lose-zone']);

/** Whether the seed has learner groups: one seed in eleven, excluding the first twenty and the pinned seeds. */
export function hasGroups(seed: number): boolean {
  return seed > 20 && seed % 11 === 6;
}

/** Returns a learner's initial group. Groups alternate by id, so in seeds with zones each group spans two zones. */
export function firstGroupOf(learner: number): string {
  return learner % 2 === 1 ? DEFAULT_GROUP : OTHER_GROUP;
}

export function drawMoves(prng: Prng, setup: Setup, parts: readonly Part[]): Part[] {
  const mayLoseDisks = !parts.some(({ kind }) => DISK_FAULTS.has(kind));
  const moves = Array.from({ length: prng.pick([1, 2, 4]) }, (): Part => {
    const loss = {
      of: prng.pick(['old', 'new'] as const),
      ms: prng.pick([500, 3_000]),
      hasDisks: mayLoseDisks && prng.chance(0.5),
    };
    const move = { kind: 'move-store', ms: prng.pick([0, 0, 300, 1_500]), isCalledOff: prng.chance(0.2) } as const;
    return { at: setup.faultsMs * (0.2 + 0.7 * prng.next()), ...move, ...(prng.chance(0.5) && { loss }) };
  });
  const regroups = setup.learners === 5 && prng.chance(0.5);
  return [...moves, ...(regroups ? [{ at: prng.next() * setup.faultsMs, kind: 'regroup' } as const] : [])];
}

export class GroupOperator {
  /** The group that holds the store; updated when a move is finished or cancelled. */
  group = DEFAULT_GROUP;
  readonly #world: World;
  readonly #prng: Prng;
  readonly #do: (doing: Doing) => void;
  /** Queued moves; the first is in progress. */
  readonly #moves: Move[] = [];
  #refusal = '';

  /** `act` carries out any other kind of plan part, such as a crash. */
  constructor(world: World, act: (doing: Doing) => void) {
    this.#world = world;
    this.#prng = world.stream('groups');
    this.#do = act;
  }

  /** Describes what the operator is still waiting for; undefined when everything is done. */
  get unfinished(): string | undefined {
    if (this.#moves.length > 0) return `the store is not moved. ${this.#refusal}`;
    const keeper = this.#world.learners.find((learner) => learner.group !== this.group && learner.keeps(STORE));
    return keeper && `${keeper.name} keeps the store of another group`;
  }

  do(part: GroupDoing): void {
    if (part.kind === 'regroup') return this.#regroup(this.#world.learners[4] as SimLearner);
    if (this.#moves.push(part) === 1) this.#move(part);
  }

  #regroup(learner: SimLearner): void {
    this.#world.count('a learner changes its group');
    this.#do({ kind: 'crash', node: learner.name, how: 'kill', ms: 50 });
    learner.group = OTHER_GROUP;
  }

  #move({ ms, isCalledOff, loss }: Move): void {
    const [from, to] = [this.group, this.group === DEFAULT_GROUP ? OTHER_GROUP : DEFAULT_GROUP];
    const finish = (): void => {
      this.group = isCalledOff ? from : to;
      this.#place([this.group], () => {
        this.#world.count(isCalledOff ? 'a move is called off' : 'a store is moved');
        this.#moves.shift();
        if (this.#moves[0] !== undefined) this.#move(this.#moves[0]);
      });
    };
    this.#place([from, to], (list) => {
      if (loss !== undefined) this.#lose(loss.of === 'old' ? from : to, loss, list);
      this.#world.schedule.after(ms, finish);
    });
  }

  #place(groups: readonly string[], then: (list: number) => void): void {
    const change = { place: [{ log: STORE, groups }] };
    changeList(
      this.#world,
      this.#prng,
      change,
      ({ number }) => then(number),
      (why) => (this.#refusal = why),
    );
  }

  #lose(group: string, { of, ms, hasDisks }: NonNullable<Move['loss']>, list: number): void {
    const { learners, oracle, schedule } = this.#world;
    const lost = learners.filter((learner) => learner.group === group);
    const others = learners.filter((learner) => learner.group !== group);
    this.#world.count(`the ${of} group goes down`);
    for (const { name } of lost) this.#do({ kind: 'crash', node: name, how: 'power', ms });
    const isSafe = (log: string): boolean =>
      others.some((other) => lost.every((each) => other.durable(log) >= each.durable(log)));
    const look = (): void => {
      if (lost.some(({ isUp }) => isUp)) return;
      // A learner with a different member list may be about to drop the store because the crashed learners reported
      // that they hold it. Do not wipe their disks in that case.
      const mayLose = others.every((other) => other.memberList === list);
      if (!mayLose || ![...oracle.logs].every((log) => isProbeLog(log) || isSafe(log)))
        return schedule.after(AGAIN_MS, look);
      this.#world.count(`the ${of} group loses its disks`);
      for (const learner of lost) learner.wipe();
    };
    if (hasDisks) look();
  }
}
