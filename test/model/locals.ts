/**
 * The states of single nodes ("locals"). A world has few of these and many combinations of them, so each transition is
 * computed once by the production state machine and then cached. Machines are never cloned: a state is recreated by
 * replaying its history on a new one.
 */
import { canonical } from './canonical.ts';
import type { Deed, Outcome } from './deeds.ts';
import type { ModelNode } from './nodes.ts';

export interface Local {
  readonly id: number;
  readonly table: LocalTable;
  /** The state, and the action, by which this state was first reached. */
  readonly parent: Local | undefined;
  readonly deed: number;
  /** Ids of the actions that are possible in this state, other than receiving a message. */
  readonly offers: readonly number[];
  /** Cached transitions by action id; untried actions have no entry. */
  readonly next: Step[];
  /** The corresponding state under each permutation of the acceptors (see symmetry.ts). */
  readonly mirrored: Local[];
}

export interface Step extends Outcome {
  readonly to: Local;
  /** Cached packet ids for `outs`, by the index of the sending node. */
  readonly packets: (readonly number[] | undefined)[];
  isChecked: boolean;
}

/** Assigns a number to each distinct action of a world. */
export class Deeds {
  readonly all: Deed[] = [];
  readonly #ids = new Map<string, number>();

  id(deed: Deed): number {
    const key = canonical(deed);
    let id = this.#ids.get(key);
    if (id === undefined) this.#ids.set(key, (id = this.all.push(deed) - 1));
    return id;
  }

  get(id: number): Deed {
    return this.all[id] as Deed;
  }
}

/** The known states of one kind of node, shared by nodes that differ only in their index. */
export class LocalTable {
  readonly all: Local[] = [];
  readonly #byKey = new Map<string, Local>();
  readonly #create: () => ModelNode;
  readonly #deeds: Deeds;
  readonly root: Local;

  constructor(create: () => ModelNode, deeds: Deeds) {
    this.#create = create;
    this.#deeds = deeds;
    this.root = this.#intern(create(), undefined, -1);
  }

  #intern(node: ModelNode, parent: Local | undefined, deed: number): Local {
    const key = node.key();
    const known = this.#byKey.get(key);
    if (known !== undefined) return known;
    const offers = node.offers().map((offer) => this.#deeds.id(offer));
    const local: Local = { id: this.all.length, table: this, parent, deed, offers, next: [], mirrored: [] };
    this.all.push(local);
    this.#byKey.set(key, local);
    return local;
  }

  /** Returns a new node in the given state, by replaying its history. */
  async nodeAt(local: Local): Promise<ModelNode> {
    const node = this.#create();
    for (const past of historyOf(local)) await node.do(this.#deeds.get(past));
    return node;
  }

  /** Returns the transition for an action, running the state machine unless it is cached. */
  async step(from: Local, deed: number): Promise<Step> {
    const known = from.next[deed];
    if (known !== undefined) return known;
    const node = await this.nodeAt(from);
    const outcome = await node.do(this.#deeds.get(deed));
    const to = outcome.complaint === undefined ? this.#intern(node, from, deed) : from;
    const step: Step = { ...outcome, to, packets: [], isChecked: false };
    from.next[deed] = step;
    return step;
  }
}

export function historyOf(local: Local): number[] {
  const deeds: number[] = [];
  for (let at = local; at.parent !== undefined; at = at.parent) deeds.push(at.deed);
  return deeds.reverse();
}
