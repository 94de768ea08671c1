/** The logs that were ended, as an acceptor knows them: by their tombstones, and never again as logs. */
import { tombstoneOf, tombstonePages } from '../../base/tombstone.ts';
import type { AcceptorRecord } from '../messages.ts';

export class Tombstones {
  /** How many learner disks must say so (`trim.holders`). */
  readonly #holders: number;
  readonly #tombstones = new Set<string>();
  /** The disks that say that a log was ended, by log, until there are enough of them; with the stream of each. */
  readonly #said = new Map<string, Map<string, string>>();

  constructor(holders: number) {
    this.#holders = holders;
  }

  get all(): ReadonlySet<string> {
    return this.#tombstones;
  }

  has(log: string): boolean {
    return this.#tombstones.size > 0 && this.#tombstones.has(tombstoneOf(log));
  }

  /** A learner disk says that the log was ended. Returns the streams of all that said so, none while there are too few. */
  say(log: string, disk: string, stream: string): readonly string[] {
    const disks = this.#said.get(log) ?? new Map<string, string>();
    this.#said.set(log, disks.set(disk, stream));
    return disks.size < this.#holders ? [] : [...new Set(disks.values())];
  }

  /** What the disk has said no longer counts. */
  forget(disk: string): void {
    for (const [log, disks] of this.#said) if (disks.delete(disk) && disks.size === 0) this.#said.delete(log);
  }

  add(log: string): void {
    this.#tombstones.add(tombstoneOf(log));
    this.#said.delete(log);
  }

  restore(tombstones: readonly string[]): void {
    for (const tombstone of tombstones) this.#tombstones.add(tombstone);
  }

  /** What the head of a new segment says of them. */
  *head(): IterableIterator<AcceptorRecord> {
    for (const tombstones of tombstonePages(this.#tombstones)) yield { kind: 'tombstones', tombstones };
  }
}
