/** Which versions of state machines all learners have, so that no command is proposed that one of them could not apply (R11). */
import { SynodError } from '../../../shared/base/errors.ts';
import { STORE_MACHINE } from '../../../shared/kv/command.ts';
import { machineLog } from '../../../shared/machine/machines.ts';
import type { StateMachine } from '../../../shared/machine/state-machine.ts';
import type { LearnerNode } from '../node.ts';

/** What every learner knows that can run beside this one. These stay when a machine gets a new version, so that learners can be upgraded one by one. */
const OLDEST: ReadonlyMap<string, number> = new Map([
  ['counters', 2],
  ['retention', 8],
  ['stores', 3],
  [STORE_MACHINE, 10],
]);

/** The version of a state machine at a learner that was never heard. */
export function oldestVersion(machine: string): number {
  return OLDEST.get(machine) ?? 1;
}

/** What is kept of other learners through a restart. Version 0: the learner lacked the machine. */
export interface VersionRecords {
  readonly learners: ReadonlySet<number>;
  of(learner: number, machine: string): number;
  lacked(learner: number, machine: string): boolean;
  keep(learner: number, machine: string, version: number): void;
  /** Records that all learners have this version, so that its commands may be in the log. The record never falls. */
  keepInUse(machine: string, version: number): void;
  forget(learners: readonly number[]): void;
}

interface Other {
  readonly id: number;
  /** The versions of its state machines; empty until it is heard. */
  readonly machines: ReadonlyMap<string, number>;
}

interface VersionsPorts {
  readonly node: Pick<LearnerNode, 'replica' | 'missing'>;
  /** Those of this learner. */
  readonly machines: ReadonlyMap<string, Pick<StateMachine, 'version'>>;
  readonly kept: VersionRecords;
  /** `isComplete` is false while there may be learners that are not known here. */
  readonly directory: { readonly isComplete: boolean };
  /** The other learners that are known now. */
  readonly others: () => readonly Other[];
}

export class Versions {
  readonly #ports: VersionsPorts;

  constructor(ports: VersionsPorts) {
    this.#ports = ports;
  }

  /** The version of commands that a state machine understands at all learners. One that was not heard yet has what it had before this start. */
  versionOf(machine: string): number {
    const own = this.#ports.machines.get(machine)?.version ?? 1;
    const oldest = oldestVersion(machine);
    if (!this.#ports.directory.isComplete) return oldest;
    const at = ({ id, machines }: Other): number =>
      machines.size === 0 ? this.#ports.kept.of(id, machine) : Math.max(oldest, machines.get(machine) ?? 0);
    return Math.min(own, ...this.#ports.others().map(at));
  }

  /** What is kept of a learner rises only to the version of all, and falls only to what that learner says. Call it now and then. */
  keep(): void {
    const { kept, directory } = this.#ports;
    const others = this.#ports.others();
    if (directory.isComplete) kept.forget([...kept.learners].filter((id) => !others.some((other) => other.id === id)));
    const heard = others.filter(({ machines }) => machines.size > 0);
    for (const machine of this.#ports.machines.keys()) {
      const ofAll = this.versionOf(machine);
      kept.keepInUse(machine, ofAll);
      for (const { id, machines } of heard) {
        const reached = Math.max(kept.of(id, machine), ofAll);
        kept.keep(id, machine, Math.min(reached, machines.get(machine) ?? 0));
      }
    }
  }

  /**
   * Throws UNAVAILABLE if a command for this state machine must wait for a learner that lacks it, and that would not be ready afterwards.
   * A machine in use goes on, so that one learner without its module stops nothing; but not at a learner that lacks a module itself, or
   * none might stay ready.
   */
  requireEverywhere(machine: string): void {
    const lacks = ({ id, machines }: Other): boolean =>
      machines.size === 0 ? this.#ports.kept.lacked(id, machine) : !machines.has(machine);
    const without = this.#ports.others().find(lacks)?.id;
    if (without === undefined) return;
    const isInUse = (this.#ports.node.replica.progress(machineLog(machine))?.next ?? 0) > 0;
    if (isInUse && this.#ports.node.missing.withoutModule() === undefined) return;
    throw new SynodError(
      'UNAVAILABLE',
      `learner ${without} has no state machine ${JSON.stringify(machine)}: start all learners with its module (SYNOD_MACHINES)`,
    );
  }
}
