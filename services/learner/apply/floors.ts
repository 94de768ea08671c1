/** Asks acceptors for the floors of logs that fetch nothing. */
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { Acceptors } from '../acceptors.ts';
import type { Applier } from './applier.ts';

/** An acceptor serves only some dozen fetches of a learner at a time. */
const FLOORS_AT_ONCE = 16;

interface Parts {
  readonly machine: Learner;
  readonly applier: Applier;
  readonly acceptors: Acceptors;
}

export class Floors {
  readonly #node: Parts;
  /** How many of the logs that are held up have had their turn in `askForFloors`. */
  #floorsAsked = 0;

  constructor(node: Parts) {
    this.#node = node;
  }

  /** A log that is held up, or waits behind one, fetches nothing, so it would not hear that acceptors have dropped its values. An empty fetch brings the floor. */
  askForFloors(): void {
    const logs = [...this.#node.machine.status(this.#node.applier.withoutFetches())].filter(
      ({ applied, head }) => applied <= head,
    );
    const from = this.#floorsAsked < logs.length ? this.#floorsAsked : 0;
    this.#floorsAsked = from + FLOORS_AT_ONCE;
    for (const { log, next } of logs.slice(from, this.#floorsAsked))
      for (const { position } of this.#node.acceptors.all)
        this.#node.acceptors.send(position, { kind: 'fetch', log, from: next, to: next, values: false });
  }
}
