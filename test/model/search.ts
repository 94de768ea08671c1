/**
 * Breadth-first search over all states of a small world. A state consists of the nodes' states and the set of sent
 * messages. Three reductions shrink the search without missing any behaviour:
 *
 * - A node's silent steps (which send nothing) are postponed until just before it sends a message. No other node can
 *   observe them, and the messages that it receives stay available. So a move is some silent steps of one node plus one
 *   that sends (`Closure`).
 * - A reply that does not change its sender, such as a rejection or a duplicate, is sent immediately. Its delivery can
 *   still be delayed.
 * - States that differ only in the order of the acceptors are merged. Acceptors run the same code and do not know their
 *   position, so this is sound if proposers and learners treat all positions alike. That is verified for each of their
 *   steps under every permutation, and a difference ends the search with an error.
 */
import { setImmediate } from 'node:timers/promises';
import { Closures, type Closure, type Emission } from './closure.ts';
import type { Local, Step } from './locals.ts';
import { Network } from './network.ts';
import { judge, judgeClaim } from './record.ts';
import { Seen } from './seen.ts';
import { Symmetry } from './symmetry.ts';
import { Cast, type World } from './world.ts';

/** The state of each node by index ("place"), and the sorted ids of all packets sent. */
export interface State {
  readonly nodes: readonly Local[];
  readonly sent: readonly number[];
}

export interface Options {
  /** The search stops, incomplete, after this many states. */
  readonly statesMax: number;
  readonly symmetry: boolean;
  readonly onProgress: (progress: Progress) => void;
  /** Called once for every state. */
  readonly onState?: (state: State, search: Search, id: number) => void;
}

export interface Progress {
  readonly states: number;
  readonly depth: number;
  readonly frontier: number;
}

/** A sequence of actions of one node. */
export interface Move {
  readonly place: number;
  readonly actions: readonly number[];
}

export interface Violation {
  readonly complaint: string;
  readonly moves: readonly Move[];
}

export interface Result {
  readonly states: number;
  /** The greatest number of moves needed to reach any state by its shortest path. */
  readonly depth: number;
  readonly moves: number;
  /** The number of distinct single-node states, including those reached by silent steps. */
  readonly locals: number;
  readonly messages: number;
  readonly isExhausted: boolean;
  /** The coverage events reached, each with the number of moves after which it first happened. */
  readonly met: ReadonlyMap<string, number>;
  readonly violation: Violation | undefined;
}

const PROGRESS_STATES = 50_000;
const BREATH_STATES = 50;

export class Search {
  readonly world: World;
  readonly cast: Cast;
  readonly network: Network;
  readonly #options: Options;
  readonly #symmetry: Symmetry;
  readonly #closures: Closures;
  readonly #seen = new Seen();
  readonly #met = new Map<string, number>();
  /** By state id: the state from which it was first reached, and the move that led to it. */
  readonly #parents: number[] = [];
  readonly #moves: Move[] = [];
  #count = 0;
  #depth = 0;
  #next: { state: State; id: number }[] = [];
  #violation: Violation | undefined;

  constructor(world: World, options: Options) {
    this.world = world;
    this.cast = new Cast(world);
    this.network = new Network(world, this.cast);
    this.#options = options;
    this.#symmetry = new Symmetry(this.cast, this.network);
    this.#closures = new Closures(this.network, (place, local, action) => this.step(place, local, action));
  }

  get start(): State {
    return { nodes: this.cast.tables.map((table) => table.root), sent: [] };
  }

  async run(): Promise<Result> {
    let isExhausted = true;
    await this.#visit(this.start, -1, { place: -1, actions: [] });
    while (this.#next.length > 0 && !this.#isBroken && isExhausted) {
      const layer = this.#next;
      this.#next = [];
      this.#depth++;
      for (const { state, id } of layer) {
        if (!(await this.#expand(state, id))) break;
        // Yield to the event loop now and then, so that signals such as Ctrl-C are handled.
        if (id % BREATH_STATES === 0) await setImmediate();
        isExhausted = this.#seen.size < this.#options.statesMax;
        if (!isExhausted) break;
      }
    }
    const isOpen = this.#next.length > 0 || this.#isBroken;
    return {
      states: this.#seen.size,
      depth: isOpen ? this.#depth : Math.max(0, this.#depth - 1),
      moves: this.#count,
      locals: [...new Set(this.cast.tables)].reduce((sum, table) => sum + table.all.length, 0),
      messages: this.network.packets.length,
      isExhausted: isExhausted && !this.#isBroken,
      met: this.#met,
      violation: this.#violation,
    };
  }

  get #isBroken(): boolean {
    return this.#violation !== undefined;
  }

  async #visit(state: State, parent: number, move: Move): Promise<void> {
    const { state: canonical } = await this.standIn(state);
    if (!this.#seen.add(encode(canonical))) return;
    const id = this.#parents.push(parent) - 1;
    this.#moves.push(move);
    this.#next.push({ state: canonical, id });
    this.#options.onState?.(canonical, this, id);
    if (this.#seen.size % PROGRESS_STATES === 0)
      this.#options.onProgress({ states: this.#seen.size, depth: this.#depth, frontier: this.#next.length });
  }

  /** Explores every move from a state. Returns false if one breaks a rule. */
  async #expand(state: State, id: number): Promise<boolean> {
    const heard = this.#heardBy(state);
    for (let place = 0; place < state.nodes.length; place++) {
      const closure = await this.#closures.of(place, state.nodes[place] as Local, heard[place] as readonly number[]);
      if (this.#judgeSilence(state, id, place, closure)) return false;
      for (const emission of closure.emissions) {
        this.#count++;
        const move = { place, actions: emission.actions };
        const after = await this.#after(state, move, emission);
        if (after.complaint !== undefined) {
          this.#found(after.complaint, id, after.moves);
          return false;
        }
        await this.#visit(after.state, id, move);
      }
    }
    return true;
  }

  /** Returns, for each node, the ids of the packets sent to it. */
  #heardBy(state: State): number[][] {
    const heard: number[][] = state.nodes.map(() => []);
    for (const id of state.sent) {
      const to = (this.network.packets[id] as { to: number }).to;
      if (to >= 0) (heard[to] as number[]).push(id);
    }
    return heard;
  }

  /** Checks a node's silent steps and claims. Returns true if one breaks a rule. */
  #judgeSilence(state: State, id: number, place: number, closure: Closure): boolean {
    for (const mark of closure.marks) this.#mark(mark);
    if (closure.broken !== undefined) {
      this.#found(closure.broken.complaint, id, [{ place, actions: closure.broken.actions }]);
      return true;
    }
    if (closure.claims.length === 0) return false;
    const sent = this.network.get(state.sent);
    for (const { claim, actions } of closure.claims) {
      const complaint = judgeClaim(sent, claim, this.world.needed);
      if (complaint === undefined) continue;
      this.#found(complaint, id, [{ place, actions }]);
      return true;
    }
    return false;
  }

  #found(complaint: string, id: number, last: readonly Move[]): void {
    this.#violation = { complaint, moves: [...this.path(id), ...last] };
  }

  #mark(mark: string): void {
    if (!this.#met.has(mark)) this.#met.set(mark, this.#depth);
  }

  /** Returns a shortest sequence of moves from the start to a state. */
  path(id: number): Move[] {
    const moves: Move[] = [];
    for (let at = id; at > 0; at = this.#parents[at] as number) moves.push(this.#moves[at] as Move);
    return moves.reverse();
  }

  // ── moves ────────────────────────────────────────────────────────────────────────────────────────────────────────────

  /** Returns a node's transition for an action, and on first use verifies that it is symmetric in the acceptors. */
  async step(place: number, local: Local, action: number): Promise<Step> {
    const step = local.next[action] ?? (await local.table.step(local, action));
    if (!step.isChecked && this.#options.symmetry && place >= this.cast.acceptors)
      await this.#symmetry.check(local, action, step);
    step.isChecked = true;
    return step;
  }

  /**
   * Applies a move, followed by all replies that leave their acceptor unchanged. Returns the new state, any violation,
   * and the moves that led to it.
   */
  async #after(
    state: State,
    move: Move,
    emission: Emission,
  ): Promise<{ state: State; complaint: string | undefined; moves: readonly Move[] }> {
    let { complaint, sent } = this.#say(state.sent, emission.packets);
    for (const mark of emission.marks) this.#mark(mark);
    const nodes = state.nodes.map((local, at) => (at === move.place ? emission.to : local));
    const moves = [move];
    for (const answer of complaint === undefined ? await this.answersIn(nodes, sent) : []) {
      for (const mark of answer.step.marks) this.#mark(mark);
      ({ complaint, sent } = this.#say(sent, this.network.packetsAt(answer.place, answer.step)));
      if (complaint === undefined) continue;
      moves.push({ place: answer.place, actions: [answer.action] });
      break;
    }
    return { state: { nodes, sent }, complaint, moves };
  }

  /** Returns the replies that acceptors can send now without changing their state, and have not sent yet. */
  async answersIn(
    nodes: readonly Local[],
    sent: readonly number[],
  ): Promise<{ place: number; action: number; step: Step }[]> {
    const answers: { place: number; action: number; step: Step }[] = [];
    for (const id of sent) {
      const place = (this.network.packets[id] as { to: number }).to;
      if (place < 0 || place >= this.cast.acceptors) continue;
      const local = nodes[place] as Local;
      const action = this.network.actions[id] as number;
      const step = local.next[action] ?? (await this.step(place, local, action));
      if (step.to !== local || step.outs.length === 0 || step.complaint !== undefined) continue;
      if (this.network.packetsAt(place, step).some((packet) => !sent.includes(packet)))
        answers.push({ place, action, step });
    }
    return answers;
  }

  #say(sent: readonly number[], ids: readonly number[]): { sent: readonly number[]; complaint: string | undefined } {
    let all = sent;
    const before = this.network.get(sent);
    for (const id of ids) {
      const packet = this.network.packets[id] as (typeof before)[0];
      const { complaint, marks } = judge(before, packet, this.world.needed);
      if (complaint !== undefined) return { sent: all, complaint };
      for (const mark of marks) this.#mark(mark);
      if (all.includes(id)) continue;
      all = [...all, id];
      before.push(packet);
    }
    return { sent: all === sent ? sent : [...all].sort((a, b) => a - b), complaint: undefined };
  }

  /**
   * Returns the representative of all states that differ only in the order of the acceptors, and the permutation that
   * leads to it.
   */
  async standIn(state: State): Promise<{ state: State; permutation: number }> {
    return this.#options.symmetry ? this.#symmetry.canonical(state) : { state, permutation: 0 };
  }
}

export function encode({ nodes, sent }: State): Uint32Array {
  const words = new Uint32Array(nodes.length + sent.length);
  for (let i = 0; i < nodes.length; i++) words[i] = (nodes[i] as Local).id;
  words.set(sent, nodes.length);
  return words;
}
