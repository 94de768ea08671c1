/** Works out which request ids of a log are old enough to expire, using only this process's monotonic clock. */
import { BoundedMap } from '#shared/base/bounded-map.ts';
import type { Clock } from '#shared/base/clock.ts';
import type { Answer } from '#shared/paxos/peers.ts';

/** A record that all slots below `below` were already chosen at time `at`. */
interface Mark {
  readonly below: number;
  readonly at: number;
}

const MARKS_PER_LIFETIME = 30;
/** Maximum number of logs with marks. Evicting a log's marks is safe: its request ids just expire later. */
const LOGS_MAX = 10_000;

export class RequestAges {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #lifetimeMs: number;
  readonly #marks = new BoundedMap<string, Mark[]>(LOGS_MAX);

  constructor(clock: Pick<Clock, 'now'>, lifetimeMs: number) {
    this.#clock = clock;
    this.#lifetimeMs = lifetimeMs;
  }

  /** Returns a slot such that all request ids in lower slots have reached their lifetime. */
  expiredBelow(log: string): number {
    const marks = this.#marks.get(log) ?? [];
    const last = marks.findLastIndex(({ at }) => this.#clock.now() - at >= this.#lifetimeMs);
    if (last < 0) return 0;
    marks.splice(0, last);
    return (marks[0] as Mark).below;
  }

  /**
   * Records a mark from the answer to a proposal with a request id. Refusals count too: a log that is full of ids
   * refuses every new one, and would otherwise never expire any.
   */
  note(log: string, answer: Answer): void {
    const below = answer.kind === 'chosen' ? answer.slot + 1 : answer.chosenBelow;
    if (below === undefined) return;
    const marks = this.#marks.get(log) ?? [];
    const [last, at] = [marks.at(-1), this.#clock.now()];
    if (last === undefined) this.#marks.set(log, marks);
    else if (below <= last.below || at - last.at < this.#lifetimeMs / MARKS_PER_LIFETIME) return;
    marks.push({ below, at });
  }
}
