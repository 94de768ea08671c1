/** The queue of one call's outgoing data that flow control has not let through yet. `Sending` drains it. */
import type { Permit } from '#shared/base/budget.ts';
import { PAYLOAD_BYTES_MAX } from './frames.ts';
import { framed, prefixOf } from './output.ts';

interface Waiting {
  readonly bytes: Buffer;
  at: number;
  readonly onSent: (() => void) | undefined;
  readonly permit: Permit | undefined;
  next: Waiting | undefined;
}

export abstract class Backlog {
  stream = 0;
  /** The call's send window: how many more bytes the peer accepts on it. */
  sendWindow = 0;
  /** When a periodic check first found the queue not moving. Cleared whenever data is sent. */
  stalledSince: number | undefined;
  /** The queue is a linked list, because `shift` on a long array moves every element. */
  #first: Waiting | undefined;
  #last: Waiting | undefined;

  get hasWaiting(): boolean {
    return this.#first !== undefined;
  }

  /** Returns the next range of at most `most` bytes to send, without removing it. */
  part(most: number): { readonly bytes: Buffer; readonly from: number; readonly to: number } | undefined {
    const first = this.#first;
    if (first === undefined || most <= 0) return undefined;
    const from = first.at;
    return { bytes: first.bytes, from, to: Math.min(first.bytes.length, from + most) };
  }

  /**
   * Records that `bytes` bytes of the first entry were sent. If that completes the entry, returns its `onSent` callback
   * for the caller to run.
   */
  sent(bytes: number): (() => void) | undefined {
    const first = this.#first;
    if (first === undefined) return undefined;
    first.at += bytes;
    this.stalledSince = undefined;
    if (first.at < first.bytes.length) return undefined;
    this.#first = first.next;
    if (first.next === undefined) this.#last = undefined;
    first.permit?.release();
    return first.onSent;
  }

  /** Charges queued bytes to a memory budget. A subclass whose writer limits its own queue does not implement this. */
  protected hold?(bytes: number): Permit;

  protected enqueue(bytes: Buffer, onSent: (() => void) | undefined): void {
    const waiting = { bytes, at: 0, onSent, permit: this.hold?.(bytes.length), next: undefined };
    if (this.#last === undefined) this.#first = waiting;
    else this.#last.next = waiting;
    this.#last = waiting;
  }

  /**
   * Queues a message with its gRPC prefix. A small message is copied, because it could keep one of Node's buffer pools
   * in memory. A large one is not, because many calls may share it.
   */
  protected enqueueMessage(message: Buffer, onSent: (() => void) | undefined): void {
    if (message.length <= PAYLOAD_BYTES_MAX) return this.enqueue(framed(message), onSent);
    this.enqueue(prefixOf(message.length), undefined);
    this.enqueue(message, onSent);
  }

  protected drop(): void {
    const first = this.#first;
    this.#first = this.#last = undefined;
    for (let each = first; each !== undefined; each = each.next) each.permit?.release();
  }
}
