/**
 * The versions of state machines that other learners had before this start. Without them, one learner that is down would set the others
 * back to version 1 when they restart. Except for the store, only a version that all learners had is kept,
 * because from that one none may go back.
 */
import { KeptList } from '../../shared/platform/kept-list.ts';
import type { Log } from '../../shared/ports/telemetry.ts';

const FILE = 'versions.json';

/** Version 0: the learner lacked the machine. */
type Row = readonly [learner: number, machine: string, version: number];

export class KeptVersions {
  readonly #list: KeptList<Row>;

  /** The caller holds the folder's lock. A file that is missing or damaged says nothing. So does no folder. */
  constructor(folder: string | undefined, log: Log) {
    this.#list = new KeptList(folder, { file: FILE, what: 'the versions of other learners', isRow }, log);
  }

  of(learner: number, machine: string): number {
    return Math.max(1, this.#row(learner, machine)?.[2] ?? 1);
  }

  has(learner: number, machine: string): boolean {
    return this.#row(learner, machine) !== undefined;
  }

  /** Whether the learner had no such machine when it was last heard. */
  lacked(learner: number, machine: string): boolean {
    return this.#row(learner, machine)?.[2] === 0;
  }

  #row(learner: number, machine: string): Row | undefined {
    return this.#list.rows.find((row) => row[0] === learner && row[1] === machine);
  }

  /** Those that were heard, and not forgotten since. */
  get learners(): ReadonlySet<number> {
    return new Set(this.#list.rows.map((row) => row[0]));
  }

  /** Also version 1 is kept: it says that there is such a learner. */
  keep(learner: number, machine: string, version: number): void {
    const isIt = (row: Row): boolean => row[0] === learner && row[1] === machine;
    if (this.#list.rows.find(isIt)?.[2] === version && !this.#list.hasFailed) return;
    this.#list.set([...this.#list.rows.filter((row) => !isIt(row)), [learner, machine, version]]);
  }

  forget(learner: number): void {
    this.#list.set(this.#list.rows.filter((row) => row[0] !== learner));
  }

  /** Nothing is written to the folder once this has resolved. */
  close(): Promise<void> {
    return this.#list.close();
  }
}

function isRow(row: unknown): row is Row {
  return Array.isArray(row) && Number.isSafeInteger(row[2]) && (row[2] as number) >= 0;
}
