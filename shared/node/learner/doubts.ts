/** What one acceptor says of a floor or a log, held against what the others say. */
import type { Learner } from '../../paxos/learner.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Log } from '../../ports/telemetry.ts';
import type { LearnerStore } from '../../replica/store.ts';
import type { Acceptors } from './acceptors.ts';
import type { Applier } from './applier.ts';
import type { Copying } from './copying.ts';
import type { StoppedLogs } from './stopped.ts';

/** An acceptor serves only some dozen fetches of a learner at a time. */
const FLOORS_AT_ONCE = 16;
const WARN_MS = 60_000;

interface Parts {
  readonly machine: Learner;
  readonly applier: Applier;
  readonly acceptors: Acceptors;
  readonly store: LearnerStore;
  readonly stopped: StoppedLogs;
  isLost(log: string): boolean;
}

interface Ports {
  readonly clock: Clock;
  readonly log: Log;
  readonly copying: Copying;
  /** The logs of which other learners are to give slots. */
  readonly copied: Map<string, number>;
}

export class Doubts {
  readonly #node: Parts;
  readonly #ports: Ports;
  /** How many of the logs that are held up have had their turn in `askForFloors`. */
  #floorsAsked = 0;
  #warnsAt = -Infinity;

  constructor(node: Parts, ports: Ports) {
    this.#node = node;
    this.#ports = ports;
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

  /** See `DeniedLogs`. A copy that is under way would leave a record of its failure behind. */
  forgetDenied(): void {
    const { machine, applier, acceptors } = this.#node;
    const { clock, copying, copied } = this.#ports;
    const denied = machine.denied
      .excess()
      .filter(({ log, floor }) => !copying.running.has(log) && (floor === 0 || this.#node.isLost(log)));
    for (const { log } of denied) {
      copying.forget(log);
      copied.delete(log);
      applier.post({ kind: 'denied', log });
    }
    const [first] = denied;
    if (first === undefined || clock.now() < this.#warnsAt) return;
    this.#warnsAt = clock.now() + WARN_MS;
    this.#ports.log.warn(
      { acceptor: acceptors.all[first.acceptor]?.id, log: first.log, logs: denied.length, limit: machine.denied.max },
      'one acceptor names logs of which a quorum has nothing, and this start of the learner finishes no more of those. Nothing is chosen in them, so they are forgotten. If this repeats, examine that acceptor',
    );
  }
}
