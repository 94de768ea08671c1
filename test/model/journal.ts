/**
 * An in-memory journal whose syncs are separate actions of the search. A crash either loses or keeps the unsynced
 * entries.
 */
import type { Journal } from '#shared/journal/port.ts';

export class ModelJournal implements Journal {
  onSynced: (synced: number) => void = () => undefined;
  readonly entryBytesMax = 4 * 1024 * 1024;
  readonly queuedBytes = 0;
  readonly bytes = 0;
  readonly hasRoom = true;
  readonly room = Infinity;
  readonly wantsTrim = false;
  readonly pinnedBelow = 0;
  readonly first = 0;
  synced: number;
  readonly #entries: Uint8Array[];
  #reads = 0;

  /** Opens a journal with these entries, all of them already synced. */
  constructor(entries: readonly Uint8Array[]) {
    this.#entries = [...entries];
    this.synced = this.newest;
  }

  get newest(): number {
    return this.#entries.length - 1;
  }

  get isSynced(): boolean {
    return this.synced === this.newest;
  }

  /** All entries, synced or not. */
  get all(): readonly Uint8Array[] {
    return this.#entries;
  }

  /** The entries that are certain to survive a power loss. */
  get durable(): readonly Uint8Array[] {
    return this.#entries.slice(0, this.synced + 1);
  }

  append(entry: Uint8Array): number {
    this.#entries.push(entry);
    return this.newest;
  }

  sync(): void {
    if (this.isSynced) return;
    this.synced = this.newest;
    this.onSynced(this.synced);
  }

  read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void> {
    this.#reads++;
    for (const [position, entry] of this.#entries.entries())
      if (position >= from && position <= to && !visit(position, entry)) break;
    return Promise.resolve();
  }

  fetchedWith(): number {
    return Infinity;
  }

  /** Returns the number of reads started since the previous call. */
  takeReads(): number {
    const reads = this.#reads;
    this.#reads = 0;
    return reads;
  }

  trim(): Promise<void> {
    return Promise.resolve();
  }

  seekRoom(): void {
    // There is always room.
  }

  idle(): void {
    // This journal writes no sync marks.
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}
