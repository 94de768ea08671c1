/**
 * Watches of a store. Those that are up to date get each change as it is applied; those that are behind read the stored events until they have
 * caught up. A watch whose caller reads too slowly falls behind, and loses nothing (R14).
 */
import { SynodError } from '../../../shared/base/errors.ts';
import type { ReadableRows } from '../../../shared/machine/state-machine.ts';
import type { Clock } from '../../../shared/base/clock.ts';
import { Damage, StoreDamage } from '../../../shared/replica/damage.ts';
import { readHead } from '../../../shared/kv/head.ts';
import type { Head } from '../../../shared/kv/head.ts';
import type { Event } from '../../../shared/kv/rows.ts';
import { ByWishes } from './by-wishes.ts';
import type { Wishes } from './by-wishes.ts';
import { COMPARED_MAX, countWithPrevious, eventsFrom, LOOK } from './events.ts';
import type { Read } from './events.ts';
import { concerns, Parts } from './parts.ts';

export interface WatchPorts {
  /** Runs the callback once, after what is being handled. */
  readonly soon: (callback: () => void) => void;
  /** Reads the rows of the store as they are now. */
  readonly view: <T>(read: (rows: ReadableRows) => T) => T;
  /** Default: this store has its own. */
  readonly common?: CommonWatches;
}

/** Who watches. */
export interface Watcher extends Wishes {
  /** Callers whose watches are behind take turns, however many each has. */
  readonly caller?: string;
  /** If it reads the values that its events have replaced: how many bytes of them it can take at once, unless they are of one revision. */
  readonly previousBytesMax?: number | undefined;
  /** Whether it can take more. If not, `resume` is called once it can. */
  readonly hasRoom: () => boolean;
  /**
   * Takes all events up to `revision` that it has not had. A revision with a large deletion may come in parts; `isPart` is true for all but the
   * last one, which may be empty. Its caller must not get a revision that may never be complete.
   */
  readonly take: (events: readonly Event[], revision: number, rows: ReadableRows, isPart: boolean) => void;
  /** What it should have had next is compacted. It gets nothing more. */
  readonly compacted: (revision: number) => void;
  /** It ends: the store cannot be read here any more, or its events cannot be taken. */
  readonly stopped: (error?: unknown) => void;
}

interface Watch {
  readonly watcher: Watcher;
  /** The revision for which its caller asked; 0: none. */
  readonly from: number;
  /** It has had everything below this revision. While it is up to date, this moves only with changes that concern it. */
  next: number;
  /** It had no room. */
  isFull: boolean;
  /** Of the revision `next`, while it has had only some of them. */
  parts?: Parts | undefined;
}

/** What is read at a time for one watch. A revision is always read to its end, except for its large deletions. */
const EVENTS_MAX = 1_000;
/** So many new events are searched at once for the watches that they do not concern. */
const SEARCHED_MAX = 10_000;
/** More watches than this that are behind do not make the steps of each one smaller: they may all be at other revisions. */
const CROWD = 1_000;
/** Looking for events is work too, whether or not any is wanted: so many comparisons count like one event that is handed out. */
const COMPARED_PART = 200;
/** Events that are handed out in one turn; whoever is left out falls behind, and is the first in a later turn. */
const GIVEN_MAX = 2_000;
/** A large event counts once more for each so many bytes: those who watch need time to take it, or the memory holds it for all of them at once. */
const EVENT_BYTES = 4 * 1024;
/** Of replaced values, at a time for one watch that is behind. */
const PREVIOUS_BYTES_MAX = 1024 * 1024;

/**
 * A watch gets a revision in one piece, which can take far longer than a turn should, and a write needs several turns. So watches that
 * are behind rest for as long as their turn took beyond `afterMs`.
 */
const REST = { afterMs: 50, msMax: 1_000 };

/** What the watches of all stores of a learner share, because they share its heap and its time (R14). */
export class CommonWatches {
  readonly #soon: WatchPorts['soon'];
  readonly #clock: Clock | undefined;
  /** The work of each store, in the order of its turns, and whether the store has a quick caller. */
  readonly #waiting = new Map<() => void, () => boolean>();
  #isPlanned = false;
  /** Of the turn that is under way. */
  #began = 0;
  /** How long quick callers still go first. Milliseconds. */
  #creditMs = 0;
  #quickTurns = 0;

  /** Without a clock, they never rest. */
  constructor(soon: WatchPorts['soon'], clock?: Clock) {
    this.#soon = soon;
    this.#clock = clock;
  }

  /**
   * A caller is quick if its last turn was not long. After a long turn, quick callers get as much time: one may need hundreds of turns,
   * and would otherwise wait for a long one before each.
   */
  get prefersQuick(): boolean {
    return this.#creditMs > 0;
  }

  /** Of the turn that is under way. */
  get isTurnLong(): boolean {
    return this.#tookMs > REST.afterMs;
  }

  get #tookMs(): number {
    return (this.#clock?.now() ?? 0) - this.#began;
  }

  /** Runs the work of one store in each turn. Work that waits already keeps its place. */
  later(work: () => void, hasQuick: () => boolean): void {
    this.#waiting.set(work, hasQuick);
    this.#plan();
  }

  #plan(): void {
    if (this.#isPlanned || this.#waiting.size === 0) return;
    this.#isPlanned = true;
    this.#soon(() => {
      this.#began = this.#clock?.now() ?? 0;
      try {
        this.#takeNext()?.();
      } finally {
        const ms = this.#tookMs;
        this.#creditMs = ms > REST.afterMs ? Math.min(ms, REST.msMax) : this.#creditMs - Math.max(1, ms);
        this.#rest(ms - REST.afterMs);
      }
    });
  }

  #takeNext(): (() => void) | undefined {
    const quick = this.prefersQuick ? [...this.#waiting].filter(([, hasQuick]) => hasQuick()) : [];
    // Such a store keeps its place in the line, or its other callers would never have a turn.
    if (quick.length > 0) return quick[this.#quickTurns++ % quick.length]?.[0];
    const [work] = this.#waiting.keys();
    if (work !== undefined) this.#waiting.delete(work);
    return work;
  }

  #rest(ms: number): void {
    const goOn = (): void => {
      this.#isPlanned = false;
      this.#plan();
    };
    if (ms > 0) this.#clock?.after(Math.min(ms, REST.msMax), goOn);
    else goOn();
  }
}

export class Watches {
  readonly #ports: WatchPorts;
  readonly #common: CommonWatches;
  readonly #watches = new Map<Watcher, Watch>();
  /** Those that have had everything up to `#revision`. */
  readonly #synced = new ByWishes<Watch>(({ watcher }) => watcher);
  /** Those that begin after the next revision. No event concerns them yet, so commands do not look for them. */
  readonly #later = new Set<Watch>();
  /** None of them begins before this revision. */
  #laterFrom = Infinity;
  /** Those that are behind and have room, by caller. Callers and their watches stand in the order of their turns, so a turn need not look at all. */
  readonly #reading = new Map<string, Set<Watch>>();
  /** Those of these callers that are quick, in the order of their turns. */
  readonly #quick = new Set<string>();
  #revision: number | undefined;
  /** Those that take a revision in parts. Its watcher holds them until the last one, so only the first reads on (R14). */
  readonly #inParts = new Set<Watch>();
  readonly #listeners = new Set<() => void>();

  constructor(ports: WatchPorts) {
    this.#ports = ports;
    this.#common = ports.common ?? new CommonWatches(ports.soon);
  }

  get length(): number {
    return this.#watches.size;
  }

  /** Watches that have not had everything. */
  get behind(): number {
    return this.#watches.size - this.#synced.size - this.#later.size;
  }

  /** Calls `listener` whenever watches have had more. Call the returned function to end this. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** Begins at a revision; 0: with the next change. */
  add(watcher: Watcher, from: number): void {
    const revision = this.#known();
    const next = from === 0 ? revision + 1 : from;
    const watch: Watch = { watcher, from, next, isFull: false };
    this.#watches.set(watcher, watch);
    if (next > revision + 1) {
      this.#later.add(watch);
      this.#laterFrom = Math.min(this.#laterFrom, next);
    } else if (next > revision) this.#synced.add(watch);
    else this.#queue(watch);
  }

  delete(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch === undefined) return;
    this.#watches.delete(watcher);
    this.#synced.delete(watch);
    this.#later.delete(watch);
    this.#unqueue(watch);
    this.#endParts(watch);
  }

  /** Whether it has had everything up to the revision that is returned; undefined if not. */
  syncedAt(watcher: Watcher): number | undefined {
    const watch = this.#watches.get(watcher);
    if (watch === undefined || !this.#synced.has(watch)) return undefined;
    const revision = this.#known();
    // A watch that begins later has nothing to say before.
    return watch.from <= revision ? revision : undefined;
  }

  /** It has room again. */
  resume(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch?.isFull !== true) return;
    watch.isFull = false;
    if (!this.#synced.has(watch)) this.#queue(watch);
  }

  /** More of the store is applied. */
  advance(): void {
    const before = this.#revision;
    if (before === undefined || this.#watches.size === 0) {
      this.#revision = undefined;
      return;
    }
    this.#view((rows) => {
      const head = readHead(rows);
      const { revision, compacted } = head;
      if (revision === before) return;
      this.#revision = revision;
      if (this.#laterFrom <= revision) this.#beginUpTo(revision);
      // A copy took the place of the log, and what happened meanwhile is compacted.
      if (before + 1 < compacted) {
        for (const watch of this.#synced.all()) {
          watch.next = Math.max(watch.next, before + 1);
          this.#queue(watch);
        }
        return;
      }
      this.#giveNew(rows, head, before + 1);
    });
    for (const listener of this.#listeners) listener();
  }

  /** The log stopped here. */
  stop(): void {
    const all = [...this.#watches.keys()];
    this.close();
    for (const watcher of all) watcher.stopped();
  }

  close(): void {
    this.#watches.clear();
    this.#synced.clear();
    this.#later.clear();
    this.#reading.clear();
    this.#quick.clear();
    this.#inParts.clear();
    this.#revision = undefined;
  }

  #beginUpTo(revision: number): void {
    this.#laterFrom = Infinity;
    for (const watch of this.#later) {
      if (watch.next > revision) {
        this.#laterFrom = Math.min(this.#laterFrom, watch.next);
        continue;
      }
      this.#later.delete(watch);
      this.#synced.add(watch);
    }
  }

  /** A watch whose range has no event moves on, however much the others take: if it fell behind, a compaction could end it for nothing. */
  #giveNew(rows: ReadableRows, head: Head, from: number): void {
    const { revision } = head;
    const { size } = this.#synced;
    const step = eventsFrom(rows, head, from, stepFor(size), size);
    const isAll = step.upTo === revision || step.count >= SEARCHED_MAX;
    const all = isAll ? step : eventsFrom(rows, head, from, SEARCHED_MAX, size);
    let given = 0;
    // This runs for every command, so it must not look at watches of other keys, nor at those whose filters leave its events out.
    const wanting = new Set(this.#synced.wanting(all.events));
    for (const watch of all.marks.length > 0 ? this.#synced.all() : [])
      if (all.marks.some((mark) => concerns(mark, watch.watcher))) wanting.add(watch);
    for (const watch of all.upTo === revision ? wanting : this.#synced.all()) {
      watch.next = Math.max(watch.next, from);
      if (watch.next > revision) continue;
      if (!wanting.has(watch)) watch.next = Math.max(watch.next, all.upTo + 1);
      else if (given < GIVEN_MAX) given += this.#give(watch, step, rows);
      if (watch.next <= revision) this.#queue(watch);
    }
  }

  #known(): number {
    this.#revision ??= this.#ports.view((rows) => readHead(rows).revision);
    return this.#revision;
  }

  /** It is behind. If it has room, it becomes the last of its caller to read on. */
  #queue(watch: Watch): void {
    this.#synced.delete(watch);
    if (watch.isFull || !this.#watches.has(watch.watcher) || this.#waitsForParts(watch)) return;
    const caller = callerOf(watch);
    this.#reading.set(caller, (this.#reading.get(caller) ?? new Set<Watch>()).add(watch));
    this.#catchUp();
  }

  #unqueue(watch: Watch): void {
    const own = this.#reading.get(callerOf(watch));
    own?.delete(watch);
    if (own?.size !== 0) return;
    this.#reading.delete(callerOf(watch));
    this.#quick.delete(callerOf(watch));
  }

  *#inTurns(): Generator<Watch, void> {
    const isQuick = this.#common.prefersQuick && this.#quick.size > 0;
    for (const caller of isQuick ? this.#quick : this.#reading.keys()) yield* this.#reading.get(caller) ?? [];
  }

  /** Lets those that are behind read on, in turns with everything else. */
  #catchUp(): void {
    this.#common.later(this.#turn, this.#hasQuick);
  }

  readonly #hasQuick = (): boolean => this.#quick.size > 0;

  readonly #turn = (): void => {
    this.#view((rows) => {
      this.#readOn(rows);
    });
    if (this.#reading.size > 0) this.#catchUp();
    for (const listener of this.#listeners) listener();
  };

  /** One turn. What the first watch reads serves all that need it, as far as the turn goes. */
  #readOn(rows: ReadableRows): void {
    const [first] = this.#inTurns();
    if (first === undefined) return;
    const { revision, compacted, markedAt } = readHead(rows);
    const known = Math.min(revision, this.#known());
    const step = stepFor(Math.min(this.behind, CROWD));
    const read = eventsFrom(rows, { revision: known, markedAt }, Math.max(first.next, compacted), step, this.behind);
    const served: Watch[] = [];
    let given = 0;
    for (const watch of this.#inTurns()) {
      if (given >= GIVEN_MAX) break;
      if (watch.next < compacted) {
        this.delete(watch.watcher);
        watch.watcher.compacted(compacted);
        given++;
      } else if (watch.next > known || (watch.next >= read.from && watch.next <= read.upTo)) {
        given += this.#give(watch, read, rows);
        served.push(watch);
      } else given += LOOK / COMPARED_PART;
    }
    for (const watch of served) {
      this.#unqueue(watch);
      if (watch.next <= known) this.#queue(watch);
      else if (this.#watches.has(watch.watcher)) this.#synced.add(watch);
    }
    // The caller that chose what was read becomes the very last.
    for (const caller of [...new Set(served.map(callerOf)), callerOf(first)]) {
      const own = this.#reading.get(caller);
      this.#reading.delete(caller);
      this.#quick.delete(caller);
      if (own === undefined) continue;
      this.#reading.set(caller, own);
      if (!this.#common.isTurnLong) this.#quick.add(caller);
    }
  }

  /** Where the store cannot be read, its log has stopped, and so do all watches. */
  #view(read: (rows: ReadableRows) => void): void {
    try {
      this.#ports.view(read);
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      this.stop();
    }
  }

  /** How many of these events it gets now. One that is up to date gets all that it can take, because a compaction may come next. */
  #countFor(watch: Watch, events: readonly Event[], rows: ReadableRows): number {
    const { previousBytesMax: max } = watch.watcher;
    if (max === undefined) return events.length;
    return countWithPrevious(rows, events, this.#synced.has(watch) ? max : Math.min(max, PREVIOUS_BYTES_MAX));
  }

  /** Returns the work, in events: those that it took, large ones counted several times, or the search for them if that was more. */
  #give(watch: Watch, read: Read, rows: ReadableRows): number {
    const { watcher, next } = watch;
    const isMarked = read.marks.some((mark) => concerns(mark, watcher));
    if (isMarked && next === read.upTo) return this.#givePart(watch, read, rows);
    const upTo = isMarked ? read.upTo - 1 : read.upTo;
    const { count, list, comparisons } = read.eventsIn(watcher.bounds);
    const wanted = list().filter((event) => event.revision >= next && event.revision <= upTo && watcher.wants(event));
    const compared = (comparisons + count) / COMPARED_PART;
    watch.isFull = wanted.length > 0 && !watcher.hasRoom();
    if (watch.isFull) return compared;
    watch.next = Math.max(next, upTo + 1);
    if (wanted.length === 0) return compared;
    wanted.sort((a, b) => a.revision - b.revision || a.sub - b.sub);
    // A small event may have replaced a large value, which the watcher reads.
    let bytes = 0;
    const metered: ReadableRows = {
      range: (from, below) => rows.range(from, below),
      get: (key) => {
        const value = rows.get(key);
        bytes += value?.length ?? 0;
        return value;
      },
    };
    this.#hand(watcher, () => {
      const [left] = wanted.splice(this.#countFor(watch, wanted, metered));
      const last = left === undefined ? upTo : left.revision - 1;
      watch.next = last + 1;
      watcher.take(wanted, last, metered, false);
    });
    const taken = wanted.reduce(
      (sum, { key, value }) => sum + 1 + Math.floor((key.length + value.length) / EVENT_BYTES),
      Math.floor(bytes / EVENT_BYTES),
    );
    return Math.max(taken, compared);
  }

  /** The same for the revision `watch.next`, which has a large deletion. */
  #givePart(watch: Watch, read: Read, rows: ReadableRows): number {
    const { watcher, next: revision } = watch;
    watch.isFull = watch.parts === undefined && !watcher.hasRoom();
    if (watch.isFull) {
      this.#endParts(watch);
      return 1;
    }
    const parts = watch.parts ?? new Parts(rows, read, revision, watcher);
    const { events, isLast } = parts.next(rows, watcher.previousBytesMax !== undefined);
    if (isLast) {
      watch.next = revision + 1;
      this.#endParts(watch);
    } else {
      this.#inParts.add(watch);
      if (this.#waitsForParts(watch)) return GIVEN_MAX;
      watch.parts = parts;
    }
    if ((isLast ? parts.count : events.length) > 0)
      this.#hand(watcher, () => {
        watcher.take(events, revision, rows, !isLast);
      });
    return isLast ? events.length + LOOK : GIVEN_MAX;
  }

  #waitsForParts(watch: Watch): boolean {
    const [first] = this.#inParts;
    return first !== watch && this.#inParts.has(watch);
  }

  #endParts(watch: Watch): void {
    watch.parts = undefined;
    if (!this.#inParts.delete(watch)) return;
    const [first] = this.#inParts;
    if (first !== undefined) this.#queue(first);
  }

  /** A watcher that cannot take its events ends. */
  #hand(watcher: Watcher, give: () => void): void {
    try {
      give();
    } catch (error) {
      // Damage goes to the view, which stops the log, so that a copy mends it (R16).
      if (error instanceof Damage || error instanceof StoreDamage) throw error;
      // This runs while the log is applied, which must go on.
      this.delete(watcher);
      this.#ports.soon(() => {
        watcher.stopped(error);
      });
    }
  }
}

function callerOf({ watcher }: Watch): string {
  return watcher.caller ?? '';
}

/** How many events are read at a time for so many watches. */
function stepFor(watches: number): number {
  return Math.min(EVENTS_MAX, COMPARED_MAX / Math.max(1, watches));
}
