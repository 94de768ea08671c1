/**
 * The versions of state machines that other learners had before this start. Without them, one learner that is down would set the others
 * back to the oldest version when they restart. Only a version that all learners had is kept, because
 * from that one none may go back. The file also has the newest versions that were in use, so that an older build refuses to start.
 */
import { SynodError } from '../../../shared/base/errors.ts';
import { STORE_MACHINE, STORE_VERSION } from '../../../shared/kv/command.ts';
import { MACHINES } from '../../../shared/machine/machines.ts';
import { ID_MAX } from '../../../shared/process/config/values.ts';
import { KeptList } from '../../../shared/process/kept-list.ts';
import type { Log } from '../../../shared/base/log.ts';
import { oldestVersion } from '../compare/versions.ts';
import type { VersionRecords } from '../compare/versions.ts';

const FILE = 'versions.json';
/** In place of a learner's id, it marks the row with the newest version that was ever in use. */
const IN_USE = 0;

/** Version 0: the learner lacked the machine. */
type Row = readonly [learner: number, machine: string, version: number];

export class KeptVersions implements VersionRecords {
  readonly #list: KeptList<Row>;
  /** The same rows, by learner and machine. */
  readonly #versions = new Map<number, Map<string, number>>();

  /** The caller holds the folder's lock. A file that is missing or damaged says nothing. So does no folder. */
  constructor(folder: string | undefined, log: Log) {
    this.#list = new KeptList(folder, { file: FILE, what: 'the versions of other learners', isRow }, log);
    for (const [learner, machine, version] of this.#list.rows) this.#set(learner, machine, version);
  }

  of(learner: number, machine: string): number {
    return Math.max(oldestVersion(machine), this.#get(learner, machine) ?? 0);
  }

  /** Whether the learner had no such machine when it was last heard. */
  lacked(learner: number, machine: string): boolean {
    return this.#get(learner, machine) === 0;
  }

  /** Those that were heard, and not forgotten since. */
  get learners(): ReadonlySet<number> {
    return new Set(this.#versions.keys().filter((learner) => learner !== IN_USE));
  }

  /** Also version 1 is kept: it says that there is such a learner. */
  keep(learner: number, machine: string, version: number): void {
    if (this.#get(learner, machine) === version && !this.#list.hasFailed) return;
    this.#set(learner, machine, version);
    this.#save();
  }

  keepInUse(machine: string, version: number): void {
    if (version > this.of(IN_USE, machine)) this.keep(IN_USE, machine, version);
  }

  /**
   * Throws FAILED_PRECONDITION if a newer build has used commands that this one does not know. The replica may hold their effects
   * already, so this build would not meet them in a log, and would serve rows that it does not understand.
   */
  requireKnownCommands(): void {
    for (const [machine, used] of this.#versions.get(IN_USE) ?? []) {
      const known = machine === STORE_MACHINE ? STORE_VERSION : MACHINES.get(machine)?.version;
      if (known !== undefined && used > known)
        throw new SynodError(
          'FAILED_PRECONDITION',
          `the cluster uses commands of version ${used} for ${machine === STORE_MACHINE ? 'its stores' : machine}, and this build ` +
            `knows those up to ${known}. There is no way back: start this learner with the newer build`,
        );
    }
  }

  forget(learners: readonly number[]): void {
    for (const learner of learners) this.#versions.delete(learner);
    if (learners.length > 0) this.#save();
  }

  /** Nothing is written to the folder once this has resolved. */
  close(): Promise<void> {
    return this.#list.close();
  }

  #get(learner: number, machine: string): number | undefined {
    return this.#versions.get(learner)?.get(machine);
  }

  #set(learner: number, machine: string, version: number): void {
    this.#versions.getOrInsert(learner, new Map()).set(machine, version);
  }

  #save(): void {
    const rows: Row[] = [];
    for (const [learner, machines] of this.#versions)
      for (const [machine, version] of machines) rows.push([learner, machine, version]);
    this.#list.set(rows);
  }
}

function isRow(row: unknown): row is Row {
  if (!Array.isArray(row)) return false;
  const [learner, machine, version] = row as unknown[];
  return isWithin(learner, IN_USE, ID_MAX) && typeof machine === 'string' && isWithin(version, 0, Infinity);
}

function isWithin(given: unknown, min: number, max: number): boolean {
  return typeof given === 'number' && Number.isSafeInteger(given) && given >= min && given <= max;
}
