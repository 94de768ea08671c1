/**
 * Persists the state machine versions of the other learners. Without this file, a learner that restarts while a peer is
 * down would have to assume the oldest versions. A version is recorded only once all learners have it, because none may
 * be downgraded after that. The file also records the newest versions ever in use, so that an older build refuses to
 * start.
 */
import { SynodError } from '#shared/base/errors.ts';
import { STORE_MACHINE, STORE_VERSION } from '#shared/kv/command.ts';
import { MACHINES } from '#shared/machine/machines.ts';
import { ID_MAX } from '#shared/process/config/values.ts';
import { PersistentList } from '#shared/process/persistent-list.ts';
import type { Log } from '#shared/base/log.ts';
import { oldestVersion } from '../compare/versions.ts';
import type { VersionRecords } from '../compare/versions.ts';

const FILE = 'versions.json';
/** A pseudo learner id, for the rows that hold the newest version of each machine that was ever in use. */
const IN_USE = 0;

/** One row of the file. Version 0 means that the learner lacked the machine. */
type Row = readonly [learner: number, machine: string, version: number];

export class SavedVersions implements VersionRecords {
  readonly #list: PersistentList<Row>;
  /** The rows of `#list`, indexed by learner and machine. */
  readonly #versions = new Map<number, Map<string, number>>();

  /**
   * The caller must hold the directory's lock. A missing or corrupt file counts as empty. Without a directory, nothing
   * is persisted.
   */
  constructor(directory: string | undefined, log: Log) {
    this.#list = new PersistentList(directory, { file: FILE, what: 'the versions of other learners', isRow }, log);
    for (const [learner, machine, version] of this.#list.rows) this.#set(learner, machine, version);
  }

  of(learner: number, machine: string): number {
    return Math.max(oldestVersion(machine), this.#get(learner, machine) ?? 0);
  }

  /** Whether the learner lacked this machine when it was last connected. */
  lacked(learner: number, machine: string): boolean {
    return this.#get(learner, machine) === 0;
  }

  /** The ids of the learners that have records. */
  get learners(): ReadonlySet<number> {
    return new Set(this.#versions.keys().filter((learner) => learner !== IN_USE));
  }

  /**
   * Records a learner's version of a machine. Even the default, version 1, is stored, because it shows that the learner
   * exists.
   */
  keep(learner: number, machine: string, version: number): void {
    if (this.#get(learner, machine) === version && !this.#list.hasFailed) return;
    this.#set(learner, machine, version);
    this.#save();
  }

  keepInUse(machine: string, version: number): void {
    if (version > this.of(IN_USE, machine)) this.keep(IN_USE, machine, version);
  }

  /**
   * Throws FAILED_PRECONDITION if a newer build has used commands that this one does not know. The replica may already
   * contain their effects, so this build would not stop at them in a log, but would serve rows that it does not
   * understand.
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

  /** Once this has resolved, nothing more is written to the directory. */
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
