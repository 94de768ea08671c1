/**
 * A Prepare of a few bytes is answered by a page of up to thousands of votes. Pages wait for the sync, and are encoded after their turn,
 * where `TurnTime` does not see the cost. So only a limited amount waits for each proposer (R14). Its further Prepares are lost, and it
 * sends them again.
 */
import { Fifo } from '../../shared/base/fifo.ts';
import type { Promised } from '../../shared/paxos/messages.ts';

const BYTES_MAX = 32 * 1024 * 1024;
/** Once so much waits for all proposers, each gets one page at a time. */
const ALL_BYTES_MAX = 4 * BYTES_MAX;
/** What a vote in a page takes of the memory beside its values. */
const VOTE_BYTES = 256;

export class UnsentPages {
  readonly #pages = new Fifo<{ readonly position: number; readonly proposer: number; readonly bytes: number }>();
  readonly #bytes = new Map<number, number>();
  #allBytes = 0;

  isFull(proposer: number): boolean {
    const own = this.#bytes.get(proposer) ?? 0;
    return own >= BYTES_MAX || (own > 0 && this.#allBytes >= ALL_BYTES_MAX);
  }

  /** `position`: the journal position that the page waits for. */
  add(proposer: number, { votes }: Promised, position: number): void {
    const bytes = votes.reduce((sum, { batch }) => sum + VOTE_BYTES + batch.bytes.length, 0);
    if (bytes === 0) return;
    this.#allBytes += bytes;
    this.#pages.push({ position, proposer, bytes });
    this.#bytes.set(proposer, (this.#bytes.get(proposer) ?? 0) + bytes);
  }

  /** Forgets the pages that have left. Call it only between turns, so that the pages of a turn that needs no sync count, too. */
  release(synced: number): void {
    for (let page = this.#pages.peek(); page !== undefined && page.position <= synced; page = this.#pages.peek()) {
      this.#pages.shift();
      this.#allBytes -= page.bytes;
      const left = (this.#bytes.get(page.proposer) ?? 0) - page.bytes;
      if (left > 0) this.#bytes.set(page.proposer, left);
      else this.#bytes.delete(page.proposer);
    }
  }
}
