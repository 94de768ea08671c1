/** The stories that the server holds: the newest ones, and those that somebody has stopped at. */
import { Steps } from './story.ts';
import type { Story } from './story.ts';
import { BoundedMap } from '../../../../shared/base/bounded-map.ts';

/** Limit for stories that outlast the newest ones because a link may name them. */
const KEPT_MAX = 300;

export class Stories {
  /** By number, the oldest first. */
  readonly #newest: BoundedMap<number, Story>;
  readonly #kept = new BoundedMap<number, Story>(KEPT_MAX);
  /** Those of the newest that have slots, by log and in the order of their slots. */
  readonly #slots = new Map<string, Story[]>();
  #last = 0;

  constructor(max: number) {
    this.#newest = new BoundedMap(max, (oldest) => this.#unlist(oldest));
  }

  /** The number of the newest story; 0 before the first. */
  get last(): number {
    return this.#last;
  }

  /** Number of stories that have left the newest ones. */
  get forgotten(): number {
    return this.#last - this.#newest.size;
  }

  get(number: number): Story | undefined {
    const story = this.#newest.get(number) ?? this.#kept.get(number);
    return story?.movedTo ?? story;
  }

  /** The oldest first. */
  all(): Story[] {
    const older = [...this.#kept.values()].filter(({ number }) => !this.#newest.has(number));
    older.sort((a, b) => a.number - b.number);
    return [...older, ...this.#newest.values()].filter(({ movedTo }) => movedTo === undefined);
  }

  keep(story: Story): void {
    this.#kept.delete(story.number);
    this.#kept.set(story.number, story);
  }

  add(about: Pick<Story, 'log' | 'first' | 'count' | 'atMs' | 'hasGap' | 'isOvertaken'>): Story {
    const story = { ...about, number: ++this.#last, steps: new Steps(), rounds: [], records: [], isChosen: false };
    this.#newest.set(story.number, story);
    if (story.first === undefined || story.isOvertaken === true) return story;
    const ofLog = this.#slots.get(story.log) ?? [];
    ofLog.splice(indexOf(ofLog, story.first), 0, story);
    this.#slots.set(story.log, ofLog);
    return story;
  }

  /** Frees its slots for other stories. */
  overtake(story: Story): void {
    this.#unlist(story);
    story.isOvertaken = true;
  }

  #unlist({ log, first, isOvertaken }: Story): void {
    if (first === undefined || isOvertaken === true) return;
    const ofLog = this.#slots.get(log) ?? [];
    ofLog.splice(indexOf(ofLog, first), 1);
    if (ofLog.length === 0) this.#slots.delete(log);
  }

  /** Those that have some of the slots [first, first + count). */
  within(log: string, first: number, count: number): Story[] {
    const ofLog = this.#slots.get(log) ?? [];
    const from = indexOf(ofLog, first);
    let to = from;
    while ((ofLog[to]?.first ?? Infinity) < first + count) to++;
    return ofLog.slice(from, to);
  }

  /** The same, with new stories for the slots that have none. */
  cover(about: Pick<Story, 'log' | 'count' | 'atMs' | 'hasGap'> & { readonly first: number }): Story[] {
    const end = about.first + about.count;
    const found = this.within(about.log, about.first, about.count);
    const added: Story[] = [];
    let next = about.first;
    for (const { first = 0, count } of [...found, { first: end, count: 0 }]) {
      if (first > next) added.push(this.add({ ...about, first: next, count: first - next }));
      next = first + count;
    }
    return [...found, ...added];
  }

  highest(log: string): Story | undefined {
    return this.#slots.get(log)?.at(-1);
  }
}

/** The index of the first story that has this slot or a higher one. */
function indexOf(sorted: readonly Story[], slot: number): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    const { first = 0, count } = sorted[middle] as Story;
    if (first + count <= slot) low = middle + 1;
    else high = middle;
  }
  return low;
}
