/**
 * Logs that a learner knows on the word of one acceptor, which may have made them up. Such a log takes memory and is asked for again and
 * again, so each acceptor has few places for them (R14). Of its further logs, only the heads are kept. They wait for a place, for a second
 * acceptor, or for a linearizable read.
 */
import type { LearnerOptions } from './learner-options.ts';
import type { Head, ToLearner } from './messages.ts';

type Reach = Pick<Head, 'highest' | 'floor'>;

class Said {
  places = 0;
  readonly waiting = new Map<string, Reach>();
  /** The waiting logs that have a floor. */
  readonly trimmed = new Map<string, Reach>();
  /** Kept while no name is added: a new iterator first passes over all deleted names, and an old one holds on to the map's earlier tables. */
  names: Iterator<string, undefined> | undefined;
}

export class LoneLogs {
  readonly #options: LearnerOptions;
  /** By the position of the acceptor. */
  readonly #said = new Map<number, Said>();
  /** The acceptor whose place each log has. */
  readonly #places = new Map<string, Said>();

  constructor(options: LearnerOptions) {
    this.#options = options;
  }

  /** Whether an unknown log begins with this message. `hasFloor`: it is not a head that stands for dropped votes. */
  admits(acceptor: number, message: ToLearner, hasFloor: boolean): boolean {
    const { log } = message;
    const isVotes = message.kind === 'votes';
    const highest = isVotes ? message.first + message.count - 1 : Math.max(message.highest, message.watermark - 1);
    // There is nothing to learn, and no second acceptor would ever confirm a slot.
    if (highest < 0) return false;
    const said = this.#said.get(acceptor) ?? new Said();
    this.#said.set(acceptor, said);
    for (const other of this.#said.values()) if (other !== said && other.waiting.has(log)) return true;
    if (said.places < this.#options.loneLogsMax) {
      said.places++;
      this.#places.set(log, said);
      return true;
    }
    said.names = undefined;
    const before = said.waiting.get(log) ?? { highest, floor: 0 };
    const floor = hasFloor && !isVotes ? Math.min(message.floor, highest + 1) : before.floor;
    if (said.waiting.size >= this.#options.logsMax && !said.waiting.has(log)) return false;
    const reach = { highest: Math.max(highest, before.highest), floor };
    said.waiting.set(log, reach);
    if (floor > 0) said.trimmed.set(log, reach);
    else said.trimmed.delete(log);
    return false;
  }

  waiting(): string[] {
    return [...this.#said.values()].flatMap(({ waiting }) => [...waiting.keys()]);
  }

  /** The waiting logs that have a floor; of each acceptor no more than it has places, because every check of readiness asks. */
  *trimmed(): IterableIterator<[string, Reach]> {
    for (const { trimmed } of this.#said.values()) {
      let left = this.#options.loneLogsMax;
      for (const entry of trimmed) {
        if (left-- === 0) break;
        yield entry;
      }
    }
  }

  /** The floor in the head that waits for this log; 0 if none does. */
  floor(log: string): number {
    let floor = 0;
    for (const { waiting } of this.#said.values()) floor = Math.max(floor, waiting.get(log)?.floor ?? 0);
    return floor;
  }

  /** The heads that have waited for a log that begins now, with the positions of their acceptors. */
  takeHeads(log: string): [number, Head][] {
    const heads: [number, Head][] = [];
    for (const [acceptor, { waiting, trimmed }] of this.#said) {
      const reach = waiting.get(log);
      if (reach !== undefined) heads.push([acceptor, { kind: 'head', log, watermark: 0, ...reach }]);
      waiting.delete(log);
      trimmed.delete(log);
    }
    return heads;
  }

  /** The log is confirmed, has applied slots, or was ended. Returns the log that takes its place: the caller must begin that one. */
  release(log: string): string | undefined {
    const said = this.#places.get(log);
    if (said === undefined) return undefined;
    this.#places.delete(log);
    const next = said.waiting.size === 0 ? undefined : (said.names ??= said.waiting.keys()).next().value;
    if (next === undefined) said.places--;
    else this.#places.set(next, said);
    return next;
  }
}
