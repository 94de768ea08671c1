/** Finds what is missing among the rows of a log, while they pass by in the order of their keys. */
import { compareBytes } from '../base/batch.ts';
import { numberAt } from '../base/bytes.ts';
import { RowSum } from '../machine/row-sum.ts';
import type { Row } from '../machine/state-machine.ts';
import { readState } from './head.ts';
import type { LogEntry } from './head.ts';
import { decodeRecord } from './record.ts';
import { KINDS } from './rows.ts';

/** Without its row, the commands of a session would be refused, although they were acknowledged. */
export const SESSIONS_DAMAGED = 'lacks rows of sessions, or has too many';

export const ROWS_DIFFER = 'lacks rows of the state machine, or has too many';

export class Contents {
  /** The slots that have entries, and the numbers of the digests. */
  readonly #slots = new Run();
  readonly #digests = new Run();
  #sum = new RowSum(1);
  /** Of the last row of the state machine. */
  #key: Uint8Array | undefined;
  /** The sum does not show a key that is there twice, and a copy would keep only one of its values. */
  #isInOrder = true;
  #sessions = 0;
  /** Of all entries. */
  bytes = 0;

  /** Takes the next row, the state row first; its key lacks kind and log number. Returns what is missing before it. */
  add(kind: number, { key, value }: Row): string | undefined {
    if (kind === KINDS.state) this.#sum = new RowSum(readState(0, value)?.sum.version ?? 1);
    if (kind === KINDS.machine) {
      this.#sum.add({ key, value });
      if (this.#key !== undefined && compareBytes(this.#key, key) >= 0) this.#isInOrder = false;
      this.#key = key;
    }
    if (kind === KINDS.session) this.#sessions++;
    if (kind === KINDS.checkpoint && !this.#digests.add(numberAt(key, 0), 1)) return 'lacks a digest';
    if (kind !== KINDS.batch) return undefined;
    const slot = numberAt(key, 0);
    this.bytes += value.length;
    return this.#slots.add(slot, decodeRecord(slot, value).batch.count)
      ? undefined
      : `lacks entries before slot ${slot}`;
  }

  /** Takes a damaged entry or digest in the place of the next row. */
  skip(kind: number): void {
    (kind === KINDS.batch ? this.#slots : this.#digests).end();
  }

  /** The slot above the last gap among entries and digests. `block`: slots between two digests. */
  wholeFrom(block: number): number {
    // Digest 0 is never stored.
    const digest = this.#digests.first ?? 0;
    return Math.max(this.#slots.first ?? 0, digest > 1 ? digest * block : 0);
  }

  /** What is still missing after the last row. `block`: slots between two digests. */
  missing({ first, next, sum, sessions }: LogEntry, block: number): string | undefined {
    if (!this.#slots.covers(first, next)) return `lacks entries between slots ${first} and ${next}`;
    if (!this.#digests.covers(Math.max(1, Math.floor(first / block)), Math.floor(next / block) + 1))
      return 'lacks a digest';
    if (this.#sessions !== (sessions ?? this.#sessions)) return SESSIONS_DAMAGED;
    if (!this.#isInOrder) return 'has rows of the state machine twice, or out of order';
    return sum.equals(this.#sum) ? undefined : ROWS_DIFFER;
  }
}

/** The latest consecutive numbers, as they come. */
class Run {
  #first: number | undefined;
  #next = 0;

  get first(): number | undefined {
    return this.#first;
  }

  /** The next number begins a new run. */
  end(): void {
    this.#first = undefined;
  }

  /** Adds [from, from + count). False if there is a gap. */
  add(from: number, count: number): boolean {
    const follows = this.#first === undefined || from === this.#next;
    if (!follows) this.end();
    this.#first ??= from;
    this.#next = from + count;
    return follows;
  }

  /** True if it reaches from `from` or below exactly to `end`. */
  covers(from: number, end: number): boolean {
    return from >= end || (this.#first !== undefined && this.#first <= from && this.#next === end);
  }
}
