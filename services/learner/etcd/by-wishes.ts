/** A set whose items are found by the events that they want, without a look at those of other keys, or with filters that leave these out. */
import type { Bounds } from '../../../shared/kv/reading.ts';
import type { Event } from '../../../shared/kv/rows.ts';
import { ByBounds } from './by-bounds.ts';

export interface Wishes {
  readonly bounds: Bounds;
  /** Events that it wants; all others are left out. It may tell deletions (version 0) from puts, and nothing else. */
  readonly wants: (event: Pick<Event, 'version'>) => boolean;
}

const PUTS = 1;
const DELETIONS = 2;

export class ByWishes<T> {
  readonly #wishesOf: (item: T) => Wishes;
  /** By the kinds of events that their items want, as bits. */
  readonly #groups = new Map<number, ByBounds<T>>();

  constructor(wishesOf: (item: T) => Wishes) {
    this.#wishesOf = wishesOf;
  }

  get size(): number {
    let size = 0;
    for (const group of this.#groups.values()) size += group.size;
    return size;
  }

  has(item: T): boolean {
    for (const group of this.#groups.values()) if (group.has(item)) return true;
    return false;
  }

  all(): T[] {
    return [...this.#groups.values()].flatMap((group) => group.all());
  }

  /** Those that want the kind of one of the events within their bounds. Those with equal filters are in the order of their arrival. */
  wanting(events: readonly Event[]): T[] {
    let found: T[] = [];
    for (const [kinds, group] of this.#groups) {
      const wanted = events.filter(({ version }) => (kinds & (version === 0 ? DELETIONS : PUTS)) !== 0);
      found = found.concat(group.containing(wanted.map(({ key }) => key)));
    }
    return found;
  }

  add(item: T): void {
    const { wants } = this.#wishesOf(item);
    const kinds = (wants({ version: 1 }) ? PUTS : 0) | (wants({ version: 0 }) ? DELETIONS : 0);
    const group = this.#groups.get(kinds) ?? new ByBounds<T>((each) => this.#wishesOf(each).bounds);
    this.#groups.set(kinds, group);
    group.add(item);
  }

  delete(item: T): void {
    for (const [kinds, group] of this.#groups) {
      group.delete(item);
      if (group.size === 0) this.#groups.delete(kinds);
    }
  }

  clear(): void {
    this.#groups.clear();
  }
}
