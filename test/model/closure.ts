/**
 * Computes everything that one node can do with the messages sent to it so far: all silent steps (which send nothing),
 * and every step after them that sends a message.
 */
import type { Claim } from './actions.ts';
import type { Local, Step } from './locals.ts';
import type { Network } from './network.ts';

/** A sequence of silent steps followed by one step that sends messages. */
export interface Emission {
  readonly to: Local;
  readonly actions: readonly number[];
  readonly packets: readonly number[];
  readonly marks: readonly string[];
}

export interface Closure {
  readonly emissions: readonly Emission[];
  /**
   * The values that the node reports as chosen. Other nodes never see these claims, but they must be true. Each is
   * listed once, with its shortest path.
   */
  readonly claims: readonly { readonly claim: Claim; readonly actions: readonly number[] }[];
  readonly marks: readonly string[];
  readonly broken: { readonly complaint: string; readonly actions: readonly number[] } | undefined;
}

export class Closures {
  readonly #network: Network;
  readonly #step: (place: number, local: Local, action: number) => Promise<Step>;
  /** Cached closures: by node index, then by the node's state and the messages sent to it. */
  readonly #known: Map<string, Closure>[] = [];

  constructor(network: Network, step: (place: number, local: Local, action: number) => Promise<Step>) {
    this.#network = network;
    this.#step = step;
  }

  async of(place: number, local: Local, heard: readonly number[]): Promise<Closure> {
    const known = (this.#known[place] ??= new Map<string, Closure>());
    const key = `${local.id} ${heard.join()}`;
    let closure = known.get(key);
    if (closure === undefined) known.set(key, (closure = await this.#compute(place, local, heard)));
    return closure;
  }

  /** Explores breadth first, so that the recorded paths are the shortest. */
  async #compute(place: number, start: Local, heard: readonly number[]): Promise<Closure> {
    const emissions = new Map<string, Emission>();
    const claims: { claim: Claim; actions: readonly number[] }[] = [];
    const marks = new Set<string>();
    let broken: Closure['broken'];
    const reached = new Map<Local, readonly number[]>([[start, []]]);
    const hearings = heard.map((id) => this.#network.actions[id] as number);
    for (const [local, past] of reached) {
      for (const action of [...hearings, ...local.offers]) {
        const step = local.next[action] ?? (await this.#step(place, local, action));
        if (!step.isChecked) await this.#step(place, local, action);
        const actions = [...past, action];
        if (step.complaint !== undefined) broken ??= { complaint: step.complaint, actions };
        if (step.complaint !== undefined || step.isBeyond) continue;
        for (const claim of step.claims) claims.push({ claim, actions });
        const packets = this.#network.packetsAt(place, step);
        // Skip steps that leave the node unchanged; `Search.answersIn` sends their replies immediately.
        if (step.to === local && step.claims.length === 0) continue;
        if (packets.length > 0) {
          const key = `${step.to.id} ${packets.join()}`;
          if (!emissions.has(key)) emissions.set(key, { to: step.to, actions, packets, marks: step.marks });
          continue;
        }
        for (const mark of step.marks) marks.add(mark);
        if (!reached.has(step.to)) reached.set(step.to, actions);
      }
    }
    return { emissions: [...emissions.values()], claims: distinct(claims), marks: [...marks], broken };
  }
}

function distinct(claims: Closure['claims']): Closure['claims'] {
  const firstOf = ({ slot, value }: Claim): number =>
    claims.findIndex(({ claim }) => claim.slot === slot && claim.value === value);
  return claims.filter(({ claim }, at) => firstOf(claim) === at);
}
