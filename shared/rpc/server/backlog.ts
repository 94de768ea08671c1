/** What one side of a call has to send, and the other side does not take yet. `Sending` takes it from here. */
import type { Permit } from '../../base/budget.ts';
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
  /** Bytes that the other side takes now. */
  sendWindow = 0;
  /** Since when it has taken nothing of what waits, as far as anybody has looked. */
  stalledSince: number | undefined;
  /** A linked list: taking the first of a long array moves all others. */
  #first: Waiting | undefined;
  #last: Waiting | undefined;

  get hasWaiting(): boolean {
    return this.#first !== undefined;
  }

  /** What can be sent next, `most` bytes at most. */
  part(most: number): { readonly bytes: Buffer; readonly from: number; readonly to: number } | undefined {
    const first = this.#first;
    if (first === undefined || most <= 0) return undefined;
    const from = first.at;
    return { bytes: first.bytes, from, to: Math.min(first.bytes.length, from + most) };
  }

  /** So many bytes of it were sent. Returns the function to call if the message is complete. */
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

  /** Counts bytes that wait, unless their sender limits them itself. */
  protected hold?(bytes: number): Permit;

  protected enqueue(bytes: Buffer, onSent: (() => void) | undefined): void {
    const waiting = { bytes, at: 0, onSent, permit: this.hold?.(bytes.length), next: undefined };
    if (this.#last === undefined) this.#first = waiting;
    else this.#last.next = waiting;
    this.#last = waiting;
  }

  /** A small message is copied, because it may keep a whole pool of Node alive. A large one may be shared by many calls. */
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
