/**
 * Writes the applied state to the disk, one transaction and one sync at a time. After a failure the replica must not
 * apply or serve anything, because the contents of the disk are unknown (R4).
 */
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { ReplicaDamage } from './damage.ts';
import type { RowDisk } from './disk.ts';
import { keys } from './keys.ts';
import type { KnownAcceptors } from './known-acceptors.ts';
import { encodeProgress } from './progress.ts';
import type { Progress } from './progress.ts';
import type { Rows } from './rows.ts';
import type { ReplicaEvent } from './types.ts';

interface SavedLog {
  readonly progress: Progress;
  held: number;
}

export class Saver {
  readonly #rows: Rows;
  readonly #disk: RowDisk;
  readonly #known: KnownAcceptors;
  readonly #emit: (event: ReplicaEvent) => void;
  /** The logs whose progress has changed since the last save began. */
  readonly #changed = new Set<SavedLog>();
  #running: Promise<number> | undefined;
  /** The save that will start after the running one. All callers that arrive meanwhile share it. */
  #next: Promise<number> | undefined;
  #failure: Error | undefined;

  constructor(rows: Rows, disk: RowDisk, known: KnownAcceptors, emit: (event: ReplicaEvent) => void) {
    this.#rows = rows;
    this.#disk = disk;
    this.#known = known;
    this.#emit = emit;
  }

  /** Throws the first failure, if there was one. */
  assertSound(): void {
    if (this.#failure !== undefined) throw this.#failure;
  }

  get hasFailed(): boolean {
    return this.#failure !== undefined;
  }

  /** Estimated bytes of memory of all uncommitted changes. Above 0 whenever there is something to save. */
  get unsavedBytes(): number {
    return this.#rows.unsavedBytes + this.#changed.size + Number(this.#known.isChanged);
  }

  /** Marks a log's progress as changed, so that the next save writes it. */
  touch(log: SavedLog): void {
    this.#changed.add(log);
  }

  forget(log: SavedLog): void {
    this.#changed.delete(log);
  }

  /**
   * Resolves when everything applied before the call is durable, with the number of slots that the last transaction
   * saved.
   */
  save(): Promise<number> {
    if (this.#next !== undefined) return this.#next;
    if (this.#running === undefined) return this.#start();
    return (this.#next = this.#running.then(() => this.#start()));
  }

  /** Marks the replica as unusable, and emits `failed`, on which its owner must end the process. */
  fail(error: Error): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#emit({ kind: 'failed', error });
  }

  close(): void {
    this.#failure ??= new SynodError('UNAVAILABLE', 'the replica is closed');
  }

  #start(): Promise<number> {
    this.#next = undefined;
    return (this.#running = this.#run().finally(() => (this.#running = undefined)));
  }

  async #run(): Promise<number> {
    this.assertSound();
    const ends = Array.from(this.#changed, (log) => [log, log.progress.next] as const);
    for (const { progress } of this.#changed) this.#rows.put(keys.progress(progress.number), encodeProgress(progress));
    this.#changed.clear();
    this.#known.writeRecords();
    await this.#rows.commit().catch((error: unknown) => this.#onError(error, 'written'));
    await this.#disk.flush().catch((error: unknown) => this.#onError(error, 'synced'));
    let slots = 0;
    for (const [log, next] of ends) {
      if (next <= log.held) continue;
      slots += next - log.held;
      log.held = next;
      this.#emit({ kind: 'held', log: log.progress.name, held: next });
    }
    return slots;
  }

  #onError(error: unknown, what: string): never {
    const failure = new SynodError(
      'DATA_LOSS',
      `the learner's replica could not be ${what}: ${messageOf(error)}`,
      'unknown',
      error,
    );
    // Pass `ReplicaDamage` on unwrapped, so that the owner knows that a restart will not help.
    this.fail(error instanceof ReplicaDamage ? error : failure);
    throw failure;
  }
}
