/**
 * A "world" is a small cluster for the model checker: its nodes, and limits on what may happen. worlds.ts lists them.
 */
import type { AcceptorRecord } from '#shared/paxos/messages.ts';
import type { QuorumSystem } from '#shared/paxos/quorum/quorum.ts';
import { Actions, LocalTable } from './locals.ts';
import type { Needed } from './record.ts';
import { AcceptorInWorld, LearnerInWorld, ProposerInWorld, type ProposerLimits } from './nodes.ts';

export interface World {
  readonly name: string;
  /** A one-line description for `--list`. */
  readonly about: string;
  readonly quorum: QuorumSystem;
  /** The quorum sizes that the checker uses to decide what is chosen. */
  readonly needed: Needed;
  readonly proposers: readonly ProposerLimits[];
  readonly learners: number;
  /** Whether the first acceptor may crash once. Acceptors are interchangeable, so this covers a crash of any one. */
  readonly acceptorCrashes: boolean;
  /** The number of acceptors, counted from the last, that never receive any message. */
  readonly down: number;
  /**
   * Messages of these kinds are always lost, which restricts the search to a smaller subset of the possible histories.
   */
  readonly loses: readonly ('rejected' | 'tell')[];
  /** Coverage events that the search must reach to be meaningful. */
  readonly sometimes: readonly string[];
  /**
   * Set after a reconfiguration: the records that each acceptor has inherited. Acceptors with the same records must be
   * adjacent.
   */
  readonly inherited?: readonly (readonly AcceptorRecord[])[];
  /** If true, the world takes long and runs only with `--all` or by name. */
  readonly isLarge: boolean;
}

/**
 * The nodes of a world, as one state table per node index: acceptors first, then proposers, then learners.
 * Interchangeable acceptors share a table.
 */
export class Cast {
  readonly actions = new Actions();
  readonly tables: readonly LocalTable[];
  readonly acceptors: number;
  readonly learnersFrom: number;
  /** All permutations that exchange only interchangeable acceptors. */
  readonly permutations: readonly (readonly number[])[];

  constructor(world: World) {
    const { quorum, proposers, learners, acceptorCrashes, down } = world;
    this.acceptors = quorum.size;
    this.learnersFrom = quorum.size + proposers.length;
    const { inherited = [] } = world;
    const tables: LocalTable[] = [];
    for (let i = 0; i < quorum.size; i++) {
      const alike = i < quorum.size - down && inherited[i] === inherited[i - 1] ? tables[i - 1] : undefined;
      tables.push(alike ?? new LocalTable(() => new AcceptorInWorld(false, inherited[i]), this.actions));
    }
    if (acceptorCrashes) tables[0] = new LocalTable(() => new AcceptorInWorld(true), this.actions);
    for (const [position, limits] of proposers.entries())
      tables.push(new LocalTable(() => new ProposerInWorld(position, quorum, limits), this.actions));
    for (let i = 0; i < learners; i++) tables.push(new LocalTable(() => new LearnerInWorld(quorum), this.actions));
    this.tables = tables;
    this.permutations = permutationsOf(quorum.size).filter((p) => p.every((to, from) => tables[to] === tables[from]));
  }

  /** Converts a node index to the node's position within its role. */
  positionOf(place: number): number {
    if (place < this.acceptors) return place;
    return place < this.learnersFrom ? place - this.acceptors : place - this.learnersFrom;
  }

  nameOf(place: number): string {
    const kind = place < this.acceptors ? 'acceptor' : place < this.learnersFrom ? 'proposer' : 'learner';
    return `${kind} ${this.positionOf(place) + 1}`;
  }
}

/** Returns all permutations of n positions, starting with the identity. */
function permutationsOf(n: number): number[][] {
  if (n === 0) return [[]];
  return permutationsOf(n - 1).flatMap((p) =>
    Array.from({ length: n }, (_, i) => [...p.slice(0, n - 1 - i), n - 1, ...p.slice(n - 1 - i)]),
  );
}
