/**
 * Tracks the logs that this learner can get only from other learners. A log is *missing* while it is damaged here, or
 * lacks values that the acceptors have trimmed, until a copy is on disk. A missing log is *lost* once it is certain
 * that no learner can supply it (R10).
 */
import { MACHINE_LOG_PREFIX } from '#shared/machine/machines.ts';
import type { Learner } from '#shared/paxos/learner.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Copier } from './copier.ts';

interface Node {
  readonly replica: Replica;
  readonly machine: Learner;
  readonly followed: FollowedLogs;
  readonly agreement: Agreement;
  readonly copier: Copier;
}

export class MissingLogs {
  readonly #node: Node;
  readonly #others: () => readonly number[];

  /** `others` returns the ids of all other learners, connected or not. */
  constructor(node: Node, others: () => readonly number[]) {
    this.#node = node;
    this.#others = others;
  }

  /** Whether a log is missing. This includes a gap that the Paxos learner has seen but not yet asked to have copied. */
  has(log: string): boolean {
    return this.#node.followed.find(log)?.state === 'copying' || this.gapOf(log) !== undefined;
  }

  /**
   * Returns all missing logs. Keep the work per log small: every readiness check calls this, and there may be 100,000
   * logs.
   */
  all(): string[] {
    const { machine, followed } = this.#node;
    const missing = new Set(followed.inState('copying').map(({ name }) => name));
    for (const { name } of followed.differing) if (this.has(name)) missing.add(name);
    if (machine.behind > 0) for (const { log, next, floor } of machine.belowFloor()) if (next < floor) missing.add(log);
    return [...missing];
  }

  /** Returns the first slot that is not learned here if the acceptors have trimmed it, and otherwise undefined. */
  gapOf(log: string): number | undefined {
    const [status] = this.#node.machine.status([log]);
    return status !== undefined && status.next < status.floor ? status.next : undefined;
  }

  isLost(log: string, others = this.#others()): boolean {
    return this.has(log) && this.#nowhere(others)(log);
  }

  lost(others = this.#others()): string[] {
    return this.all().filter(this.#nowhere(others));
  }

  /** Returns the missing logs that are not lost, so that a copy can still be expected. */
  toCopy(others = this.#others()): string[] {
    const isNowhere = this.#nowhere(others);
    return this.all().filter((log) => !isNowhere(log));
  }

  #nowhere(others: readonly number[]): (log: string) => boolean {
    const { agreement, copier } = this.#node;
    return (log) => agreement.knowsAll && copier.isLost(log, others);
  }

  /**
   * Returns a message that names a disconnected learner, which may hold the missing values (R10). Undefined if all are
   * connected.
   */
  describeAbsent(connected: readonly number[]): string | undefined {
    const absent = this.#others().find((learner) => !connected.includes(learner));
    if (absent === undefined) return undefined;
    return (
      `learner ${absent} is not connected, and may hold what is missing: start it. ` +
      `Only if its disk is lost for good, give the values up: synodctl learner forget ${absent} --force`
    );
  }

  /**
   * Returns a message if other learners have more of a state machine's log, which this learner cannot copy because it
   * was started without the module.
   */
  withoutModule(others = this.#others()): string | undefined {
    const { replica } = this.#node;
    const log = this.stoppedWithoutModule().find(
      (each) => this.#heldElsewhere(each, others) > (replica.progress(each)?.held ?? 0),
    );
    return log === undefined ? undefined : replica.missingMachine(log);
  }

  stoppedWithoutModule(): string[] {
    const { followed, replica } = this.#node;
    return followed.stoppedNames(MACHINE_LOG_PREFIX).filter((log) => !replica.hasMachine(log));
  }

  /**
   * Returns the greatest durable position of a log at other learners. One that has not reported, or is not known yet,
   * is assumed to hold everything that the acceptors have trimmed.
   */
  #heldElsewhere(log: string, others: readonly number[]): number {
    const { machine, agreement } = this.#node;
    const floor = machine.floor(log);
    return Math.max(
      agreement.knowsAll ? 0 : floor,
      ...others.map((learner) => agreement.heldBy(learner, log) ?? floor),
    );
  }
}
