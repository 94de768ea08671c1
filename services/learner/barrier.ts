/**
 * Waits until this learner has applied what a reader must see. A linearizable read first asks a phase-1 quorum of acceptors for the
 * end of the log, then waits until this learner has applied it (R13).
 */
import { SynodError } from '#shared/base/errors.ts';
import { ENDED_TIP } from '#shared/paxos/messages.ts';
import type { Clock } from '#shared/base/clock.ts';
import { endedError } from '#shared/replica/damage.ts';
import type { Replica } from '#shared/replica/replica.ts';
import type { FollowedLogs } from './followed-logs.ts';
import type { ReadIndex } from './read-index.ts';
import type { Waiting } from './waiting.ts';

interface Node {
  readonly replica: Replica;
  readonly waiting: Waiting;
  readonly followed: FollowedLogs;
  readonly missing: { isLost(log: string): boolean };
  readonly placement: { requireFollowed(log: string): void };
  whyLate(log: string): string;
}

export class Barrier {
  readonly #node: Node;
  readonly #readIndex: ReadIndex;
  readonly #clock: Clock;
  /** Counts reconfigurations, so that a waiting read can notice one. */
  #changes = 0;

  constructor(node: Node, readIndex: ReadIndex, clock: Clock) {
    this.#node = node;
    this.#readIndex = readIndex;
    this.#clock = clock;
  }

  /**
   * Asks a quorum for the end of the log: one above the greatest slot that may have been acknowledged before the call,
   * or 0 for a log without votes. Rejects with UNAVAILABLE if no quorum responds in time, and with NOT_FOUND for an
   * ended log.
   */
  async end(log: string, timeoutMs: number): Promise<number> {
    return endAbove(log, await this.#readIndex.ask(log, beforeDeadline(timeoutMs)));
  }

  /**
   * Resolves with the end of the log once everything below it, or below `to`, is applied here. Rejects like `end`, and with
   * DEADLINE_EXCEEDED or FAILED_PRECONDITION (a stopped log) when the slots are not applied.
   */
  async linearizable(log: string, to: number, timeoutMs: number): Promise<number> {
    const until = this.#clock.now() + beforeDeadline(timeoutMs);
    for (;;) {
      const changes = this.#changes;
      const end = endAbove(log, await this.#readIndex.ask(log, Math.max(1, until - this.#clock.now())));
      if (changes !== this.#changes) continue;
      try {
        await this.#applied(log, Math.min(end, to), until, true);
        return end;
      } catch (error) {
        if (changes === this.#changes) throw error;
      }
    }
  }

  /**
   * R17: makes waiting reads ask the new acceptors for the log's end. A vote for a value that was never chosen may not
   * be transferred to them, and a read that waited for its slot would wait forever.
   */
  reconfigure(): void {
    this.#changes++;
    this.#node.waiting.endWanted();
  }

  /** Resolves once all slots of the log below `next` are applied here. Rejects like `linearizable`. */
  applied(log: string, next: number, timeoutMs: number): Promise<void> {
    const until = this.#clock.now() + beforeDeadline(timeoutMs);
    // Pass `isKnown` as false: a client may name any `next`, so the wait should trigger fetches only for slots that are
    // known to exist.
    return this.#applied(log, next, until, false);
  }

  async #applied(log: string, next: number, until: number, isKnown: boolean): Promise<void> {
    const { replica, waiting, followed, missing, placement } = this.#node;
    const applied = (): number => replica.progress(log)?.next ?? 0;
    placement.requireFollowed(log);
    followed.requireUnstopped(log, next);
    const isApplied =
      applied() >= next || (await waiting.until(log, next, Math.max(1, until - this.#clock.now()), isKnown));
    placement.requireFollowed(log);
    // R11: check again, because the log may have stopped below `next` during the wait.
    followed.requireUnstopped(log, next);
    if (!isApplied)
      throw new SynodError(
        'DEADLINE_EXCEEDED',
        `log "${log}" is applied here up to slot ${applied()}, and slots below ${next} are needed; the rest did not come in time: ${this.#node.whyLate(log)}. ` +
          (missing.isLost(log)
            ? 'No learner has it, so trying again does not help. Bring back a learner that had it, or see docs/run/backup.md'
            : 'Try again, or at another learner'),
      );
  }
}

/**
 * Converts a quorum's last slot to the log's end. Throws if the acceptors report the log as ended, which they may know
 * before this learner does.
 */
function endAbove(log: string, last: number): number {
  if (last >= ENDED_TIP) throw endedError(log);
  return last + 1;
}

/**
 * Shortens a caller's timeout (in milliseconds) a little, so that the response arrives before the caller's own
 * deadline.
 */
export function beforeDeadline(timeoutMs: number): number {
  return Math.max(1, timeoutMs - Math.min(50, timeoutMs / 5));
}
