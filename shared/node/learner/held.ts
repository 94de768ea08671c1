/**
 * Tells all acceptors what this learner's disk holds: this allows them to drop votes. Only durable slots are reported, a few times
 * a second, and only for logs that changed.
 */
import type { LearnerStore } from '../../replica/store.ts';
import type { Acceptors } from './acceptors.ts';
import type { Agreement } from './agreement.ts';
import type { StoppedLogs } from './stopped.ts';

export class HeldReports {
  readonly #store: LearnerStore;
  readonly #agreement: Agreement;
  readonly #acceptors: Acceptors;
  readonly #stopped: StoppedLogs;
  readonly #changed = new Set<string>();
  /** The logs that reports call stopped. */
  #unmendable = new Set<string>();

  constructor(store: LearnerStore, agreement: Agreement, acceptors: Acceptors, stopped: StoppedLogs) {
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
    const logs = new Map(this.#stopped.list().map(({ log }) => [log, 0]));
    for (const { log, held } of this.#store.logs()) if (held > 0) logs.set(log, held);
    for (const [log, held] of logs) this.#tell(acceptor, log, held);
  }

  /** Call a few times a second. */
  tick(): void {
    const [before, now] = [this.#unmendable, this.#stopped.unmendable()];
    for (const log of [...before, ...now]) if (before.has(log) !== now.has(log)) this.#changed.add(log);
    this.#unmendable = now;
    for (const log of this.#changed) {
      const held = this.#store.progress(log)?.held ?? 0;
      for (const { position } of this.#acceptors.all) this.#tell(position, log, held);
    }
    this.#changed.clear();
  }

  #tell(acceptor: number, log: string, held: number): void {
    const report = { kind: 'held', log, held, agreed: this.#agreement.agreed(log, held) } as const;
    this.#acceptors.send(acceptor, this.#unmendable.has(log) ? { ...report, isStopped: true } : report);
  }
}
