/**
 * The watches of a store. One that is synced gets each change as it is applied. One that is behind reads the history,
 * on the scheduler, until it has caught up. A watch whose client does not read falls behind, and is then no more than
 * its next revision (R14).
 */
import { compareBytes } from '../../../shared/base/batch.ts';
import { overlap } from '../../../shared/kv/bounds.ts';
import type { Bounds } from '../../../shared/kv/bounds.ts';
import type { Event, Events, Run } from '../../../shared/kv/events.ts';
import type { StoreState } from '../../../shared/kv/state.ts';
import { ANSWER_BYTES, whenAnswersFit } from '../../../shared/base/answers.ts';
import type { Answering } from '../../../shared/base/answers.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import type { Steps } from '../../../shared/kv/steps.ts';
import { Damage, ReplicaDamage } from '../../../shared/replica/damage.ts';
import { ByBounds } from './by-bounds.ts';
import { logStopped } from './errors.ts';
import { History } from './history.ts';

export interface WatchPorts extends Answering {
  /** Whose work this is for the scheduler. */
  readonly name: string;
  /** Reads the store as it is now. */
  readonly view: <T>(read: (state: StoreState) => T) => T;
  /** Has changes come without delay, until the returned function is called. */
  readonly attend?: () => () => void;
}

export interface Watcher {
  readonly bounds: Bounds;
  /** Events that it wants. It may tell deletions (version 0) from puts, and nothing else. */
  readonly wants: (event: Pick<Event, 'version'>) => boolean;
  /** It reads the values that its events have replaced, so these count for their size. */
  readonly readsPrevious?: boolean;
  /** Whether it can take more. If not, `resume` is to be called once it can. */
  readonly hasRoom: () => boolean;
  /**
   * Takes all events up to `revision` that it has not had. A large revision comes in parts; `isPart` is true for all
   * but the last one, which may be empty.
   */
  readonly take: (events: readonly Event[], revision: number, state: StoreState, isPart: boolean) => void;
  /** If given, it is shown all parts of a large revision before it takes the first. It needs no room for that. */
  readonly measure?: (events: readonly Event[], revision: number, state: StoreState) => void;
  /** What it should have had next is compacted. It gets nothing more. */
  readonly compacted: (revision: number) => void;
  /** The store cannot be read here any more, or `take` has thrown. It gets nothing more. */
  readonly stopped: (error: unknown) => void;
}

interface Watch {
  readonly watcher: Watcher;
  /** The revision for which its client asked, or else the one at which it was added. No progress is reported below this. */
  readonly from: number;
  /** It has had everything below this revision. While it is synced, this moves only with changes that concern it. */
  next: number;
  /** `full`: behind, and waits for `resume`. `in parts`: it is getting the large revision `next`. */
  state: 'synced' | 'behind' | 'full' | 'in parts' | 'ended';
  /** How far it is with a large revision, also while it is `full`. */
  large?: Large | undefined;
}

interface Large {
  readonly items: readonly (Event | Run)[];
  pass: 'measure' | 'take';
  nextPart: (state: StoreState) => Part;
}

interface Part {
  readonly events: Event[];
  readonly isLast: boolean;
}

/** Events that are read at a time after a command, and to catch up. */
const EVENTS_MAX = { synced: 10_000, behind: 1_000 };
/** What one watch gets at a time. */
const TAKEN_BYTES_MAX = 4 * 1024 * 1024;
/** What all watches get while a command is applied, which waits for that. Those that are left out catch up. */
const SYNCED_BYTES_MAX = 16 * 1024 * 1024;
/** What an event counts beside its bytes, for the time that it takes. */
const EVENT_BYTES = 1024;

export class Watches {
  readonly #ports: WatchPorts;
  readonly #watches = new Map<Watcher, Watch>();
  /** Those that have had everything up to `#revision`. */
  readonly #synced = new ByBounds<Watch>(({ watcher }) => watcher.bounds);
  /** In the order in which they read on. */
  readonly #behind = new Set<Watch>();
  readonly #listeners = new Set<() => void>();
  #revision: number | undefined;
  #isCatchingUp = false;
  /** Some synced watches may not have had `#revision` yet, so no listener may be told. */
  #isAdvancing = false;
  /** They get their large revisions one after the other, each as far as it has room. */
  readonly #inParts = new Set<Watch>();
  #isGivingParts = false;
  /** Ends `attend`, which lasts as long as there are watches. */
  #leave: (() => void) | undefined;

  constructor(ports: WatchPorts) {
    this.#ports = ports;
  }

  get length(): number {
    return this.#watches.size;
  }

  /** Watches that have not had everything. */
  get behind(): number {
    return this.#watches.size - this.#synced.size;
  }

  /** Calls `listener` whenever watches have had more. Call the returned function to end this. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** Begins at a revision; 0: with the next change. The watcher may get events before this returns. */
  add(watcher: Watcher, from: number): void {
    // While a command has paused, clients see revisions that the watches have not been given yet.
    const now = this.#ports.view((state) => state.head.revision);
    const watch: Watch = { watcher, from: from || now, next: from || now + 1, state: 'behind' };
    if (this.#watches.size === 0) this.#leave = this.#ports.attend?.();
    this.#watches.set(watcher, watch);
    this.#file(watch);
    this.#catchUp();
  }

  delete(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch === undefined) return;
    this.#watches.delete(watcher);
    if (this.#watches.size === 0) this.#leave?.();
    this.#set(watch, 'ended');
  }

  /** The revision up to which it has had everything; undefined if it is behind. */
  syncedAt(watcher: Watcher): number | undefined {
    const watch = this.#watches.get(watcher);
    if (watch?.state !== 'synced') return undefined;
    const revision = this.#known();
    // A watch that begins later has nothing to say before.
    return watch.from <= revision ? revision : undefined;
  }

  /** It has room again. */
  resume(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch?.state !== 'full') return;
    if (watch.large !== undefined) return this.#queueForParts(watch);
    this.#file(watch);
    this.#catchUp();
  }

  /** More of the store is applied. */
  advance(): void {
    const before = this.#revision;
    if (before === undefined || this.#watches.size === 0) {
      this.#revision = undefined;
      return;
    }
    // A write to one stream can drain another, whose watches then resume.
    this.#isAdvancing = true;
    this.#view((state) => this.#giveNew(state, before + 1));
    this.#isAdvancing = false;
    this.#catchUp();
    this.#tellListeners();
  }

  /** The log has stopped here. */
  stop(): void {
    const all = [...this.#watches.keys()];
    this.close();
    for (const watcher of all) watcher.stopped(logStopped());
  }

  close(): void {
    for (const watcher of this.#watches.keys()) this.delete(watcher);
    this.#revision = undefined;
  }

  /**
   * A watch whose keys have no event stays synced, however much the others take: otherwise a compaction could end it
   * for nothing.
   */
  #giveNew(state: StoreState, from: number): void {
    const { head } = state;
    if (head.revision < from) return;
    this.#revision = head.revision;
    // After a state transfer, what happened meanwhile may be compacted.
    const history =
      from < head.compacted ? undefined : new History(state.live.events, from, head.revision, EVENTS_MAX.synced);
    const isPlain = history?.upTo === head.revision && history.runs.length === 0;
    // This runs for every command, so it must not look at the watches of other keys.
    const concerned = isPlain ? this.#synced.containing(history.events.map(({ key }) => key)) : this.#synced.all();
    let bytesLeft = SYNCED_BYTES_MAX;
    for (const watch of concerned) {
      if (watch.state !== 'synced') continue;
      watch.next = Math.max(watch.next, from);
      if (history === undefined) this.#file(watch);
      else bytesLeft -= this.#give(watch, history, state, bytesLeft > 0 && !this.#ports.answers.isFull);
    }
  }

  #catchUp(): void {
    if (this.#isCatchingUp || this.#isAdvancing || this.#behind.size === 0) return;
    this.#isCatchingUp = true;
    this.#run(this.#readOn(0));
  }

  /**
   * What the first watch reads serves all that need it. A watch that is still behind then has become the last.
   * `creditBytes`: what it may give although the memory for answers is full, because it has waited for that.
   */
  *#readOn(creditBytes: number): Steps<void> {
    for (const first of this.#behind) {
      const history = this.#view((state) => {
        return this.#endIfCompacted(first, state)
          ? undefined
          : new History(state.live.events, first.next, this.#known(), EVENTS_MAX.behind);
      });
      if (history === undefined) continue;
      for (const watch of [...this.#behind]) {
        if (watch.state !== 'behind' || watch.next < history.from || watch.next > history.upTo) continue;
        if (creditBytes <= 0 && this.#ports.answers.isFull) {
          this.#tellListeners();
          whenAnswersFit(this.#ports, this.#ports.name, () => this.#run(this.#readOn(ANSWER_BYTES)));
          return;
        }
        creditBytes -=
          this.#view((state) => (this.#endIfCompacted(watch, state) ? 0 : this.#give(watch, history, state, true))) ??
          0;
        yield;
      }
      this.#tellListeners();
    }
    this.#isCatchingUp = false;
    this.#tellListeners();
  }

  /** Gives whole revisions, as many as it takes at a time. Returns their size. */
  #give(watch: Watch, history: History, state: StoreState, mayGive: boolean): number {
    const { watcher, next } = watch;
    const wanted = history.within(watcher.bounds).filter((event) => event.revision >= next && watcher.wants(event));
    const runs = history.runs.filter((run) => run.revision >= next && concerns(run, watcher));
    if (wanted.length === 0 && runs.length === 0) watch.next = Math.max(next, history.upTo + 1);
    else if (!watcher.hasRoom()) {
      this.#set(watch, 'full');
      return 0;
    } else if (mayGive) {
      let bytes = 0;
      const over = wanted.find((event) => (bytes += sizeOf(event, watcher, state)) > TAKEN_BYTES_MAX);
      const below = over?.revision ?? runs[0]?.revision ?? history.upTo + 1;
      const events = below > history.upTo ? wanted : wanted.filter(({ revision }) => revision < below);
      watch.next = below;
      if (events.length > 0) this.#hand(watch, () => watcher.take(events, below - 1, state, false));
      else if (watch.state === 'behind') {
        const items = [...wanted, ...runs].filter(({ revision }) => revision === below);
        this.#giveLarge(
          watch,
          items.sort((a, b) => a.sub - b.sub),
          state,
        );
        return bytes;
      }
      this.#file(watch);
      return bytes;
    }
    this.#file(watch);
    return 0;
  }

  /** A watch of a few keys need not wait for those that get all of a large deletion. */
  #giveLarge(watch: Watch, items: readonly (Event | Run)[], state: StoreState): void {
    const { watcher, next: revision } = watch;
    const { events, isLast } = partsOf(items, watcher)(state);
    if (isLast) {
      watch.next++;
      if (events.length > 0) this.#hand(watch, () => watcher.take(events, revision, state, false));
      return this.#file(watch);
    }
    watch.large = { items, pass: watcher.measure ? 'measure' : 'take', nextPart: partsOf(items, watcher) };
    this.#queueForParts(watch);
  }

  #queueForParts(watch: Watch): void {
    this.#set(watch, 'in parts');
    if (this.#isGivingParts) return;
    this.#isGivingParts = true;
    this.#run(this.#giveParts(false));
  }

  /** A watch that has room goes on without a look at the memory: as JSON, its own message may be what fills that. */
  *#giveParts(hasWaited: boolean): Steps<void> {
    for (const watch of this.#inParts) {
      // Not within the work that has queued it.
      yield;
      if (!hasWaited && this.#ports.answers.isFull) {
        whenAnswersFit(this.#ports, this.#ports.name, () => this.#run(this.#giveParts(true)));
        return;
      }
      hasWaited = false;
      while (watch.state === 'in parts') {
        this.#view((state) => this.#givePart(watch, state));
        yield;
      }
      this.#catchUp();
      this.#tellListeners();
    }
    this.#isGivingParts = false;
  }

  #givePart(watch: Watch, state: StoreState): void {
    const { watcher, next: revision, large } = watch;
    if (large === undefined || this.#endIfCompacted(watch, state)) return;
    if (large.pass === 'take' && !watcher.hasRoom()) return this.#set(watch, 'full');
    const { events, isLast } = large.nextPart(state);
    if (large.pass === 'measure') {
      this.#hand(watch, () => watcher.measure?.(events, revision, state));
      if (isLast) [large.pass, large.nextPart] = ['take', partsOf(large.items, watcher)];
      return;
    }
    if (events.length > 0 || isLast) this.#hand(watch, () => watcher.take(events, revision, state, !isLast));
    if (!isLast) return;
    watch.large = undefined;
    watch.next++;
    this.#file(watch);
  }

  #hand({ watcher }: Watch, give: () => void): void {
    try {
      give();
    } catch (error) {
      // Damage goes to the view, which stops the log, so that a state transfer repairs it (R16).
      if (error instanceof Damage || error instanceof ReplicaDamage) throw error;
      // This runs while the log is applied, which must go on.
      this.delete(watcher);
      watcher.stopped(error);
    }
  }

  #endIfCompacted({ watcher, next }: Watch, state: StoreState): boolean {
    const { compacted } = state.head;
    if (next >= compacted) return false;
    this.delete(watcher);
    watcher.compacted(compacted);
    return true;
  }

  /** Puts it among the synced watches, or last among those that are behind. */
  #file(watch: Watch): void {
    if (watch.state !== 'ended') this.#set(watch, watch.next > this.#known() ? 'synced' : 'behind');
  }

  #set(watch: Watch, state: Watch['state']): void {
    if (state === 'synced' && watch.state === 'synced') return;
    watch.state = state;
    this.#behind.delete(watch);
    if (state === 'behind') this.#behind.add(watch);
    this.#inParts.delete(watch);
    if (state === 'in parts') this.#inParts.add(watch);
    if (state === 'synced') this.#synced.add(watch);
    else this.#synced.delete(watch);
  }

  #known(): number {
    return (this.#revision ??= this.#ports.view((state) => state.head.revision));
  }

  #tellListeners(): void {
    for (const listener of this.#listeners) listener();
  }

  #run(steps: Steps<void>): void {
    void this.#ports.scheduler.run('client', this.#ports.name, steps);
  }

  /** Where the store cannot be read, its log has stopped, and so do all watches. */
  #view<T>(read: (state: StoreState) => T): T | undefined {
    try {
      return this.#ports.view(read);
    } catch (error) {
      if (!(error instanceof SynodError)) throw error;
      this.stop();
      return undefined;
    }
  }
}

/** Whether the run may have events of which this watcher wants to hear. */
function concerns(run: Run, { bounds, wants }: Watcher): boolean {
  return wants({ version: run.isDeletion ? 0 : 1 }) && overlap(run, bounds);
}

function sizeOf({ key, size, before }: Event, { readsPrevious }: Watcher, { live }: StoreState): number {
  const previous = readsPrevious === true ? (live.events.find(before)?.size ?? 0) : 0;
  return EVENT_BYTES + key.length + size + previous;
}

/** Each call of the result reads the next part. A copy may replace the store between two parts. */
function partsOf(items: readonly (Event | Run)[], watcher: Watcher): Large['nextPart'] {
  let current: Events;
  const all = eventsOf(() => current, items, watcher.bounds);
  return (state) => {
    current = state.live.events;
    const events: Event[] = [];
    let step = all.next();
    for (let bytes = 0; step.done !== true; step = all.next()) {
      events.push(step.value);
      if ((bytes += sizeOf(step.value, watcher, state)) >= TAKEN_BYTES_MAX / 4) break;
    }
    return { events, isLast: step.done === true };
  };
}

function* eventsOf(events: () => Events, items: readonly (Event | Run)[], bounds: Bounds): Generator<Event, undefined> {
  for (const item of items)
    if ('key' in item) yield item;
    else
      for (let sub = events().firstFrom(item, bounds.from); sub < item.sub + item.count; sub++) {
        const event = events().require({ revision: item.revision, sub });
        if (bounds.below !== undefined && compareBytes(event.key, bounds.below) >= 0) break;
        yield event;
      }
}
