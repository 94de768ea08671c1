/**
 * The states of single nodes ("locals"). A world has few of these and many combinations of them, so each transition is
 * computed once by the production state machine and then cached. Machines are never cloned: a state is recreated by
 * replaying its history on a new one.
 */
import { canonical } from './canonical.ts';
import type { Action, Outcome } from './actions.ts';
import type { ModelNode } from './nodes.ts';

export interface Local {
  readonly id: number;
  readonly table: LocalTable;
  /** The state, and the action, by which this state was first reached. */
  readonly parent: Local | undefined;
  readonly action: number;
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
export class Actions {
  readonly all: Action[] = [];
  readonly #ids = new Map<string, number>();

  id(action: Action): number {
    const key = canonical(action);
    let id = this.#ids.get(key);
    if (id === undefined) this.#ids.set(key, (id = this.all.push(action) - 1));
    return id;
  }

  get(id: number): Action {
    return this.all[id] as Action;
  }
}

/** The known states of one kind of node, shared by nodes that differ only in their index. */
export class LocalTable {
  readonly all: Local[] = [];
  readonly #byKey = new Map<string, Local>();
  readonly #create: () => ModelNode;
  readonly #actions: Actions;
  readonly root: Local;

  constructor(create: () => ModelNode, actions: Actions) {
    this.#create = create;
    this.#actions = actions;
    this.root = this.#intern(create(), undefined, -1);
  }

  #intern(node: ModelNode, parent: Local | undefined, action: number): Local {
    const key = node.key();
    const known = this.#byKey.get(key);
    if (known !== undefined) return known;
    const offers = node.offers().map((offer) => this.#actions.id(offer));
    const local: Local = { id: this.all.length, table: this, parent, action, offers, next: [], mirrored: [] };
    this.all.push(local);
    this.#byKey.set(key, local);
    return local;
  }

  /** Returns a new node in the given state, by replaying its history. */
  async nodeAt(local: Local): Promise<ModelNode> {
    const node = this.#create();
    for (const past of historyOf(local)) await node.do(this.#actions.get(past));
    return node;
  }

  /** Returns the transition for an action, running the state machine unless it is cached. */
  async step(from: Local, action: number): Promise<Step> {
    const known = from.next[action];
    if (known !== undefined) return known;
    const node = await this.nodeAt(from);
    const outcome = await node.do(this.#actions.get(action));
    const to = outcome.complaint === undefined ? this.#intern(node, from, action) : from;
    const step: Step = { ...outcome, to, packets: [], isChecked: false };
    from.next[action] = step;
    return step;
  }
}

export function historyOf(local: Local): number[] {
  const actions: number[] = [];
  for (let at = local; at.parent !== undefined; at = at.parent) actions.push(at.action);
  return actions.reverse();
}
