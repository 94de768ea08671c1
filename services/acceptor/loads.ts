/**
 * Reads old votes back from the journal. The votes of logs that are written at the same time lie among one another, so the loads of one
 * turn share their reads: when a thousand such logs are handed over (R17), that part of the journal is not read a thousand times.
 */
import type { Batch } from '../../shared/base/batch.ts';
import { RangeMap } from '../../shared/base/range-map.ts';
import type { AcceptorEffect } from '../../shared/paxos/acceptor/acceptor.ts';
import type { Ballot } from '../../shared/paxos/ballot.ts';
import type { AcceptorRecord, VoteRange } from '../../shared/paxos/messages.ts';
import type { Journal } from '../../shared/journal/port.ts';

export type Load = Omit<Extract<AcceptorEffect, { kind: 'load' }>, 'bytes' | 'sender'>;

export interface LoadPorts {
  /** Reads the votes for slots [from, to) of one log among journal entries of all logs: undefined for any other entry. */
  readonly voteReader: (
    log: string,
    from: number,
    to: number,
  ) => (entry: Uint8Array) => (AcceptorRecord & { kind: 'vote' }) | undefined;
  /** The log of a vote; undefined for any other entry. Without it, every load looks at every entry. */
  readonly logOfVote?: (entry: Uint8Array) => string | undefined;
}

type Readable = Pick<Journal, 'read' | 'fetchedWith' | 'first' | 'newest'>;

class Reading {
  readonly load: Load;
  readonly #readVote: ReturnType<LoadPorts['voteReader']>;
  readonly #votes = new RangeMap<{ ballot: Ballot; batch: Batch }>((vote, a, b) => ({
    ballot: vote.ballot,
    batch: vote.batch.slice(a, b),
  }));

  constructor(load: Load, { voteReader }: LoadPorts) {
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
    const batch = record.batch.slice(from - record.first, to - record.first).kept();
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
  ports: LoadPorts,
): Promise<Map<number, VoteRange[]>> {
  const all = loads.map((load) => new Reading(load, ports));
  const byLog = new Map<string | undefined, Reading[]>();
  for (const each of all) if (byLog.get(each.load.log)?.push(each) === undefined) byLog.set(each.load.log, [each]);
  const logOf = all.length > 1 ? ports.logOfVote : undefined;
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
      for (const each of logOf === undefined ? all : (byLog.get(logOf(entry)) ?? [])) each.visit(position, entry);
      return true;
    });
  return new Map(all.map(({ load, found }) => [load.id, found]));
}

/** The votes in a stretch of the journal, by log. */
type Block = ReadonlyMap<string | undefined, readonly (readonly [position: number, entry: Uint8Array])[]>;

/** A load with so many pieces is of a log whose votes lie thinly among those of others. */
const SCATTERED_PIECES = 8;
const BLOCK = { entries: 2_048, bytesMax: 2 * 1024 * 1024 };
/** For all blocks, and what an entry takes beside its bytes. */
const BLOCKS_BYTES_MAX = 128 * 1024 * 1024;
const ENTRY_BYTES = 200;

/**
 * Loads from a closed journal (R17). Every heir asks for the logs in use a few at a time, and each time all of their
 * part of the journal would be read. So it is read once, and kept.
 */
export class ClosedLoads {
  readonly #journal: Readable;
  readonly #ports: LoadPorts;
  /** By their last position: a closed journal still grows while it inherits. Undefined: too large to keep. */
  readonly #blocks = new Map<number, Promise<Block | undefined>>();
  #bytes = 0;

  constructor(journal: Readable, ports: LoadPorts) {
    this.#journal = journal;
    this.#ports = ports;
  }

  /** As `readLoads`. */
  async read(loads: readonly Load[]): Promise<Map<number, VoteRange[]>> {
    const found = new Map<number, VoteRange[]>();
    for (const load of loads.filter(({ pieces }) => pieces.length >= SCATTERED_PIECES)) {
      const votes = await this.#fromBlocks(load);
      if (votes !== undefined) found.set(load.id, votes);
    }
    const others = loads.filter(({ id }) => !found.has(id));
    return new Map([...found, ...(await readLoads(this.#journal, others, this.#ports))]);
  }

  async #fromBlocks(load: Load): Promise<VoteRange[] | undefined> {
    const reading = new Reading(load, this.#ports);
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
    const { logOfVote } = this.#ports;
    if (logOfVote === undefined || this.#bytes >= BLOCKS_BYTES_MAX) return undefined;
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
