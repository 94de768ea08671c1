/**
 * Reads old votes back from the journal; each such request is a "load". Votes of concurrently written logs are
 * interleaved on disk, so the loads of one tick share a read. When a thousand such logs are handed over in a
 * reconfiguration (R17), their part of the journal is then read once, not a thousand times.
 */
import type { Batch } from '#shared/base/batch.ts';
import type { Budget, Permit } from '#shared/base/budget.ts';
import { Fifo } from '#shared/base/fifo.ts';
import type { InboxPorts } from '#shared/base/inbox.ts';
import { RangeMap } from '#shared/base/range-map.ts';
import type { AcceptorEffect } from '#shared/paxos/acceptor/acceptor.ts';
import type { Ballot } from '#shared/paxos/ballot.ts';
import type { VoteRange } from '#shared/paxos/messages.ts';
import type { Journal } from '#shared/journal/port.ts';
import { logOfVote, voteReader } from '#shared/wire/codec/record.ts';

type Asked = Extract<AcceptorEffect, { kind: 'load' }>;
export type Load = Pick<Asked, 'id' | 'log' | 'from' | 'to' | 'pieces'>;
type Readable = Pick<Journal, 'read' | 'fetchedWith' | 'first' | 'newest'>;

export interface LoadLimits {
  /** Memory budget for loaded votes, held from the read until the answer that contains them is sent. */
  readonly budget: Budget;
  /** How long a load may wait for the budget before it is abandoned. By then its sender has retried or given up. */
  readonly waitMs: number;
  /** Size limit of the cache for the journal of a closed configuration. */
  readonly cacheBytes: number;
}

/**
 * Maximum number of concurrent reads. It is below the size of the file I/O thread pool, so that syncs never queue
 * behind reads.
 */
const READS_MAX = 3;

/**
 * Schedules loads. Each waits for memory from the budget, which is granted round robin between senders (R14). All loads
 * that were granted by the end of a tick share one read.
 */
export class Loads {
  /** Bytes of the Accepts that wait for loads. */
  waitingBytes = 0;
  readonly #journal: Journal;
  readonly #limits: LoadLimits;
  readonly #ports: Pick<InboxPorts, 'now' | 'onFatal'>;
  readonly #onLoaded: (id: number, votes: VoteRange[] | undefined) => void;
  /** The loads that wait for the budget, oldest first. */
  readonly #waiting = new Map<Asked, { readonly until: number; readonly cancel: () => void }>();
  readonly #granted = new Map<number, { readonly load: Asked; readonly permit: Permit }>();
  readonly #unread: Load[] = [];
  /** Memory permits of answers that cannot be sent until the journal is synced up to `position`. */
  readonly #unsent = new Fifo<{ readonly position: number; readonly permit: Permit }>();
  #reads = 0;
  #closed: ClosedLoads | undefined;

  /** `onLoaded` receives the votes of a load, or undefined if the load timed out waiting for the budget. */
  constructor(
    journal: Journal,
    limits: LoadLimits,
    ports: Pick<InboxPorts, 'now' | 'onFatal'>,
    onLoaded: (id: number, votes: VoteRange[] | undefined) => void,
  ) {
    this.#journal = journal;
    this.#limits = limits;
    this.#ports = ports;
    this.#onLoaded = onLoaded;
  }

  push(load: Asked): void {
    this.waitingBytes += load.waitingBytes;
    const cancel = this.#limits.budget.take(load.sender, load.bytes, (permit) => {
      this.#waiting.delete(load);
      this.#granted.set(load.id, { load, permit });
      this.#unread.push(load);
    });
    if (!this.#granted.has(load.id))
      this.#waiting.set(load, { until: this.#ports.now() + this.#limits.waitMs, cancel });
  }

  /**
   * Called as the state machine receives the loaded votes. Its answer is held until all current journal entries are
   * synced, so the memory permit is held until then too.
   */
  onHandled(id: number): void {
    const granted = this.#granted.get(id);
    if (granted === undefined) return;
    this.#granted.delete(id);
    this.waitingBytes -= granted.load.waitingBytes;
    this.#unsent.push({ position: this.#journal.newest, permit: granted.permit });
  }

  onClosed(): void {
    this.#closed ??= new ClosedLoads(this.#journal, this.#limits.cacheBytes);
  }

  /**
   * Releases the permits of sent answers, abandons expired loads, and starts the next read. Call it at the end of each
   * tick.
   */
  endTick(): void {
    while ((this.#unsent.peek()?.position ?? Infinity) <= this.#journal.synced) this.#unsent.shift()?.permit.release();
    for (const [load, { until, cancel }] of this.#waiting) {
      if (this.#ports.now() < until) break;
      this.#waiting.delete(load);
      this.waitingBytes -= load.waitingBytes;
      cancel();
      this.#onLoaded(load.id, undefined);
    }
    if (this.#unread.length > 0 && this.#reads < READS_MAX) this.#read(this.#unread.splice(0));
  }

  /** Returns all permits, because the journal of the next configuration uses the same budget. */
  stop(): void {
    for (const { cancel } of this.#waiting.values()) cancel();
    for (const { permit } of [...this.#granted.values(), ...this.#unsent.toArray()]) permit.release();
  }

  #read(loads: readonly Load[]): void {
    this.#reads++;
    (this.#closed?.read(loads) ?? readLoads(this.#journal, loads)).then(
      (found) => {
        this.#reads--;
        for (const [id, votes] of found) this.#onLoaded(id, votes);
      },
      (error: unknown) => this.#ports.onFatal(error),
    );
  }
}

class Reading {
  readonly load: Load;
  readonly #readVote: ReturnType<typeof voteReader>;
  readonly #votes = new RangeMap<{ ballot: Ballot; batch: Batch }>((vote, a, b) => ({
    ballot: vote.ballot,
    batch: vote.batch.slice(a, b),
  }));

  constructor(load: Load) {
    this.load = load;
    this.#readVote = voteReader(load.log, load.from, load.to);
  }

  /** Collects the requested votes from one journal entry. If two entries cover the same slot, the later one wins. */
  visit(position: number, entry: Uint8Array): void {
    const { load } = this;
    if (!load.pieces.some(({ first, last }) => first <= position && position <= last)) return;
    const record = this.#readVote(entry);
    if (record === undefined) return;
    const from = Math.max(record.first, load.from);
    const to = Math.min(record.first + record.batch.count, load.to);
    // Copy the slice. A view would pin the whole read buffer, which no memory limit accounts for.
    const batch = record.batch.slice(from - record.first, to - record.first).detached();
    this.#votes.set(from, to, { ballot: record.ballot, batch });
  }

  get found(): VoteRange[] {
    return [...this.#votes].map(({ from: first, value: { ballot, batch } }) => ({ first, ballot, batch }));
  }
}

/** Reads the votes for all these loads in one pass over the journal, and returns them by load id. */
export async function readLoads(
  journal: Pick<Journal, 'read' | 'fetchedWith'>,
  loads: readonly Load[],
): Promise<Map<number, VoteRange[]>> {
  const all = loads.map((load) => new Reading(load));
  const byLog = new Map<string | undefined, Reading[]>();
  for (const each of all) if (byLog.get(each.load.log)?.push(each) === undefined) byLog.set(each.load.log, [each]);
  const wanted = mergeRanges(
    loads.flatMap(({ pieces }) => pieces),
    (last) => last,
  );
  let at = 0;
  // R14: merge ranges that the journal would fetch with the same disk read. One record can hold votes of thousands of
  // logs, and must not be read again for each.
  for (const { first, last } of mergeRanges(wanted, (position) => journal.fetchedWith(position)))
    await journal.read(first, last, (position, entry) => {
      while (position > (wanted[at]?.last ?? Infinity)) at++;
      if (position < (wanted[at]?.first ?? Infinity)) return true;
      for (const each of all.length === 1 ? all : (byLog.get(logOfVote(entry)) ?? [])) each.visit(position, entry);
      return true;
    });
  return new Map(all.map(({ load, found }) => [load.id, found]));
}

/** The vote entries in one range of journal positions, grouped by log. */
type Block = ReadonlyMap<string | undefined, readonly (readonly [position: number, entry: Uint8Array])[]>;

/**
 * A load with at least this many pieces (runs of journal positions) uses the block cache, because its log's votes are
 * scattered among those of other logs.
 */
const SCATTERED_PIECES = 8;
const BLOCK = { entries: 2_048, bytesMax: 2 * 1024 * 1024 };
/** Estimated memory overhead of one cached entry, in bytes. */
const ENTRY_BYTES = 200;

/**
 * Serves loads from the journal of a closed configuration (R17) through a cache of blocks. Each new member requests the
 * active logs a few at a time, and without the cache every request would read the same part of the journal again.
 */
export class ClosedLoads {
  readonly #journal: Readable;
  readonly #bytesMax: number;
  /**
   * Cached blocks, keyed by their last position, because a closed journal can still grow while it inherits logs. A
   * block resolves to undefined if it is too large or the cache is full.
   */
  readonly #blocks = new Map<number, Promise<Block | undefined>>();
  #bytes = 0;

  constructor(journal: Readable, bytesMax: number) {
    this.#journal = journal;
    this.#bytesMax = bytesMax;
  }

  /** Returns the same result as `readLoads`, using the cache for scattered loads. */
  async read(loads: readonly Load[]): Promise<Map<number, VoteRange[]>> {
    const found = new Map<number, VoteRange[]>();
    for (const load of loads.filter(({ pieces }) => pieces.length >= SCATTERED_PIECES)) {
      const votes = await this.#fromBlocks(load);
      if (votes !== undefined) found.set(load.id, votes);
    }
    const others = loads.filter(({ id }) => !found.has(id));
    return new Map([...found, ...(await readLoads(this.#journal, others))]);
  }

  async #fromBlocks(load: Load): Promise<VoteRange[] | undefined> {
    const reading = new Reading(load);
    let number = 0;
    for (const { first, last } of load.pieces)
      for (number = Math.max(number, Math.floor(first / BLOCK.entries)); number * BLOCK.entries <= last; number++) {
        const block = await this.#block(number);
        if (block === undefined) return undefined;
        for (const [position, entry] of block.get(load.log) ?? []) reading.visit(position, entry);
      }
    return reading.found;
  }

  #block(number: number): Promise<Block | undefined> {
    const first = Math.max(this.#journal.first, number * BLOCK.entries);
    const last = Math.min(this.#journal.newest, (number + 1) * BLOCK.entries - 1);
    const block = this.#blocks.get(last) ?? this.#readBlock(first, last);
    this.#blocks.set(last, block);
    return block;
  }

  async #readBlock(first: number, last: number): Promise<Block | undefined> {
    if (this.#bytes >= this.#bytesMax) return undefined;
    const block = new Map<string | undefined, [number, Uint8Array][]>();
    let bytes = 0;
    await this.#journal.read(first, last, (position, entry) => {
      const log = logOfVote(entry);
      if (block.get(log)?.push([position, entry]) === undefined) block.set(log, [[position, entry]]);
      return (bytes += entry.length + ENTRY_BYTES) <= BLOCK.bytesMax;
    });
    if (bytes > BLOCK.bytesMax) return undefined;
    this.#bytes += bytes;
    return block;
  }
}

/**
 * Sorts the pieces by position and merges them into disjoint ranges. A range absorbs each piece that begins no later
 * than `reach(range.last) + 1`.
 */
function mergeRanges(pieces: Load['pieces'], reach: (last: number) => number): { first: number; last: number }[] {
  const ranges: { first: number; last: number }[] = [];
  for (const { first, last } of [...pieces].sort((a, b) => a.first - b.first)) {
    const before = ranges.at(-1);
    if (before === undefined || first > reach(before.last) + 1) ranges.push({ first, last });
    else before.last = Math.max(before.last, last);
  }
  return ranges;
}
