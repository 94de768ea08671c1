/**
 * Reads old votes back from the journal. The votes of logs that are written at the same time lie among one another, so the loads of one
 * tick share their reads: when a thousand such logs are handed over (R17), that part of the journal is not read a thousand times.
 */
import type { Batch } from '../../shared/base/batch.ts';
import type { Budget, Permit } from '../../shared/base/budget.ts';
import { Fifo } from '../../shared/base/fifo.ts';
import type { InboxPorts } from '../../shared/base/inbox.ts';
import { RangeMap } from '../../shared/base/range-map.ts';
import type { AcceptorEffect } from '../../shared/paxos/acceptor/acceptor.ts';
import type { Ballot } from '../../shared/paxos/ballot.ts';
import type { VoteRange } from '../../shared/paxos/messages.ts';
import type { Journal } from '../../shared/journal/port.ts';
import { logOfVote, voteReader } from '../../shared/wire/codec/record.ts';

type Asked = Extract<AcceptorEffect, { kind: 'load' }>;
export type Load = Pick<Asked, 'id' | 'log' | 'from' | 'to' | 'pieces'>;
type Readable = Pick<Journal, 'read' | 'fetchedWith' | 'first' | 'newest'>;

export interface LoadLimits {
  /** For votes from their read until the answer with them has left. */
  readonly budget: Budget;
  /** How long a load waits for the budget. By then its sender has asked again, or given up. */
  readonly waitMs: number;
  /** For what is kept of a closed journal. */
  readonly cacheBytes: number;
}

/** Fewer than the threads that serve files, so that syncs do not queue behind reads. */
const READS_MAX = 3;

/** Loads wait for the budget, round robin between their senders (R14). All that have got it by the end of a tick share a read. */
export class Loads {
  /** Bytes of the Accepts that wait for loads. */
  waitingBytes = 0;
  readonly #journal: Journal;
  readonly #limits: LoadLimits;
  readonly #ports: Pick<InboxPorts, 'now' | 'onFatal'>;
  readonly #onLoaded: (id: number, votes: VoteRange[] | undefined) => void;
  /** Those that wait for the budget, the oldest first. */
  readonly #waiting = new Map<Asked, { readonly until: number; readonly giveUp: () => void }>();
  readonly #granted = new Map<number, { readonly load: Asked; readonly permit: Permit }>();
  readonly #unread: Load[] = [];
  /** The permits of answers that wait for a journal position. */
  readonly #unsent = new Fifo<{ readonly position: number; readonly permit: Permit }>();
  #reads = 0;
  #closed: ClosedLoads | undefined;

  /** `onLoaded` without votes: the load was given up. */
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
    const giveUp = this.#limits.budget.take(load.sender, load.bytes, (permit) => {
      this.#waiting.delete(load);
      this.#granted.set(load.id, { load, permit });
      this.#unread.push(load);
    });
    if (!this.#granted.has(load.id))
      this.#waiting.set(load, { until: this.#ports.now() + this.#limits.waitMs, giveUp });
  }

  /** The acceptor takes the votes now, and its answer waits for all that is in the journal. */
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

  /** Call it at the end of each tick. */
  goOn(): void {
    while ((this.#unsent.peek()?.position ?? Infinity) <= this.#journal.synced) this.#unsent.shift()?.permit.release();
    for (const [load, { until, giveUp }] of this.#waiting) {
      if (this.#ports.now() < until) break;
      this.#waiting.delete(load);
      this.waitingBytes -= load.waitingBytes;
      giveUp();
      this.#onLoaded(load.id, undefined);
    }
    if (this.#unread.length > 0 && this.#reads < READS_MAX) this.#read(this.#unread.splice(0));
  }

  /** The budget outlives this journal. */
  stop(): void {
    for (const { giveUp } of this.#waiting.values()) giveUp();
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

  /** Where two records hold a slot, the later one is the vote. */
  visit(position: number, entry: Uint8Array): void {
    const { load } = this;
    if (!load.pieces.some(({ first, last }) => first <= position && position <= last)) return;
    const record = this.#readVote(entry);
    if (record === undefined) return;
    const from = Math.max(record.first, load.from);
    const to = Math.min(record.first + record.batch.count, load.to);
    // A view would keep all that was read with it, which no limit counts.
    const batch = record.batch.slice(from - record.first, to - record.first).detached();
    this.#votes.set(from, to, { ballot: record.ballot, batch });
  }

  get found(): VoteRange[] {
    return [...this.#votes].map(({ from: first, value: { ballot, batch } }) => ({ first, ballot, batch }));
  }
}

/** The votes that each load asks for, by its id. */
export async function readLoads(
  journal: Pick<Journal, 'read' | 'fetchedWith'>,
  loads: readonly Load[],
): Promise<Map<number, VoteRange[]>> {
  const all = loads.map((load) => new Reading(load));
  const byLog = new Map<string | undefined, Reading[]>();
  for (const each of all) if (byLog.get(each.load.log)?.push(each) === undefined) byLog.set(each.load.log, [each]);
  const wanted = joined(
    loads.flatMap(({ pieces }) => pieces),
    (last) => last,
  );
  let at = 0;
  // R14: a record can hold pieces of thousands of logs, and must not be fetched for each of them.
  for (const { first, last } of joined(wanted, (position) => journal.fetchedWith(position)))
    await journal.read(first, last, (position, entry) => {
      while (position > (wanted[at]?.last ?? Infinity)) at++;
      if (position < (wanted[at]?.first ?? Infinity)) return true;
      for (const each of all.length === 1 ? all : (byLog.get(logOfVote(entry)) ?? [])) each.visit(position, entry);
      return true;
    });
  return new Map(all.map(({ load, found }) => [load.id, found]));
}

/** The votes in a stretch of the journal, by log. */
type Block = ReadonlyMap<string | undefined, readonly (readonly [position: number, entry: Uint8Array])[]>;

/** A load with so many pieces is of a log whose votes lie thinly among those of others. */
const SCATTERED_PIECES = 8;
const BLOCK = { entries: 2_048, bytesMax: 2 * 1024 * 1024 };
/** What an entry takes of the memory beside its bytes. */
const ENTRY_BYTES = 200;

/**
 * Loads from a closed journal (R17). Every new member asks for the logs in use a few at a time, and each time all of their
 * part of the journal would be read. So it is read once, and kept.
 */
export class ClosedLoads {
  readonly #journal: Readable;
  readonly #bytesMax: number;
  /** By their last position: a closed journal still grows while it inherits. Undefined: too large to keep. */
  readonly #blocks = new Map<number, Promise<Block | undefined>>();
  #bytes = 0;

  constructor(journal: Readable, bytesMax: number) {
    this.#journal = journal;
    this.#bytesMax = bytesMax;
  }

  /** As `readLoads`. */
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

/** In the order of the journal, and no position twice. A range takes in all that begin at or right after the `reach` of its last position. */
function joined(pieces: Load['pieces'], reach: (last: number) => number): { first: number; last: number }[] {
  const ranges: { first: number; last: number }[] = [];
  for (const { first, last } of [...pieces].sort((a, b) => a.first - b.first)) {
    const before = ranges.at(-1);
    if (before === undefined || first > reach(before.last) + 1) ranges.push({ first, last });
    else before.last = Math.max(before.last, last);
  }
  return ranges;
}
