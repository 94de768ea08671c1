/**
 * Replays backup files into a learner's replica. Rows are adopted like a copy from another learner, and entries are
 * applied through the state machines.
 */
import { atOnce } from '#shared/kv/steps.ts';
import { bytesEqual } from '#shared/base/batch.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Placement } from '#shared/membership/groups.ts';
import type { CopyIn } from '#shared/replica/copies.ts';
import { readChosen } from '#shared/replica/parts.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { ChosenBatch } from '#shared/replica/types.ts';
import type { CatchUpHeader } from '#shared/wire/gen/synod/v1/learner.ts';
import type { Catalog } from './catalog.ts';
import { readFile } from './file.ts';
import type { Target } from './target.ts';

/** The digest that a log had at slot `to`, and the backup file that recorded it. */
export interface Digest extends Pick<CatchUpHeader, 'to' | 'digest'> {
  readonly file: string;
}

export interface ReplayOptions {
  /** Selects the logs to replay. Default: all. */
  readonly wants?: (log: string) => boolean;
  /** Returns true once a log has reached its target, so that its later entries are skipped. */
  readonly isDone?: (log: string) => boolean;
  /** Digests to verify, by log. Each is compared, and removed from the map, when its log reaches that slot. */
  readonly expected?: Map<string, Digest>;
  readonly signal?: AbortSignal | undefined;
  /** Called with the number of bytes read since the previous call. */
  readonly onRead?: (bytes: number) => void;
}

/**
 * A background save starts when this many bytes are unsaved. At twice this amount the replay waits for it, which bounds
 * its memory.
 */
const UNSAVED_BYTES = 8 * 1024 * 1024;

export class Replay {
  /** The digests of the logs that were restored from rows. */
  readonly digests = new Map<string, Digest>();
  /** The number of digests verified so far. */
  compared = 0;
  /** The groups of the stores, as of the last file. */
  placements: readonly Placement[] = [];
  readonly #catalog: Catalog;
  readonly #store: Replica;
  readonly #options: ReplayOptions;
  /**
   * Logs with entries that could not be applied because earlier slots are missing, and the first file with such
   * entries.
   */
  readonly #loose = new Map<string, string>();
  #saving: Promise<void> | undefined;

  constructor(catalog: Catalog, store: Replica, options: ReplayOptions) {
    this.#catalog = catalog;
    this.#store = store;
    this.#options = options;
  }

  /** Replays one file. Rejects with DATA_LOSS or NOT_FOUND, naming the file, if it is damaged or missing. */
  async take(file: string, target: Target = this.#catalog.target): Promise<void> {
    const { wants = () => true, signal, onRead } = this.#options;
    let header: CatchUpHeader | undefined;
    let copy: CopyIn | undefined;
    try {
      for await (const { $case, value } of readFile(target, file, this.#catalog.cluster)) {
        signal?.throwIfAborted();
        if ($case === 'batch') {
          onRead?.(value.values.length);
          if (header !== undefined) await this.#apply({ log: header.log, ...readChosen(value) }, file);
          continue;
        }
        if ($case === 'rows') {
          onRead?.(value.rows.reduce((sum, row) => sum + row.key.length + row.value.length, 0));
          copy?.add(value.rows);
          await this.#saveIfMuch();
          continue;
        }
        if ($case === 'index') this.placements = value.placements ?? this.placements;
        if (copy !== undefined && header !== undefined) this.#finish(copy, header, file);
        header = $case === 'header' && wants(value.log) ? value : undefined;
        copy = header === undefined ? undefined : this.#begin(header);
      }
    } finally {
      if (copy !== undefined) this.#store.abandon(copy);
    }
  }

  /**
   * Finishes the replay; call it at a restorable point. Drops the logs that were ended, and throws DATA_LOSS if any
   * other log has missing entries.
   */
  settle(): void {
    for (const log of [...this.#store.names()]) if (this.#store.isEnded(log)) this.#store.end(log);
    for (const [log, file] of this.#loose)
      // Missing entries are expected in an ended log, because one that ends during a snapshot is left out of that
      // snapshot.
      if (!this.#store.isEnded(log))
        throw new SynodError('DATA_LOSS', `the entries of log "${log}" in ${file} do not follow those before them`);
  }

  #begin({ log, to, layout, digest }: CatchUpHeader): CopyIn | undefined {
    const missing = this.#store.missingMachine(log);
    if (missing !== undefined)
      throw new SynodError(
        'FAILED_PRECONDITION',
        `log "${log}" needs the module of its state machine: give --machines FILE, or leave it out with --without ${log}`,
      );
    if (layout === 0 || to <= this.#nextOf(log) || this.#store.isEnded(log)) return undefined;
    return this.#store.copyIn({ log, next: to, digest });
  }

  #finish(copy: CopyIn, { log, to, digest }: CatchUpHeader, file: string): void {
    atOnce(copy.verify());
    this.#store.adopt(copy);
    this.#loose.delete(log);
    if (digest.length === 0) return;
    this.digests.set(log, { to, digest, file });
    this.compared++;
  }

  /**
   * Applies a batch, and skips slots that the replica already has. That is normal, because a snapshot overlaps the
   * segments written while it was taken.
   */
  async #apply({ log, first, ballot, batch }: ChosenBatch, file: string): Promise<void> {
    const store = this.#store;
    const end = first + batch.count;
    if (first > this.#nextOf(log) && this.#options.isDone?.(log) !== true) {
      if (!this.#loose.has(log)) this.#loose.set(log, file);
      return;
    }
    for (let next = this.#nextOf(log); next < end && this.#options.isDone?.(log) !== true && !store.isGone(log);) {
      const expected = this.#options.expected?.get(log);
      const to = expected !== undefined && expected.to > next ? Math.min(expected.to, end) : end;
      for (const _pause of store.apply({ log, first: next, ballot, batch: batch.slice(next - first, to - first) }))
        await this.#saveIfMuch();
      await this.#saveIfMuch();
      next = this.#nextOf(log);
      if (next < to) throw new SynodError('DATA_LOSS', `${file} cannot be replayed: ${this.#whyStopped(log)}`);
      this.compare(log);
    }
  }

  /** Verifies the log's digest if it is exactly at the slot of an expected one. Throws DATA_LOSS on a mismatch. */
  compare(log: string): void {
    const expected = this.#options.expected?.get(log);
    if (expected?.to !== this.#nextOf(log)) return;
    if (!bytesEqual(this.#store.endDigest(log) ?? new Uint8Array(0), expected.digest))
      throw new SynodError(
        'DATA_LOSS',
        `the entries of log "${log}" below slot ${expected.to} do not lead to the digest that it has in ${expected.file}`,
      );
    this.#options.expected?.delete(log);
    this.compared++;
  }

  async #saveIfMuch(): Promise<void> {
    const store = this.#store;
    if (store.unsavedBytes >= 2 * UNSAVED_BYTES) await this.#saving;
    if (this.#saving !== undefined || store.unsavedBytes < UNSAVED_BYTES) return;
    this.#saving = store.save().then(() => (this.#saving = undefined));
    // The error can be ignored here, because the replica remembers it and throws it again on its next use.
    this.#saving.catch(() => undefined);
  }

  #nextOf(log: string): number {
    return this.#store.progress(log)?.next ?? 0;
  }

  #whyStopped(log: string): string {
    return [...this.#store.stopped()].find((each) => each.log === log)?.reason ?? `log "${log}" has no place`;
  }
}
