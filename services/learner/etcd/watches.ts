/**
 * Delivers a store's events to its watches. A synced watch gets each change as it is applied. A watch that is behind
 * reads the history on the scheduler until it has caught up. If a client does not read, its watch falls behind and
 * buffers nothing: only its next revision is kept (R14).
 */
import { compareBytes } from '#shared/base/batch.ts';
import { overlap } from '#shared/kv/bounds.ts';
import type { Bounds } from '#shared/kv/bounds.ts';
import type { Event, Events, Run } from '#shared/kv/events.ts';
import type { StoreState } from '#shared/kv/state.ts';
import { ANSWER_BYTES, whenAnswersFit } from '#shared/base/answers.ts';
import type { Answering } from '#shared/base/answers.ts';
import { SynodError } from '#shared/base/errors.ts';
import type { Steps } from '#shared/kv/steps.ts';
import { Damage, ReplicaDamage } from '#shared/replica/damage.ts';
import { IntervalTree } from './interval-tree.ts';
import { logStopped } from './errors.ts';
import { History } from './history.ts';

export interface WatchPorts extends Answering {
  /** The client name under which the scheduler accounts this work. */
  readonly name: string;
  /** Runs `read` on the store's current state. */
  readonly view: <T>(read: (state: StoreState) => T) => T;
  /**
   * Makes the acceptors send the store's votes immediately instead of in batches, until the returned function is
   * called.
   */
  readonly attend?: () => () => void;
}

export interface Watcher {
  readonly bounds: Bounds;
  /** Filters events. It may only distinguish deletions (version 0) from puts. */
  readonly wants: (event: Pick<Event, 'version'>) => boolean;
  /** True if the watcher also reads each event's previous value, which then counts towards the event's size. */
  readonly readsPrevious?: boolean;
  /** Whether the watcher can take more events. After returning false, it must call `Watches.resume` once it can. */
  readonly hasRoom: () => boolean;
  /**
   * Receives all events up to `revision` that the watcher has not had yet. A large revision arrives in parts; `isPart`
   * is true for all but the last, which may be empty.
   */
  readonly take: (events: readonly Event[], revision: number, state: StoreState, isPart: boolean) => void;
  /**
   * If defined, this is called with all parts of a large revision before `take` gets the first, regardless of
   * `hasRoom`.
   */
  readonly measure?: (events: readonly Event[], revision: number, state: StoreState) => void;
  /** Called if the next events are compacted. The watch then ends. */
  readonly compacted: (revision: number) => void;
  /** Called if the store can no longer be read here, or if `take` has thrown. The watch then ends. */
  readonly stopped: (error: unknown) => void;
}

interface Watch {
  readonly watcher: Watcher;
  /**
   * The start revision that the client requested, or else the store's revision when the watch was added. No progress is
   * reported below it.
   */
  readonly from: number;
  /**
   * The watch has received all its events below this revision. While it is synced, only changes to its keys update
   * this.
   */
  next: number;
  /** `full`: the watch is behind, and waits for `resume`. `in parts`: it is receiving the large revision `next`. */
  state: 'synced' | 'behind' | 'full' | 'in parts' | 'ended';
  /** The progress through a large revision. It is kept while the watch is `full`. */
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

/** Approximate maximum number of events read in one step, for synced watches and for those catching up. */
const EVENTS_MAX = { synced: 10_000, behind: 1_000 };
/** Maximum bytes of events that one watch receives in one step. */
const TAKEN_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Maximum bytes delivered to all watches together after one command, because applying waits for that. The remaining
 * watches fall behind and catch up later.
 */
const SYNCED_BYTES_MAX = 16 * 1024 * 1024;
/** Bytes added to each event's size, to account for its fixed processing cost. */
const EVENT_BYTES = 1024;

export class Watches {
  readonly #ports: WatchPorts;
  readonly #watches = new Map<Watcher, Watch>();
  /** The watches that have received all events up to `#revision`, indexed by key range. */
  readonly #synced = new IntervalTree<Watch>(({ watcher }) => watcher.bounds);
  /** The watches that are catching up, in the order in which they are served. */
  readonly #behind = new Set<Watch>();
  readonly #listeners = new Set<() => void>();
  #revision: number | undefined;
  #isCatchingUp = false;
  /**
   * True while `advance` is delivering. Some synced watches have not received `#revision` yet, so listeners must not be
   * notified.
   */
  #isAdvancing = false;
  /**
   * The watches that are receiving a large revision. They are served one after another, each for as long as it has
   * room.
   */
  readonly #inParts = new Set<Watch>();
  #isGivingParts = false;
  /** Undoes `ports.attend`, which is in effect for as long as there are watches. */
  #leave: (() => void) | undefined;

  constructor(ports: WatchPorts) {
    this.#ports = ports;
  }

  get length(): number {
    return this.#watches.size;
  }

  /** The number of watches that are not synced. */
  get behind(): number {
    return this.#watches.size - this.#synced.size;
  }

  /** Calls `listener` whenever watches have made progress. Returns a function that unsubscribes. */
  listen(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /**
   * Adds a watch that starts at revision `from`, or with the next change if that is 0. The watcher may get events
   * before this returns.
   */
  add(watcher: Watcher, from: number): void {
    // Read the store's revision instead of `#revision`. While a command has yielded, clients can see revisions that
    // watches have not received yet.
    const now = this.#ports.view((state) => state.head.revision);
    const watch: Watch = { watcher, from: from || now, next: from || now + 1, state: 'behind' };
    if (this.#watches.size === 0) this.#leave = this.#ports.attend?.();
    this.#watches.set(watcher, watch);
    this.#requeue(watch);
    this.#catchUp();
  }

  delete(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch === undefined) return;
    this.#watches.delete(watcher);
    if (this.#watches.size === 0) this.#leave?.();
    this.#set(watch, 'ended');
  }

  /** Returns the revision up to which the watcher has received all events, or undefined if it is behind. */
  syncedAt(watcher: Watcher): number | undefined {
    const watch = this.#watches.get(watcher);
    if (watch?.state !== 'synced') return undefined;
    const revision = this.#known();
    // Report no progress for a watch whose start revision is still in the future.
    return watch.from <= revision ? revision : undefined;
  }

  /** Continues a watch whose `hasRoom` had returned false. */
  resume(watcher: Watcher): void {
    const watch = this.#watches.get(watcher);
    if (watch?.state !== 'full') return;
    if (watch.large !== undefined) return this.#queueForParts(watch);
    this.#requeue(watch);
    this.#catchUp();
  }

  /** Delivers the newly applied revisions to the synced watches. Call this after every command. */
  advance(): void {
    const before = this.#revision;
    if (before === undefined || this.#watches.size === 0) {
      this.#revision = undefined;
      return;
    }
    // Guard against reentry: writing to one stream can drain another, whose watches then call `resume`.
    this.#isAdvancing = true;
    this.#view((state) => this.#giveNew(state, before + 1));
    this.#isAdvancing = false;
    this.#catchUp();
    this.#notifyListeners();
  }

  /** Ends all watches with an error, because the store's log has stopped at this learner. */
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
   * Delivers the revisions from `from` on to the synced watches. A watch without matching events stays synced even when
   * the byte limit is used up, or a compaction could end it needlessly.
   */
  #giveNew(state: StoreState, from: number): void {
    const { head } = state;
    if (head.revision < from) return;
    this.#revision = head.revision;
    // If the log was replaced by a copy, the revisions in between may already be compacted.
    const history =
      from < head.compacted ? undefined : new History(state.live.events, from, head.revision, EVENTS_MAX.synced);
    const isPlain = history?.upTo === head.revision && history.runs.length === 0;
    // Use the index to visit only the watches of the changed keys, because this runs for every command.
    const concerned = isPlain ? this.#synced.containing(history.events.map(({ key }) => key)) : this.#synced.all();
    let bytesLeft = SYNCED_BYTES_MAX;
    for (const watch of concerned) {
      if (watch.state !== 'synced') continue;
      watch.next = Math.max(watch.next, from);
      if (history === undefined) this.#requeue(watch);
      else bytesLeft -= this.#give(watch, history, state, bytesLeft > 0 && !this.#ports.answers.isFull);
    }
  }

  #catchUp(): void {
    if (this.#isCatchingUp || this.#isAdvancing || this.#behind.size === 0) return;
    this.#isCatchingUp = true;
    this.#run(this.#readHistory(0));
  }

  /**
   * Catches up the watches that are behind. Each step reads history for the first watch, and shares it with all that
   * need the same revisions. A watch that is still behind then moves to the end of the queue. After waiting for
   * response memory, this may deliver `creditBytes` even if the memory is full again.
   */
  *#readHistory(creditBytes: number): Steps<void> {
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
          this.#notifyListeners();
          whenAnswersFit(this.#ports, this.#ports.name, () => this.#run(this.#readHistory(ANSWER_BYTES)));
          return;
        }
        creditBytes -=
          this.#view((state) => (this.#endIfCompacted(watch, state) ? 0 : this.#give(watch, history, state, true))) ??
          0;
        yield;
      }
      this.#notifyListeners();
    }
    this.#isCatchingUp = false;
    this.#notifyListeners();
  }

  /**
   * Delivers as many whole revisions from `history` as fit into one step, and returns their size. If `mayGive` is
   * false, a watch with matching events falls behind instead.
   */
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
      if (events.length > 0) this.#callWatcher(watch, () => watcher.take(events, below - 1, state, false));
      else if (watch.state === 'behind') {
        const items = [...wanted, ...runs].filter(({ revision }) => revision === below);
        this.#giveLarge(
          watch,
          items.sort((a, b) => a.sub - b.sub),
          state,
        );
        return bytes;
      }
      this.#requeue(watch);
      return bytes;
    }
    this.#requeue(watch);
    return 0;
  }

  /**
   * Starts delivering a large revision. If this watch's share fits into one part it is delivered at once, so that a
   * watch on a few keys does not wait behind those that get all of a large deletion.
   */
  #giveLarge(watch: Watch, items: readonly (Event | Run)[], state: StoreState): void {
    const { watcher, next: revision } = watch;
    const { events, isLast } = partReader(items, watcher)(state);
    if (isLast) {
      watch.next++;
      if (events.length > 0) this.#callWatcher(watch, () => watcher.take(events, revision, state, false));
      return this.#requeue(watch);
    }
    watch.large = { items, pass: watcher.measure ? 'measure' : 'take', nextPart: partReader(items, watcher) };
    this.#queueForParts(watch);
  }

  #queueForParts(watch: Watch): void {
    this.#set(watch, 'in parts');
    if (this.#isGivingParts) return;
    this.#isGivingParts = true;
    this.#run(this.#giveParts(false));
  }

  /**
   * Delivers the queued large revisions. Response memory is checked only between watches, because a JSON client's own
   * half-built message may be what fills it.
   */
  *#giveParts(hasWaited: boolean): Steps<void> {
    for (const watch of this.#inParts) {
      // Yield first, so that the delivery does not run inside the call that queued it.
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
      this.#notifyListeners();
    }
    this.#isGivingParts = false;
  }

  #givePart(watch: Watch, state: StoreState): void {
    const { watcher, next: revision, large } = watch;
    if (large === undefined || this.#endIfCompacted(watch, state)) return;
    if (large.pass === 'take' && !watcher.hasRoom()) return this.#set(watch, 'full');
    const { events, isLast } = large.nextPart(state);
    if (large.pass === 'measure') {
      this.#callWatcher(watch, () => watcher.measure?.(events, revision, state));
      if (isLast) [large.pass, large.nextPart] = ['take', partReader(large.items, watcher)];
      return;
    }
    if (events.length > 0 || isLast) this.#callWatcher(watch, () => watcher.take(events, revision, state, !isLast));
    if (!isLast) return;
    watch.large = undefined;
    watch.next++;
    this.#requeue(watch);
  }

  #callWatcher({ watcher }: Watch, give: () => void): void {
    try {
      give();
    } catch (error) {
      // R16: rethrow damage, so that `view` stops the log and a copy repairs it.
      if (error instanceof Damage || error instanceof ReplicaDamage) throw error;
      // Any other error ends only this watch, because this may run while the log is being applied, which must continue.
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

  /**
   * Marks a watch as synced if it has caught up, and otherwise moves it to the end of the queue of those that are
   * behind.
   */
  #requeue(watch: Watch): void {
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

  #notifyListeners(): void {
    for (const listener of this.#listeners) listener();
  }

  #run(steps: Steps<void>): void {
    void this.#ports.scheduler.run('client', this.#ports.name, steps);
  }

  /**
   * Runs `read` on the store. If the store is unreadable, its log has stopped, so this ends all watches and returns
   * undefined.
   */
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

/** Whether a run may contain events that this watcher wants. */
function concerns(run: Run, { bounds, wants }: Watcher): boolean {
  return wants({ version: run.isDeletion ? 0 : 1 }) && overlap(run, bounds);
}

function sizeOf({ key, size, before }: Event, { readsPrevious }: Watcher, { live }: StoreState): number {
  const previous = readsPrevious === true ? (live.events.find(before)?.size ?? 0) : 0;
  return EVENT_BYTES + key.length + size + previous;
}

/**
 * Returns a function that reads the next part of a large revision. It takes the state on each call, because a copy may
 * replace the store between two parts.
 */
function partReader(items: readonly (Event | Run)[], watcher: Watcher): Large['nextPart'] {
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
