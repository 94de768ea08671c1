/**
 * Tracks the state machine versions of all learners, so that no command is proposed that one of them could not apply
 * (R11).
 */
import { SynodError } from '#shared/base/errors.ts';
import { STORE_MACHINE } from '#shared/kv/command.ts';
import { machineLog } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';
import type { LearnerNode } from '../node.ts';

/**
 * The version of each machine that every compatible learner supports. Do not raise these when a machine gets a new
 * version, or learners cannot be upgraded one by one.
 */
const OLDEST: ReadonlyMap<string, number> = new Map([
  ['counters', 2],
  ['retention', 8],
  ['stores', 3],
  [STORE_MACHINE, 10],
]);

/** Returns the version of a state machine to assume for a learner that has never connected. */
export function oldestVersion(machine: string): number {
  return OLDEST.get(machine) ?? 1;
}

/** The persisted machine versions of other learners. Version 0 means that the learner lacked the machine. */
export interface VersionRecords {
  readonly learners: ReadonlySet<number>;
  of(learner: number, machine: string): number;
  lacked(learner: number, machine: string): boolean;
  keep(learner: number, machine: string, version: number): void;
  /**
   * Records that all learners have this version, so that its commands may be in the log. The recorded version never
   * decreases.
   */
  keepInUse(machine: string, version: number): void;
  forget(learners: readonly number[]): void;
}

interface Other {
  readonly id: number;
  /** The versions of the learner's state machines. Empty until it has connected. */
  readonly machines: ReadonlyMap<string, number>;
}

interface VersionsPorts {
  readonly node: Pick<LearnerNode, 'replica' | 'missing'>;
  /** This learner's state machines, by name. */
  readonly machines: ReadonlyMap<string, Pick<StateMachine, 'version'>>;
  readonly records: VersionRecords;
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

  /**
   * Returns the newest command version of a state machine that all learners understand. For a learner that has not
   * connected yet, the persisted version counts.
   */
  versionOf(machine: string): number {
    const own = this.#ports.machines.get(machine)?.version ?? 1;
    const oldest = oldestVersion(machine);
    if (!this.#ports.directory.isComplete) return oldest;
    const at = ({ id, machines }: Other): number =>
      machines.size === 0 ? this.#ports.records.of(id, machine) : Math.max(oldest, machines.get(machine) ?? 0);
    return Math.min(own, ...this.#ports.others().map(at));
  }

  /**
   * Persists the other learners' versions. A learner's record rises only to the version that all have, and falls only
   * if that learner reports a lower one. Call this periodically.
   */
  keep(): void {
    const { records, directory } = this.#ports;
    const others = this.#ports.others();
    if (directory.isComplete)
      records.forget([...records.learners].filter((id) => !others.some((other) => other.id === id)));
    const connected = others.filter(({ machines }) => machines.size > 0);
    for (const machine of this.#ports.machines.keys()) {
      const ofAll = this.versionOf(machine);
      records.keepInUse(machine, ofAll);
      for (const { id, machines } of connected) {
        const reached = Math.max(records.of(id, machine), ofAll);
        records.keep(id, machine, Math.min(reached, machines.get(machine) ?? 0));
      }
    }
  }

  /**
   * Throws UNAVAILABLE if another learner lacks this state machine, because the machine's first command would make that
   * learner unready. A machine that is already in use is exempt, so that one misconfigured learner does not block it.
   * The exemption does not apply if this learner lacks a module itself, or no learner might stay ready.
   */
  requireEverywhere(machine: string): void {
    const lacks = ({ id, machines }: Other): boolean =>
      machines.size === 0 ? this.#ports.records.lacked(id, machine) : !machines.has(machine);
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
