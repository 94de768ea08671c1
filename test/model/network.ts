/**
 * The network, modelled as a set of messages that only grows. Any message may be delivered at any time, repeatedly, or
 * never. Loss, duplication and delay therefore need no actions of their own, and resending a message changes nothing.
 */
import { canonical } from './canonical.ts';
import type { Out } from './actions.ts';
import type { Step } from './locals.ts';
import { reportedIn, valuesIn, type Packet } from './record.ts';
import type { Cast, World } from './world.ts';

export class Network {
  readonly packets: Packet[] = [];
  /** By packet id: the id of the action that delivers it, or −1 for a packet that is only recorded. */
  readonly actions: number[] = [];
  readonly #ids = new Map<string, number>();
  readonly #mirrored: number[][];
  readonly #world: World;
  readonly #cast: Cast;

  constructor(world: World, cast: Cast) {
    this.#world = world;
    this.#cast = cast;
    this.#mirrored = cast.permutations.map(() => []);
  }

  /** Returns the packet ids, one per receiver, for a message sent by the node at index `place`. */
  packetsOf(place: number, out: Out): number[] {
    return this.#receivers(place, out).map((to) => this.#intern(place, to, out.body));
  }

  /** Returns the ids of all packets that the node at index `place` sends in a step. */
  packetsAt(place: number, step: Step): readonly number[] {
    return (step.packets[place] ??= step.outs.flatMap((out) => this.packetsOf(place, out)));
  }

  #receivers(place: number, out: Out): number[] {
    const { acceptors, learnersFrom, tables } = this.#cast;
    const isFromAcceptor = place < acceptors;
    if (out.to === 'record') {
      if (out.body.kind !== 'votes' || learnersFrom === tables.length) return [-1];
      return Array.from({ length: tables.length - learnersFrom }, (_, i) => learnersFrom + i);
    }
    if (this.#world.loses.some((kind) => kind === out.body.kind)) return [];
    if (out.to === 'all') return Array.from({ length: acceptors - this.#world.down }, (_, i) => i);
    return [isFromAcceptor ? acceptors + out.to : out.to];
  }

  #intern(from: number, to: number, body: Packet['body']): number {
    const key = `${from}>${to} ${canonical(body)}`;
    const known = this.#ids.get(key);
    if (known !== undefined) return known;
    const id = this.packets.length;
    this.packets.push({ id, from, to, body, values: valuesIn(body), reported: reportedIn(body) });
    this.#ids.set(key, id);
    const hear = { kind: 'hear', from: this.#cast.positionOf(from), body } as const;
    this.actions.push(to < 0 ? -1 : this.#cast.actions.id(hear));
    return id;
  }

  get(ids: readonly number[]): Packet[] {
    return ids.map((id) => this.packets[id] as Packet);
  }

  /** Returns the id of the corresponding packet under a permutation of the acceptors. */
  mirror(permutation: number, id: number): number {
    const row = this.#mirrored[permutation] as number[];
    const known = row[id];
    if (known !== undefined) return known;
    const { from, to, body } = this.packets[id] as Packet;
    const order = this.#cast.permutations[permutation] as readonly number[];
    return (row[id] = this.#intern(order[from] ?? from, order[to] ?? to, body));
  }
}
