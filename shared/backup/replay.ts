/** Puts the files of a backup into a learner's replica: rows as a learner takes a copy, entries through the state machines. */
import { atOnce } from '../kv/steps.ts';
import { bytesEqual } from '../base/batch.ts';
import { SynodError } from '../base/errors.ts';
import type { Placement } from '../membership/groups.ts';
import type { CopyIn } from '../replica/copies.ts';
import { readChosen } from '../replica/parts.ts';
import type { Replica } from '../replica/replica.ts';
import type { ChosenBatch } from '../replica/types.ts';
import type { CatchUpHeader } from '../wire/gen/synod/v1/learner.ts';
import type { Catalog } from './catalog.ts';
import { readFile } from './file.ts';
import type { Target } from './target.ts';

/** The digest that a log had at a learner, by the name of the file that says so. */
export interface Digest extends Pick<CatchUpHeader, 'to' | 'digest'> {
  readonly file: string;
}

export interface ReplayOptions {
  /** Default: all logs. */
  readonly wants?: (log: string) => boolean;
  /** Whether a log is to get no more entries. */
  readonly isDone?: (log: string) => boolean;
  /** By log. Each is compared, and removed, when the log reaches its slot. */
  readonly expected?: Map<string, Digest>;
  readonly signal?: AbortSignal | undefined;
  /** Hears how many more bytes have been read. */
  readonly onRead?: (bytes: number) => void;
}

/** A save begins in the background when this much is unsaved. The replay waits for it at twice this amount, which bounds its memory. */
const UNSAVED_BYTES = 8 * 1024 * 1024;

export class Replay {
  /** Of the logs that came as rows. */
  readonly digests = new Map<string, Digest>();
  /** How many digests were found to be right. */
  compared = 0;
  /** The groups of the stores, as of the last file. */
  placements: readonly Placement[] = [];
  readonly #catalog: Catalog;
  readonly #store: Replica;
  readonly #options: ReplayOptions;
  /** Logs with entries that follow nothing, and the first file with such. */
  readonly #loose = new Map<string, string>();
  #saving: Promise<void> | undefined;

  constructor(catalog: Catalog, store: Replica, options: ReplayOptions) {
    this.#catalog = catalog;
    this.#store = store;
    this.#options = options;
  }

  /** Rejects with DATA_LOSS or NOT_FOUND if the file is not as it was written, and names it. */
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

  /** Call it at a point that can be restored. Drops the logs that were ended, and throws DATA_LOSS if another one lacks entries. */
  settle(): void {
    for (const log of [...this.#store.names()]) if (this.#store.isEnded(log)) this.#store.end(log);
    for (const [log, file] of this.#loose)
      // A log that ends while a snapshot is taken is left out of it.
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

  /** A snapshot is ahead of the segment after which it was begun, so some slots may be here already. */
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

  /** Throws DATA_LOSS if the log is at the slot of an expected digest, and has another one. */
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
    // The replica keeps a failure, and throws it again at its next use.
    this.#saving.catch(() => undefined);
  }

  #nextOf(log: string): number {
    return this.#store.progress(log)?.next ?? 0;
  }

  #whyStopped(log: string): string {
    return [...this.#store.stopped()].find((each) => each.log === log)?.reason ?? `log "${log}" has no place`;
  }
}
