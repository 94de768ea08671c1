/**
 * What this learner can get from other learners only. A log is *missing* while it is damaged here, or lacks values that acceptors have
 * dropped, until a copy is on disk. A missing log is *lost* once it is certain that no learner can give it (R10).
 */
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { RecordedLearner } from '../../../shared/paxos/messages.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { FollowedLogs } from '../followed-logs.ts';
import type { Copier } from './copier.ts';

export interface MissingPorts {
  /** This learner's number. */
  readonly id: number;
  /** DNS does not list a learner that is away. A learner that is not on a fixed list was taken out on purpose. */
  readonly hasDns: boolean;
  /** All other learners, connected or not. */
  readonly others: () => readonly number[];
}

interface Node {
  readonly replica: Replica;
  readonly machine: Learner;
  readonly followed: FollowedLogs;
  readonly agreement: Agreement;
  readonly copier: Copier;
  /** The learners that acceptors have recorded; undefined until a quorum has named them. */
  readonly recordedLearners: readonly RecordedLearner[] | undefined;
}

export class MissingLogs {
  readonly #node: Node;
  readonly #ports: MissingPorts;

  constructor(node: Node, ports: MissingPorts) {
    this.#node = node;
    this.#ports = ports;
  }

  /** The Paxos learner may know of a gap before it has asked for a copy. */
  has(log: string): boolean {
    return this.#node.followed.find(log)?.state === 'copying' || this.gapOf(log) !== undefined;
  }

  /** Every check of readiness asks, and there may be 100,000 logs, so the work for each one must stay small. */
  all(): string[] {
    const { machine, followed } = this.#node;
    const missing = new Set(followed.inState('copying').map(({ name }) => name));
    for (const { name } of followed.differing) if (this.has(name)) missing.add(name);
    if (machine.behind > 0) for (const { log, next, floor } of machine.belowFloor()) if (next < floor) missing.add(log);
    return [...missing];
  }

  /** The first slot that is not learned here, if acceptors have dropped it. */
  gapOf(log: string): number | undefined {
    const [status] = this.#node.machine.status([log]);
    return status !== undefined && status.next < status.floor ? status.next : undefined;
  }

  isLost(log: string, others = this.#ports.others()): boolean {
    return this.has(log) && this.#nowhere(others)(log);
  }

  lost(others = this.#ports.others()): string[] {
    return this.all().filter(this.#nowhere(others));
  }

  /** Those that are not lost, and so are worth waiting for. */
  toCopy(others = this.#ports.others()): string[] {
    const isNowhere = this.#nowhere(others);
    return this.all().filter((log) => !isNowhere(log));
  }

  /** While no other learner is known, one may still be found. */
  #nowhere(others: readonly number[]): (log: string) => boolean {
    const { agreement, copier } = this.#node;
    const areAllKnown = (others.length > 0 || agreement.isAlone) && this.whyAbsent() === undefined;
    return (log) => areAllKnown && copier.isLost(log, others);
  }

  /** R10: why a learner that is not known here may hold trimmed values, for people. Undefined if there is no such learner. */
  whyAbsent(): string | undefined {
    const { id, hasDns, others } = this.#ports;
    if (!hasDns) return undefined;
    const recorded = this.#node.recordedLearners;
    if (recorded === undefined) return 'too few acceptors have said which learners hold trimmed values';
    const known = [id, ...others()];
    const absent = recorded.find(({ learner }) => !known.includes(learner));
    if (absent === undefined) return undefined;
    return (
      `learner ${absent.learner}, which DNS does not list, may hold what is missing: start it. ` +
      `Only if its disk is lost for good, give the values up: synodctl learner forget ${absent.disk} --force`
    );
  }

  /** Why this learner cannot copy state that others have: it was started without a module. Undefined if there is nothing like that. */
  withoutModule(others = this.#ports.others()): string | undefined {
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

  /** A learner that has not answered, or that DNS does not list, may hold all that acceptors have dropped. */
  #heldElsewhere(log: string, others: readonly number[]): number {
    const { machine, agreement } = this.#node;
    const floor = machine.floor(log);
    const isAbsent = (others.length === 0 && !agreement.isAlone) || this.whyAbsent() !== undefined;
    // A learner that is not listed may hold more than acceptors have dropped.
    const absent = isAbsent ? Math.max(floor, agreement.heldByUnlisted(log)) : 0;
    return Math.max(absent, ...others.map((learner) => agreement.heldBy(learner, log) ?? floor));
  }
}
