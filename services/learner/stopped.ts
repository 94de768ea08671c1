/**
 * The logs that are stopped at this learner, and why: an entry that cannot be applied, two values in one slot (R9), a damaged row, or a
 * digest that differs from that of other learners (R11). All other logs continue. A damaged disk can stop 100,000 logs, so
 * what is asked several times a second should go only through those that it needs.
 */
import { shortened } from '../../shared/base/errors.ts';
import { partitionPoint } from '../../shared/base/search.ts';
import { ENDED, stoppedError, supersedes } from '../../shared/replica/damage.ts';
import type { Stopped } from '../../shared/replica/types.ts';
import type { Log } from '../../shared/base/log.ts';
import type { Waiting } from './waiting.ts';

export class StoppedLogs {
  readonly #log: Log;
  readonly #waiting: Waiting;
  readonly #isEnded: (log: string) => boolean;
  /** Stopped until this process ends. */
  readonly #halted = new Map<string, Stopped>();
  /** Those of them that have two values in a slot. */
  readonly #broken = new Map<string, Stopped>();
  /** Stopped while their digests differ. */
  #differing = new Map<string, Stopped>();
  /** The logs that are halted or differ, sorted. `#index` keeps this and the next three up to date. */
  readonly #names: string[] = [];
  readonly #damaged = new Set<string>();
  readonly #withoutPlace = new Set<string>();
  readonly #changed = new Set<string>();
  /** `takeChanged` has something new. */
  readonly #onChanged: () => void;

  /** Readers that wait for a log are notified when it stops. `isEnded`: a log was ended, and is not in the store. */
  constructor(
    log: Log,
    waiting: Waiting,
    isEnded: (log: string) => boolean = () => false,
    onChanged = (): void => undefined,
  ) {
    this.#onChanged = onChanged;
    this.#log = log;
    this.#waiting = waiting;
    this.#isEnded = isEnded;
  }

  /**
   * Where and why a log stopped. If there are two reasons, the lower slot counts, because only the slots below both are healthy.
   */
  of(log: string): Stopped | undefined {
    if (this.#isEnded(log)) return { log, slot: 0, reason: `it ${ENDED}`, isEnded: true };
    return this.#stopOf(log);
  }

  #stopOf(log: string): Stopped | undefined {
    const [halted, differing] = [this.#halted.get(log), this.#differing.get(log)];
    if (halted === undefined || differing === undefined || halted.slot <= differing.slot) return halted ?? differing;
    // Damage explains the difference, and must stay visible so that a copy replaces the log.
    return halted.isDamaged === true ? { ...halted, slot: differing.slot } : differing;
  }

  get length(): number {
    return this.#names.length;
  }

  /** False while the digests of any log differ from those of other learners. */
  get agrees(): boolean {
    return this.#differing.size === 0;
  }

  /** The first `most` by name. Default: all. */
  list(most = Infinity): Stopped[] {
    return this.#names.slice(0, most).flatMap((log) => this.#stopOf(log) ?? []);
  }

  /** The names that begin with `prefix`, sorted. Default: all. */
  names(prefix = ''): string[] {
    const from = partitionPoint(this.#names, (name) => name < prefix);
    const to = partitionPoint(this.#names, (name) => name.startsWith(prefix), from);
    return this.#names.slice(from, to);
  }

  /** The logs that are to be copied anew. */
  damaged(): string[] {
    return [...this.#damaged];
  }

  /** The logs whose digests differ from those of other learners. */
  diverged(): string[] {
    return [...this.#differing.keys()];
  }

  /** The logs that have stopped, gone on, or changed their kind of stop since the last call. For one caller. */
  takeChanged(): string[] {
    const logs = [...this.#changed];
    this.#changed.clear();
    return logs;
  }

  /** Call it after a log has changed in `#halted` or `#differing`. */
  #index(log: string): void {
    const at = partitionPoint(this.#names, (name) => name < log);
    const isListed = this.#names[at] === log;
    if (this.has(log) && !isListed) this.#names.splice(at, 0, log);
    if (!this.has(log) && isListed) this.#names.splice(at, 1);
    const halted = this.#halted.get(log);
    if (halted?.isDamaged === true) this.#damaged.add(log);
    else this.#damaged.delete(log);
    if (halted?.isFull === true) this.#withoutPlace.add(log);
    else this.#withoutPlace.delete(log);
    this.#changed.add(log);
    this.#onChanged();
  }

  /** Returns true if this is a change: the log was not stopped before, or this reason `supersedes` the other. */
  halt(stopped: Stopped): boolean {
    const before = this.#halted.get(stopped.log);
    if (before !== undefined && !supersedes(stopped, before)) return false;
    // Damage must not take the place of two values in a slot as the reason: a copy would make the log go on (R9).
    const broken = this.#broken.get(stopped.log);
    if (broken !== undefined && before?.slot === stopped.slot) return false;
    const now =
      broken === undefined
        ? stopped
        : { ...broken, slot: stopped.slot, reason: `${broken.reason}. Also, ${stopped.reason}` };
    // Proposers and synodctl take a learner for dead whose status, with all these reasons, does not fit into a message.
    this.#halted.set(stopped.log, { ...now, reason: shortened(now.reason) });
    this.#index(stopped.log);
    this.#say(stopped);
    return true;
  }

  /** Whether a copy makes the log go on: it does after damage, but not after two values in a slot (R9). */
  mayResume(log: string): boolean {
    const halted = this.#halted.get(log);
    return halted === undefined || halted.isDamaged === true;
  }

  /** As `of` says. Cheap enough to be asked of all logs: only the name of a damaged one is hashed to look for its tombstone. */
  isDamaged(log: string): boolean {
    return this.#halted.get(log)?.isDamaged === true && !this.#isEnded(log);
  }

  /** Whether `list` has the log. */
  has(log: string): boolean {
    return this.#halted.has(log) || this.#differing.has(log);
  }

  /** Whether `halt` has stopped the log. */
  isHalted(log: string): boolean {
    return this.#halted.has(log);
  }

  /** Whether the digests of a log differ from those of other learners. */
  hasDiverged(log: string): boolean {
    return this.#differing.has(log);
  }

  /** Whether a log waits for an operator: no copy makes it go on. */
  isIrreparable(log: string): boolean {
    return this.#differing.has(log) || !this.mayResume(log);
  }

  /** Logs that had no place here go on. Returns their names. */
  resumeFull(): string[] {
    const logs = [...this.#withoutPlace];
    for (const log of logs) {
      this.#halted.delete(log);
      this.#index(log);
      this.#log.info({ log }, 'a log goes on: another one was ended, so there is a place for it');
    }
    return logs;
  }

  /** The log was replaced by a copy, and goes on. */
  resume(log: string): void {
    this.#broken.delete(log);
    if (!this.#halted.delete(log)) return;
    this.#index(log);
    this.#log.info({ log }, 'a log goes on: it was copied from another learner');
  }

  /** The log was ended: nobody waits for it any more, whether it was stopped or not. */
  ended(log: string): void {
    this.#halted.delete(log);
    this.#broken.delete(log);
    this.#differing.delete(log);
    this.#index(log);
    this.#waiting.stopped(log);
  }

  /** The messages about a log break a rule. */
  breaks(log: string, slot: number, why: string): void {
    const reason = `${why}. A slot has two different values, which cannot happen while all members follow the protocol. See docs/run/alerts.md#synodlogstopped`;
    if (this.halt({ log, slot, reason })) this.#broken.set(log, { log, slot, reason });
  }

  /** Replaces the list of logs whose digests differ. Returns true if there is a new one. */
  differ(now: readonly Stopped[]): boolean {
    const before = this.#differing;
    this.#differing = new Map(now.map((stopped) => [stopped.log, stopped]));
    for (const log of [...before.keys(), ...this.#differing.keys()])
      if (before.has(log) !== this.#differing.has(log)) this.#index(log);
    // Reported again and again while digests differ; logged once.
    for (const stopped of now) if (before.get(stopped.log)?.reason !== stopped.reason) this.#say(stopped);
    for (const log of before.keys())
      if (this.of(log) === undefined) this.#log.info({ log }, 'a log goes on: its digests no longer differ');
    return now.some(({ log }) => !before.has(log));
  }

  #say(stopped: Stopped): void {
    this.#log.error(stopped, 'a log is stopped; all others go on');
    this.#waiting.stopped(stopped.log);
  }

  /** Throws FAILED_PRECONDITION if the log is stopped below `next`. Default: if it is stopped at all. */
  require(log: string, next = Infinity): void {
    const stopped = this.of(log);
    if (stopped !== undefined && next > stopped.slot) throw stoppedError(stopped);
  }
}
