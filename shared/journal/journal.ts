/**
 * The write path of an open journal. A single loop writes a record, syncs it, reports it, and only then builds the next
 * one (R6). Entries appended in the meantime go into the next record together (group commit), so one fdatasync serves
 * them all and no timer is needed.
 */
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { Disk } from '#shared/base/disk.ts';
import { isShortage } from '#shared/base/disk.ts';
import type { Journal } from './port.ts';
import { fetchedWith, readEntries } from './read.ts';
import type { JournalOptions } from './options.ts';
import { HEADER, recordBytes, SECTOR, writeRecord } from './record.ts';
import { roomIn, spareBytes } from './options.ts';
import type { Blank, Segment, Tail } from './segment.ts';
import {
  beginSegment,
  closedError,
  discard,
  dropSegment,
  indexRecord,
  MARK_RESERVE,
  prepareBlank,
  temporaryName,
} from './segment.ts';

/** State of the spare: the next segment, which is preallocated while the current one fills up. */
type Spare =
  | { readonly kind: 'none' }
  | { readonly kind: 'preparing' }
  | { readonly kind: 'ready'; readonly blank: Blank }
  /**
   * The spare is being turned into the current segment. No further spare is prepared until then, because it would get
   * the same number.
   */
  | { readonly kind: 'beginning' }
  /**
   * Preallocation failed for lack of disk space or file descriptors. It is retried by `seekRoom`, after a trim, and
   * every `APPENDS_PER_TRY` appends.
   */
  | { readonly kind: 'no-space'; readonly why: string }
  /** Another segment would exceed `bytesMax` plus the reserve. Only a trim frees space. */
  | { readonly kind: 'at-limit' };

/** While `closing`, queued entries are still written, but new ones are refused. */
type Life = 'open' | 'closing' | 'closed' | 'failed';

/** A caller that waits until the next record has been written and synced. */
interface Waiter {
  readonly done: () => void;
  readonly failed: (error: Error) => void;
}

/** Maximum bytes of entries batched into one record. A single entry may be larger. */
const GATHER_BYTES = 4 * 1024 * 1024;
/** On a full disk, preallocation is retried after this many appends. */
const APPENDS_PER_TRY = 1024;

export class SegmentedJournal implements Journal {
  onSynced: (synced: number) => void = () => undefined;
  readonly entryBytesMax: number;

  readonly #disk: Disk;
  readonly #options: JournalOptions;
  readonly #seed: number;
  readonly #segments: Segment[];
  #life: Life = 'open';
  #spare: Spare = { kind: 'none' };
  /**
   * The file of a trimmed segment, kept to be overwritten as the next spare. With large values, allocating new blocks
   * and cache pages would cost the kernel more than all other work.
   */
  #reusable: string | undefined;
  #pumping: Promise<void> | undefined;
  #trimming: Promise<void> = Promise.resolve();
  /** Resolves when the current attempt to preallocate the spare has succeeded or failed. */
  prepared: Promise<void> = Promise.resolve();

  /** `#inFlight` has the entries of the record being written, and `#queue` those that come after it. */
  #inFlight: Uint8Array[] = [];
  #queue: Uint8Array[] = [];
  #queuedBytes = 0;
  /** Worst-case size on disk of the unsynced entries, assuming that each gets its own record. */
  #queuedWorst = 0;
  #synced: number;
  #newest: number;

  /**
   * Values for the next record's header: the checksum of the previous header, and the number of the oldest segment to
   * keep.
   */
  #previous: number;
  #oldest: number;
  /** Size of the last head (state snapshot) written, used to size the next segment. */
  #headBytes: number;
  /** True if entries were written and no sync mark follows them yet. */
  #unmarked: boolean;
  #markWanted = false;
  /** Requests a new segment with a head, even if no entries are queued. */
  #headWanted = false;
  #waiters: Waiter[] = [];
  #appendsToTry = APPENDS_PER_TRY;
  #scratch = new Uint8Array(64 * 1024);

  /** `headBytes` is the size of an existing segment's head, as an estimate for the next one. */
  constructor(disk: Disk, options: JournalOptions, tail: Tail, headBytes = 0) {
    this.#headBytes = headBytes;
    this.#disk = disk;
    this.#options = options;
    this.#seed = tail.seed;
    this.#segments = tail.segments;
    this.#previous = tail.previous;
    this.#oldest = tail.oldest;
    this.#unmarked = !tail.marked;
    this.#synced = tail.next - 1;
    this.#newest = tail.next - 1;
    // An entry must fit into half a segment, because only that much is guaranteed to remain after the head.
    this.entryBytesMax = options.segmentBytes / 2 - HEADER - 4 - MARK_RESERVE;
    this.#seekSpare();
  }

  get newest(): number {
    return this.#newest;
  }

  get synced(): number {
    return this.#synced;
  }

  get first(): number {
    return this.#segments[0]?.first ?? 0;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  get bytes(): number {
    const { kind } = this.#spare;
    const spare = kind === 'ready' || kind === 'preparing' || kind === 'beginning';
    return this.#used() + (Number(spare) + Number(this.#reusable !== undefined)) * this.#options.segmentBytes;
  }

  get wantsTrim(): boolean {
    return this.#used() > this.#options.bytesMax / 2;
  }

  get pinnedBelow(): number {
    const enough = this.#used() / 4;
    let freed = 0;
    let below = this.first;
    for (const [i, segment] of this.#segments.entries()) {
      if (i > 0 && segment.hasHead) {
        below = segment.first;
        if (freed >= enough) break;
      }
      freed += segment.size;
    }
    return below;
  }

  get hasRoom(): boolean {
    if (this.#life !== 'open' || this.#spare.kind === 'no-space') return false;
    return this.#used() <= this.#options.bytesMax;
  }

  get lack(): string | undefined {
    return this.#spare.kind === 'no-space' ? this.#spare.why : undefined;
  }

  get room(): number {
    const { kind } = this.#spare;
    return roomIn(this.#options, this.#used(), this.#bytesLeft(), kind === 'no-space' || kind === 'at-limit');
  }

  append(entry: Uint8Array): number {
    if (this.#life === 'failed')
      throw new SynodError('UNAVAILABLE', 'the journal failed; the process must end', 'none');
    if (this.#life !== 'open') throw closedError();
    if (entry.length > this.entryBytesMax)
      throw new SynodError(
        'INVALID_ARGUMENT',
        `an entry of ${entry.length} bytes is above the ${this.entryBytesMax} that a segment of ` +
          `${this.#options.segmentBytes} bytes takes (journal.segment.bytes)`,
      );
    const worst = recordBytes(1, entry.length);
    this.#checkRoom(worst);
    this.#queue.push(entry);
    this.#queuedBytes += entry.length;
    this.#queuedWorst += worst;
    this.#kick();
    return ++this.#newest;
  }

  read(from: number, to: number, visit: (position: number, entry: Uint8Array) => boolean): Promise<void> {
    if (this.#life === 'closed') return Promise.reject(closedError());
    return readEntries(
      {
        seed: this.#seed,
        segments: this.#segments,
        // Only synced records are read from the file. The record in flight and the queue are read from memory.
        onDisk: () => this.#synced,
        inMemory: () => [this.#inFlight, this.#queue],
      },
      from,
      to,
      visit,
    );
  }

  fetchedWith(position: number): number {
    return fetchedWith(this.#segments, position);
  }

  idle(): void {
    if (this.#life !== 'open' || !this.#unmarked || this.#pumping !== undefined) return;
    // Skip the mark if the segment is nearly full. Its last sectors are reserved for the marks that trims write.
    if (this.#remaining() <= MARK_RESERVE / 2) return;
    this.#markWanted = true;
    this.#kick();
  }

  seekRoom(): void {
    if (this.#spare.kind === 'no-space' || this.#spare.kind === 'at-limit') this.#spare = { kind: 'none' };
    this.#seekSpare();
    // If crash recovery left a current segment without a head, start a new one, because only segments before a head can
    // be trimmed. The owner has finished its replay by now, so it can supply the state.
    if (this.#current().hasHead) return;
    this.#headWanted = true;
    this.#kick();
  }

  trim(below: number): Promise<void> {
    const trimmed = this.#trimming.then(() => this.#trim(below));
    // A failed trim must not block later ones. Its own caller gets the error through `trimmed`.
    this.#trimming = trimmed.catch(() => undefined);
    return trimmed;
  }

  async close(): Promise<void> {
    if (this.#life === 'closed' || this.#life === 'closing') return;
    await this.#trimming;
    if (this.#life === 'open') this.#life = 'closing';
    await this.#untilIdle();
    if (this.#unmarked && this.#remaining() >= SECTOR) {
      this.#markWanted = true;
      this.#kick();
      await this.#untilIdle();
    }
    this.#life = 'closed';
    for (const waiter of this.#waiters.splice(0)) waiter.failed(closedError());
    await this.prepared;
    const spare = this.#spare;
    this.#spare = { kind: 'none' };
    if (spare.kind === 'ready') await discard(this.#disk, spare.blank);
    if (this.#reusable !== undefined) await discard(this.#disk, { name: this.#reusable });
    for (const segment of this.#segments) await dropSegment(segment);
  }

  #writes(): boolean {
    return this.#life === 'open' || this.#life === 'closing';
  }

  #current(): Segment {
    const segment = this.#segments[this.#segments.length - 1];
    if (segment === undefined) throw new SynodError('INTERNAL', 'the journal has no segment');
    return segment;
  }

  #remaining(): number {
    const current = this.#current();
    return current.size - current.end;
  }

  #used(): number {
    let bytes = 0;
    for (const segment of this.#segments) bytes += segment.size;
    return bytes;
  }

  /**
   * Throws RESOURCE_EXHAUSTED if no next segment can be made and the entry would not fit into the current one after
   * everything already queued.
   */
  #checkRoom(worst: number): void {
    const spare = this.#spare;
    const { kind } = spare;
    if (kind !== 'no-space' && kind !== 'at-limit') return;
    if (kind === 'no-space' && --this.#appendsToTry <= 0) {
      this.#appendsToTry = APPENDS_PER_TRY;
      this.seekRoom();
      return;
    }
    if (worst <= this.#bytesLeft()) return;
    const why =
      spare.kind === 'no-space'
        ? `the next journal segment cannot be made: ${spare.why}`
        : `the journal has its ${this.#options.bytesMax} bytes (journal.bytes.max) and its reserve in use`;
    throw new SynodError('RESOURCE_EXHAUSTED', `${why}; trim the log or free space`, 'none');
  }

  /** Bytes left in the current segment after all unsynced entries, including the record in flight. */
  #bytesLeft(): number {
    return this.#remaining() - MARK_RESERVE - this.#queuedWorst;
  }

  /**
   * Starts the write loop unless it is running. It starts in a microtask, so that entries appended in the same tick
   * share a record.
   */
  #kick(): void {
    if (this.#pumping !== undefined || !this.#writes()) return;
    this.#pumping = Promise.resolve().then(() => this.#pump());
  }

  /** Waits until the write loop is idle. */
  async #untilIdle(): Promise<void> {
    let pumping = this.#pumping;
    while (pumping !== undefined) {
      await pumping;
      pumping = this.#pumping;
    }
  }

  async #pump(): Promise<void> {
    try {
      while (this.#writes()) {
        const count = this.#fitting();
        // Leave a segment without a head, which crash recovery creates, as soon as possible. Such a segment can never
        // become the oldest, so a process that always crashed before filling one could never trim.
        if (this.#spare.kind === 'ready' && (this.#queue.length > 0 || this.#headWanted) && !this.#current().hasHead)
          await this.#rotateEarly(this.#spare.blank);
        else if (count > 0) await this.#writeEntries(count);
        else if (
          this.#spare.kind === 'ready' &&
          (this.#queue.length > 0 || (this.#markWanted && this.#remaining() < SECTOR))
        )
          await this.#rotate(this.#spare.blank);
        else if (this.#markWanted && this.#remaining() >= SECTOR) await this.#writeMark();
        else break;
      }
      this.#refuseMark();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#pumping = undefined;
    }
    if (this.#queue.length > 0) this.#seekSpare();
  }

  /** Returns how many queued entries fit into the next record of the current segment. */
  #fitting(): number {
    const room = this.#remaining() - MARK_RESERVE;
    let bytes = 0;
    let count = 0;
    for (const entry of this.#queue) {
      const size = bytes + entry.length;
      if (recordBytes(count + 1, size) > room || (count > 0 && size > GATHER_BYTES)) break;
      bytes = size;
      count++;
    }
    return count;
  }

  async #writeEntries(count: number): Promise<void> {
    const entries = this.#queue.length === count ? this.#queue : this.#queue.slice(0, count);
    this.#queue = this.#queue.length === count ? [] : this.#queue.slice(count);
    this.#inFlight = entries;
    const first = this.#synced + 1;
    this.#unmarked = true;
    const segment = this.#current();
    const offset = segment.end;
    await this.#write('entries', first, entries);
    indexRecord(segment, first, offset);
    this.#inFlight = [];
    for (const entry of entries) {
      this.#queuedBytes -= entry.length;
      this.#queuedWorst -= recordBytes(1, entry.length);
    }
    this.#synced += count;
    this.onSynced(this.#synced);
  }

  async #writeMark(): Promise<void> {
    await this.#write('mark', this.#synced + 1, []);
    this.#unmarked = false;
  }

  /** Writes one record: one write, one fdatasync (R6). Any error here ends the process (R4). */
  async #write(type: 'entries' | 'mark', first: number, entries: readonly Uint8Array[]): Promise<void> {
    const segment = this.#current();
    const waiters = this.#waiters.splice(0);
    this.#markWanted = false;
    const place = {
      segment: segment.number,
      offset: segment.end,
      first,
      oldest: this.#oldest,
      previous: this.#previous,
    };
    try {
      const buffer = this.#bufferFor(entries);
      const { size, crc } = writeRecord(buffer, type, place, entries, this.#seed);
      await segment.file.write(segment.end, buffer.subarray(0, size));
      await segment.file.sync();
      segment.end += size;
      this.#previous = crc;
    } catch (error) {
      this.#waiters.push(...waiters);
      throw error;
    }
    for (const waiter of waiters) waiter.done();
  }

  /** All writes share one buffer, because only one is in flight at a time. Only a very large record gets its own. */
  #bufferFor(entries: readonly Uint8Array[]): Uint8Array {
    let bytes = 0;
    for (const entry of entries) bytes += entry.length;
    const size = recordBytes(entries.length, bytes);
    if (size <= this.#scratch.length) return this.#scratch;
    const buffer = new Uint8Array(Math.max(size, 2 * this.#scratch.length));
    if (size <= 2 * GATHER_BYTES) this.#scratch = buffer;
    return buffer;
  }

  /** Makes the spare the current segment, and writes a snapshot of the owner's state as its head. */
  async #rotate(blank: Blank): Promise<void> {
    this.#spare = { kind: 'beginning' };
    const waiters = this.#waiters.splice(0);
    try {
      const { segment, previous, headBytes } = await beginSegment(this.#disk, blank, {
        identity: this.#options.identity,
        seed: this.#seed,
        first: this.#synced + 1,
        oldest: this.#oldest,
        previous: this.#previous,
        previousEnd: this.#current().end,
        heads: this.#options.head(),
        entries: [],
      });
      this.#segments.push(segment);
      this.#headBytes = headBytes;
      this.#previous = previous;
      // A new segment's start record is synced before the segment becomes visible, so it also serves as a sync mark for
      // everything before it.
      this.#unmarked = false;
      this.#markWanted = false;
      this.#headWanted = false;
    } catch (error) {
      this.#waiters.push(...waiters);
      throw error;
    }
    this.#spare = { kind: 'none' };
    for (const waiter of waiters) waiter.done();
    this.#seekSpare();
  }

  /** Rotates before the current segment is full, and truncates that segment to free its unused space. */
  async #rotateEarly(blank: Blank): Promise<void> {
    const before = this.#current();
    await this.#rotate(blank);
    await before.file.truncate(before.end);
    await before.file.sync();
    before.size = before.end;
  }

  /**
   * Fails the waiting trims if their mark does not fit into the segment. That takes eight trims without a new segment,
   * and affects nothing but trims.
   */
  #refuseMark(): void {
    if (!this.#markWanted) return;
    this.#markWanted = false;
    for (const waiter of this.#waiters.splice(0))
      waiter.failed(
        new SynodError(
          'RESOURCE_EXHAUSTED',
          'the journal has no room for the mark of a trim; free some disk space',
          'none',
        ),
      );
  }

  /**
   * Starts preallocating the next segment in the background, unless there is one already or the size limit forbids it.
   */
  #seekSpare(): void {
    if (this.#spare.kind !== 'none' || this.#life !== 'open') return;
    const { segmentBytes, bytesMax, reserveBytes } = this.#options;
    // Ignore the size limit if the current segment has no head. Trimming it needs a successor with a head, so the
    // journal could otherwise stay full for ever.
    if (this.#used() + segmentBytes > bytesMax + reserveBytes && this.#current().hasHead) {
      this.#spare = { kind: 'at-limit' };
      return;
    }
    this.#spare = { kind: 'preparing' };
    this.prepared = this.#prepare();
  }

  async #prepare(): Promise<void> {
    try {
      const size = spareBytes(this.#options, this.#headBytes);
      const reused = this.#reusable;
      this.#reusable = undefined;
      const blank = await prepareBlank(this.#disk, this.#current().number + 1, size, this.#seed, reused);
      this.#spare = { kind: 'ready', blank };
      if (this.#queue.length > 0 || this.#headWanted) this.#kick();
    } catch (error) {
      this.#spare = { kind: 'no-space', why: messageOf(error) };
      // R4: tolerate a lack of space or descriptors, because no record depends on the spare yet. Any other error is
      // fatal.
      if (!isShortage(error)) this.#fail(error);
    }
  }

  async #trim(below: number): Promise<void> {
    if (this.#life !== 'open') throw closedError();
    let keep = 0;
    for (const [i, segment] of this.#segments.entries()) {
      // A segment without a head depends on the state in earlier segments, so it cannot become the oldest.
      if (i > 0 && segment.hasHead && segment.first <= below) keep = i;
    }
    const oldest = this.#segments[keep];
    if (keep === 0 || oldest === undefined) return;
    this.#oldest = oldest.number;
    // Durably record the new oldest segment before deleting any. A start can then tell a lost segment from a trimmed
    // one.
    await this.#record();
    for (const segment of this.#segments.splice(0, keep)) {
      try {
        await this.#retire(segment);
      } catch (error) {
        this.#fail(error);
        throw error;
      }
    }
    this.seekRoom();
  }

  /** Deletes a trimmed segment. If space is plentiful and no read is using the file, renames it for reuse instead. */
  async #retire(segment: Segment): Promise<void> {
    const { segmentBytes, bytesMax } = this.#options;
    const isPlenty = this.lack === undefined && this.bytes + segmentBytes <= bytesMax / 2;
    const mayStay = isPlenty && this.#reusable === undefined && segment.readers === 0 && segment.size === segmentBytes;
    const name = temporaryName(segment.number);
    const stays = mayStay && (await this.#tryRename(segment.name, name));
    if (!stays) await this.#disk.remove(segment.name);
    // Sync the directory after each segment, so that a crash leaves neither a gap in the numbering nor a partly
    // overwritten file under a segment's name.
    await this.#disk.syncDirectory();
    await dropSegment(segment);
    if (stays) this.#reusable = name;
  }

  /** Renames a file. Returns false if the disk is too full even for a rename. */
  async #tryRename(from: string, to: string): Promise<boolean> {
    try {
      await this.#disk.rename(from, to);
      return true;
    } catch (error) {
      if (isShortage(error)) return false;
      throw error;
    }
  }

  /** Requests a new record (a mark, if no entries are queued), and resolves once it is synced. */
  #record(): Promise<void> {
    return new Promise((done, failed) => {
      this.#waiters.push({ done, failed });
      this.#markWanted = true;
      this.#kick();
    });
  }

  /** R4: stops the journal for good. Nothing is retried, and no later entry is reported as synced. */
  #fail(cause: unknown): void {
    if (this.#life === 'failed') return;
    const error = cause instanceof Error ? cause : new Error(String(cause));
    this.#life = 'failed';
    for (const waiter of this.#waiters.splice(0)) waiter.failed(error);
    this.#options.onFatal(error);
  }
}
