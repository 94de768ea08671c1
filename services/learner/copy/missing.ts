/**
 * What this learner can get from other learners only. A log is *missing* while it is damaged here, or lacks values that acceptors have
 * dropped, until a copy is on disk. A missing log is *lost* once it is certain that no learner can give it (R10).
 */
import { MACHINE_LOG_PREFIX } from '../../../shared/machine/machines.ts';
import type { Learner } from '../../../shared/paxos/learner.ts';
import type { RecordedLearner } from '../../../shared/paxos/messages.ts';
import type { Replica } from '../../../shared/replica/replica.ts';
import type { Agreement } from '../compare/agreement.ts';
import type { StoppedLogs } from '../stopped.ts';
import type { Copying } from './copying.ts';

export interface MissingPorts {
  /** This learner's number. */
  readonly id: number;
  /** DNS does not list a learner that is away. Whoever is not on a fixed list was taken out on purpose. */
  readonly hasDns: boolean;
  readonly store: Replica;
  readonly machine: Learner;
  readonly stopped: StoppedLogs;
  readonly agreement: Agreement;
  readonly copying: Copying;
  /** All other learners, connected or not. */
  readonly others: () => readonly number[];
  /** Those that acceptors have recorded; undefined until a quorum has named them. */
  readonly recorded: () => readonly RecordedLearner[] | undefined;
}

export class MissingLogs {
  readonly #ports: MissingPorts;
  /** By log: the slots below this one come from other learners, and are not known to be on disk yet. */
  readonly #copiedBelow = new Map<string, number>();

  constructor(ports: MissingPorts) {
    this.#ports = ports;
  }

  /** Has a log copied, of which acceptors hold nothing below `floor`. */
  copy(log: string, floor: number): void {
    this.#copiedBelow.set(log, floor);
    this.#ports.copying.ask(log);
  }

  /** The log was ended. */
  forget(log: string): void {
    this.#copiedBelow.delete(log);
    this.#ports.copying.forget(log);
  }

  has(log: string): boolean {
    const { store, machine, stopped } = this.#ports;
    const isSaved = (store.progress(log)?.held ?? 0) >= Math.min(this.#copiedBelow.get(log) ?? 0, machine.floor(log));
    if (isSaved) this.#copiedBelow.delete(log);
    if (stopped.isDamaged(log)) return true;
    // What is not on disk yet is gone if this process dies, and then nobody may have it.
    if (!isSaved) return !stopped.has(log);
    return this.gapOf(log) !== undefined;
  }

  /** Every check of readiness asks, and there may be 100,000: keep the work for each one small. */
  all(): string[] {
    const { machine, stopped } = this.#ports;
    const known = new Set([...stopped.damaged(), ...stopped.diverged(), ...this.#copiedBelow.keys()]);
    const missing = [...known].filter((log) => this.has(log));
    if (machine.behind > 0)
      for (const { log, next, floor } of machine.belowFloor()) if (next < floor && !known.has(log)) missing.push(log);
    return missing;
  }

  /** The first slot that is not learned here, if acceptors have dropped it. */
  gapOf(log: string): number | undefined {
    const [status] = this.#ports.machine.status([log]);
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
    const { agreement, copying } = this.#ports;
    const areAllKnown = (others.length > 0 || agreement.isAlone) && this.whyAbsent() === undefined;
    return (log) => areAllKnown && copying.isLost(log, others);
  }

  /** R10: why a learner that is not known here may hold trimmed values, for people. Undefined if there is no such learner. */
  whyAbsent(): string | undefined {
    const { id, hasDns, others } = this.#ports;
    if (!hasDns) return undefined;
    const recorded = this.#ports.recorded();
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
    const { store } = this.#ports;
    const log = this.stoppedWithoutModule().find(
      (each) => this.#heldElsewhere(each, others) > (store.progress(each)?.held ?? 0),
    );
    return log === undefined ? undefined : store.missingMachine(log);
  }

  stoppedWithoutModule(): string[] {
    const { stopped, store } = this.#ports;
    return stopped.names(MACHINE_LOG_PREFIX).filter((log) => !store.hasMachine(log));
  }

  /** A learner that has not answered, or that DNS does not list, may hold all that acceptors have dropped. */
  #heldElsewhere(log: string, others: readonly number[]): number {
    const { machine, agreement } = this.#ports;
    const floor = machine.floor(log);
    const isAbsent = (others.length === 0 && !agreement.isAlone) || this.whyAbsent() !== undefined;
    // A learner that is not listed may hold more than acceptors have dropped.
    const absent = isAbsent ? Math.max(floor, agreement.heldByUnlisted(log)) : 0;
    return Math.max(absent, ...others.map((learner) => agreement.heldBy(learner, log) ?? floor));
  }
}
