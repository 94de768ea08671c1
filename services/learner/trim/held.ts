/**
 * Tells all acceptors what this learner's disk holds: this allows them to drop votes. Only durable slots are reported, a few times
 * a second, and only for logs that changed.
 */
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Acceptors } from '../acceptors.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { StoppedLogs } from '../stopped.ts';

/** Reports to an acceptor that has connected, at once and with each tick. Those of 100,000 logs would hold up both processes. */
const TOLD_AT_ONCE = 2_000;

export class HeldReports {
  readonly #store: Replica;
  readonly #agreement: Agreement;
  readonly #acceptors: Acceptors;
  readonly #stopped: StoppedLogs;
  readonly #changed = new Set<string>();
  /** What each acceptor is still to hear since it connected, by position. */
  readonly #untold = new Map<number, Iterator<readonly [log: string, held: number], void>>();
  /** The logs that reports call stopped. */
  readonly #irreparable = new Set<string>();

  constructor(store: Replica, agreement: Agreement, acceptors: Acceptors, stopped: StoppedLogs) {
    this.#store = store;
    this.#agreement = agreement;
    this.#acceptors = acceptors;
    this.#stopped = stopped;
  }

  /** The report for this log is out of date. */
  changed(log: string): void {
    this.#changed.add(log);
  }

  /** Reports all logs to an acceptor that has just connected. */
  tellAll(acceptor: number): void {
    this.#untold.set(acceptor, this.#all());
    this.#tellMore(acceptor);
  }

  /** Each is read when its turn comes, so it is never older than a report that `tick` has sent. */
  *#all(): Iterator<readonly [string, number], void> {
    for (const log of this.#stopped.names()) if ((this.#store.progress(log)?.held ?? 0) === 0) yield [log, 0];
    for (const { log, held } of this.#store.logs()) if (held > 0) yield [log, held];
  }

  #tellMore(acceptor: number): void {
    const untold = this.#untold.get(acceptor);
    for (let count = 0; count < TOLD_AT_ONCE; count++) {
      const next = untold?.next().value;
      if (next === undefined) return void this.#untold.delete(acceptor);
      this.#tell(acceptor, ...next);
    }
  }

  /** Call a few times a second after a change, and while it returns true. */
  tick(): boolean {
    for (const log of this.#stopped.takeChanged()) {
      if (this.#stopped.isIrreparable(log) === this.#irreparable.has(log)) continue;
      if (!this.#irreparable.delete(log)) this.#irreparable.add(log);
      this.#changed.add(log);
    }
    for (const log of this.#changed) {
      const held = this.#store.progress(log)?.held ?? 0;
      for (const { position } of this.#acceptors.all) this.#tell(position, log, held);
    }
    this.#changed.clear();
    for (const acceptor of this.#untold.keys()) this.#tellMore(acceptor);
    return this.#untold.size > 0;
  }

  #tell(acceptor: number, log: string, held: number): void {
    const report = { kind: 'held', log, held, agreed: this.#agreement.agreed(log, held) } as const;
    this.#acceptors.send(acceptor, this.#irreparable.has(log) ? { ...report, isStopped: true } : report);
  }
}
