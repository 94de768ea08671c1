/** What one acceptor says of a floor, held against what the others say. */
import type { Learner } from '../../paxos/learner.ts';
import type { LearnerStore } from '../../replica/store.ts';
import type { Acceptors } from './acceptors.ts';
import type { Applier } from './applier.ts';
import type { StoppedLogs } from './stopped.ts';

/** An acceptor serves only some dozen fetches of a learner at a time. */
const FLOORS_AT_ONCE = 16;

interface Parts {
  readonly machine: Learner;
  readonly applier: Applier;
  readonly acceptors: Acceptors;
  readonly store: LearnerStore;
  readonly stopped: StoppedLogs;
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

  /**
   * Logs whose floor does not count for readiness, because a quorum still has all that is not on disk here. Only those of
   * `askForFloors`: for any other log, what the quorum said may be old.
   */
  keptByAcceptors(): Set<string> {
    const { answering } = this.#node.acceptors;
    const isKept = (log: string): boolean =>
      this.#node.machine.isKept(log, this.#node.store.progress(log)?.held ?? 0, answering);
    return new Set(this.#node.applier.withoutFetches().filter((log) => isKept(log) && !this.#node.stopped.has(log)));
  }
}
