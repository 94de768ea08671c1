/**
 * Messages of streams that their callers have not taken. A handler that waits for its caller still holds one message, of any size, and there
 * are thousands of streams: so all of them together have a limit.
 */
import { whoGivesWay } from './giving-way.ts';
import type { Holder, Load } from './giving-way.ts';
import type { Refusal } from './limits.ts';

/** How long a caller may leave a message waiting when there is no room for those of others. Milliseconds. */
export const PATIENCE_MS = 10_000;
/** What a waiting message counts beyond its bytes: the objects that hold it. */
const MESSAGE_BYTES = 1_024;

export interface WaitingStream {
  readonly holder: Holder;
  /** Ends the stream, and drops its messages. */
  shed(why: string, refusal: Refusal): void;
}

export class Backlog {
  /** `since`: when it began to wait, or last took a message. The earliest comes first. */
  readonly #streams = new Map<WaitingStream, { readonly bytes: number; readonly since: number }>();
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** A message of so many bytes waits. */
  add(stream: WaitingStream, length: number, now: number): void {
    this.adjust(stream, MESSAGE_BYTES + length, now);
  }

  /** So many more bytes wait behind its messages, or fewer. A decrease means that its caller is reading. */
  adjust(stream: WaitingStream, change: number, now: number): void {
    const before = this.#streams.get(stream) ?? { bytes: 0, since: now };
    const bytes = Math.max(0, before.bytes + change);
    this.#bytes += bytes - before.bytes;
    if (change < 0 || bytes === 0) this.#streams.delete(stream);
    if (bytes > 0) this.#streams.set(stream, { bytes, since: change < 0 ? now : before.since });
  }

  /** The caller has taken a message. */
  taken(stream: WaitingStream, length: number, now: number): void {
    this.adjust(stream, -MESSAGE_BYTES - length, now);
  }

  delete(stream: WaitingStream): void {
    this.#bytes -= this.#streams.get(stream)?.bytes ?? 0;
    this.#streams.delete(stream);
  }

  /**
   * Call before `writer` sends a message: ends streams until the rest is within the limit. A stream that waits alone may exceed it by one
   * message, or that message could never be sent.
   */
  relieve(writer: WaitingStream, bytesMax: number, now: number): void {
    while (this.#bytes > bytesMax) {
      const stream = this.#worst(bytesMax, now);
      if (stream === undefined || (this.#streams.size === 1 && stream !== writer)) return;
      const why = `${this.#bytes} bytes of messages wait here to be taken, and requests.size.max is ${bytesMax}: open the stream again, and read faster`;
      this.#shed(stream, why, 'requests.size.max');
    }
  }

  *loads(): Iterable<Load> {
    for (const [stream, { bytes }] of this.#streams) {
      const { name, address } = stream.holder;
      yield { name, address, bytes, end: (why) => this.#shed(stream, why, 'memory') };
    }
  }

  #shed(stream: WaitingStream, why: string, refusal: Refusal): void {
    this.delete(stream);
    stream.shed(why, refusal);
  }

  /**
   * One that is stuck, or else the one that holds most, of the caller that gives way. Of equal ones it is the latest, so that the others get
   * through.
   */
  #worst(bytesMax: number, now: number): WaitingStream | undefined {
    const all: (Holder & { readonly stream: WaitingStream; readonly bytes: number })[] = [];
    for (const [stream, { bytes, since }] of this.#streams) {
      if (now - since > PATIENCE_MS) return stream;
      all.push({ name: stream.holder.name, address: stream.holder.address, stream, bytes });
    }
    const losers = whoGivesWay(all.reverse(), ({ bytes }) => bytes, bytesMax);
    let [worst] = losers;
    for (const each of losers) if (each.bytes > (worst?.bytes ?? 0)) worst = each;
    return worst?.stream;
  }
}
