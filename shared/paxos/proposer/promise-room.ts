/**
 * Memory for the promises of each acceptor, over all phases 1 of a proposer (R14). A page that does not fit is as if lost, and is asked
 * for again. An older phase takes the room of younger ones, so that they never wait for each other.
 */
import { Batch } from '../../base/batch.ts';
import { copyOf } from '../../base/bytes.ts';
import type { Promised } from '../messages.ts';
import type { Note } from '../notes.ts';
import type { Heard, Phase1 } from '../phase1.ts';

/** What a kept vote counts beside its values. More than it takes, because it is on the heap, which is the smaller part of the memory. */
export const VOTE_BYTES = 2_048;

interface Held {
  /** By acceptor. */
  readonly bytes: Map<number, number>;
  heardAt: number;
  /** A promise was too large by itself, and that was noted. */
  isNoted?: true;
}

export class PromiseRoom {
  readonly #bytesMax: number;
  /** The oldest first. */
  readonly #phases = new Map<Phase1, Held>();
  /** By acceptor. */
  readonly #bytes = new Map<number, number>();
  readonly #note: (note: Note) => void;

  constructor(bytesMax: number, note: (note: Note) => void = () => undefined) {
    this.#note = note;
    this.#bytesMax = bytesMax;
  }

  /** Gives a page to its phase 1, if there is room for it. */
  offer(phase1: Phase1, acceptor: number, page: Promised, now: number): Heard {
    return phase1.onPromised(acceptor, page, (votes) => {
      const bytes = votes.reduce((sum, { batch }) => sum + VOTE_BYTES + batch.bytes.length, 0);
      if (bytes === 0 && !this.#phases.has(phase1)) return votes;
      this.#noteIfTooLarge(phase1, acceptor, page.log, bytes);
      if (!this.#makeRoom(phase1, acceptor, bytes)) return undefined;
      const held = this.#phases.get(phase1) ?? { bytes: new Map<number, number>(), heardAt: now };
      this.#phases.set(phase1, held);
      held.heardAt = now;
      for (const sums of [held.bytes, this.#bytes]) sums.set(acceptor, (sums.get(acceptor) ?? 0) + bytes);
      // `kept` may keep twice of what is counted.
      return votes.map(({ first, ballot, batch }) => ({
        first,
        ballot,
        batch: phase1.sameAs(first, batch) ?? Batch.from(copyOf(batch.bytes), batch.count),
      }));
    });
  }

  /** The phase is over. It forgets its votes. */
  release(phase1: Phase1): void {
    for (const acceptor of this.#phases.get(phase1)?.bytes.keys() ?? []) this.#takeFrom(phase1, acceptor);
    this.#phases.delete(phase1);
  }

  /** Releases the phases that took no page for `ms`. So nothing stays of one that was simply dropped. */
  expire(now: number, ms: number): void {
    for (const [phase1, { heardAt }] of this.#phases) if (now - heardAt >= ms) this.release(phase1);
  }

  #noteIfTooLarge(phase1: Phase1, acceptor: number, log: string, pageBytes: number): void {
    const held = this.#phases.get(phase1);
    if (held === undefined || held.isNoted === true) return;
    const bytes = (held.bytes.get(acceptor) ?? 0) + pageBytes;
    if (bytes <= this.#bytesMax) return;
    held.isNoted = true;
    this.#note({ kind: 'large-promise', log, bytes, bytesMax: this.#bytesMax });
  }

  #makeRoom(phase1: Phase1, acceptor: number, bytes: number): boolean {
    const fits = (): boolean => (this.#bytes.get(acceptor) ?? 0) + bytes <= this.#bytesMax;
    if (fits() || !this.#phases.has(phase1)) return fits();
    for (const other of [...this.#phases.keys()].reverse()) {
      if (other === phase1 || fits()) break;
      this.#takeFrom(other, acceptor);
    }
    return fits();
  }

  #takeFrom(phase1: Phase1, acceptor: number): void {
    const held = this.#phases.get(phase1)?.bytes;
    const bytes = held?.get(acceptor) ?? 0;
    if (bytes === 0) return;
    held?.delete(acceptor);
    this.#bytes.set(acceptor, (this.#bytes.get(acceptor) ?? 0) - bytes);
    phase1.forget(acceptor);
  }
}
