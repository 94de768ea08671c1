/**
 * The Accepts with large values that one stream to an acceptor carries.
 *
 * The machine sends an Accept again when a vote is late, and whenever a learner misses one. A stream loses nothing while it is open, so a
 * copy only delays the answer. And a stream that is closed because it is full gets everything again at once. The protocol allows any
 * Accept to be lost, so copies, and values that would fill the queue, are dropped.
 */
import { sameBallot } from '../../../shared/paxos/ballot.ts';
import type { Ballot } from '../../../shared/paxos/ballot.ts';
import type { Accept, FromAcceptor } from '../../../shared/paxos/messages.ts';

/** An Accept that has no answer after so long may be sent again. Milliseconds. */
const ANSWER_MS = 5_000;
/** The part of the queue that large values may fill. The rest is for all other messages. */
const QUEUE_PART = 0.75;

interface Sent {
  readonly ballot: Ballot;
  readonly first: number;
  readonly count: number;
  readonly at: number;
}

export class LargeAccepts {
  readonly #queueBytesMax: number;
  /** By log; the log with the oldest last Accept comes first. */
  readonly #unanswered = new Map<string, Sent[]>();

  constructor(queueBytesMax: number) {
    this.#queueBytesMax = queueBytesMax;
  }

  /** Whether to send the Accept to a stream in which so many bytes wait. If so, it counts as sent. */
  admit({ log, ballot, first, batch }: Accept, queuedBytes: number, now: number): boolean {
    if (queuedBytes + batch.bytes.length > QUEUE_PART * this.#queueBytesMax) return false;
    const isRecent = ({ at }: Sent): boolean => now - at < ANSWER_MS;
    for (const [oldest, all] of this.#unanswered) {
      if (all.some(isRecent)) break;
      this.#unanswered.delete(oldest);
    }
    const { count } = batch;
    const sent = this.#unanswered.get(log)?.filter(isRecent) ?? [];
    if (sent.some((each) => each.first === first && each.count === count && sameBallot(each.ballot, ballot)))
      return false;
    this.#unanswered.delete(log);
    this.#unanswered.set(log, [...sent, { ballot, first, count, at: now }]);
    return true;
  }

  /** To be called for each message of the acceptor. */
  hear(message: FromAcceptor): void {
    if (message.kind !== 'accepted' && message.kind !== 'rejected') return;
    const { log, ballot, first } = message;
    const sent = this.#unanswered.get(log);
    if (sent === undefined || first === undefined) return;
    const end = first + (message.kind === 'accepted' ? message.count : 1);
    const left = sent.filter((each) => each.first < first || each.first >= end || !sameBallot(each.ballot, ballot));
    if (left.length === 0) this.#unanswered.delete(log);
    else this.#unanswered.set(log, left);
  }

  /** The stream has ended: what it carried may be lost. */
  clear(): void {
    this.#unanswered.clear();
  }
}
