/**
 * Reports to the acceptors how much of each log is durable at this learner (`held`), which lets them trim their votes.
 * Reports go out a few times a second, and only for logs that changed.
 */
import type { Replica } from '#shared/replica/replica.ts';
import type { Acceptors } from '../acceptors.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { FollowedLogs } from '../followed-logs.ts';

/**
 * Maximum number of reports sent at once to a newly connected acceptor. Sending those of 100,000 logs together would
 * block both processes.
 */
const REPORTS_AT_ONCE = 2_000;

interface Node {
  readonly replica: Replica;
  readonly agreement: Agreement;
  readonly acceptors: Acceptors;
  readonly followed: FollowedLogs;
}

export class HeldReports {
  readonly #node: Node;
  readonly #changed = new Set<string>();
  /** For each newly connected acceptor, by position: an iterator over the reports that it has yet to receive. */
  readonly #unsent = new Map<number, Iterator<readonly [log: string, held: number], void>>();

  constructor(node: Node) {
    this.#node = node;
  }

  /** Marks a log to be reported to all acceptors in the next tick. */
  changed(log: string): void {
    this.#changed.add(log);
  }

  /** Reports all logs to an acceptor that has just connected. */
  reportAll(acceptor: number): void {
    this.#unsent.set(acceptor, this.#all());
    this.#reportMore(acceptor);
  }

  /**
   * Iterates over the durable positions of all logs. Each is read only when it is about to be sent, so it is never
   * older than a report that `tick` has already sent.
   */
  *#all(): Iterator<readonly [string, number], void> {
    for (const log of this.#node.followed.stoppedNames())
      if ((this.#node.replica.progress(log)?.held ?? 0) === 0) yield [log, 0];
    for (const { log, held } of this.#node.replica.logs()) if (held > 0) yield [log, held];
  }

  #reportMore(acceptor: number): void {
    const unsent = this.#unsent.get(acceptor);
    for (let count = 0; count < REPORTS_AT_ONCE; count++) {
      const next = unsent?.next().value;
      if (next === undefined) return void this.#unsent.delete(acceptor);
      this.#report(acceptor, ...next);
    }
  }

  /** Sends the pending reports. Call this a few times a second after a change, and for as long as it returns true. */
  tick(): boolean {
    for (const log of this.#changed) {
      const held = this.#node.replica.progress(log)?.held ?? 0;
      for (const { position } of this.#node.acceptors.all) this.#report(position, log, held);
    }
    this.#changed.clear();
    for (const acceptor of this.#unsent.keys()) this.#reportMore(acceptor);
    return this.#unsent.size > 0;
  }

  #report(acceptor: number, log: string, held: number): void {
    const report = { kind: 'held', log, held, agreed: this.#node.agreement.agreed(log, held) } as const;
    this.#node.acceptors.send(
      acceptor,
      this.#node.followed.find(log)?.isIrreparable === true ? { ...report, isStopped: true } : report,
    );
  }
}
