import { copyOf, INLINE_BYTES_MAX } from './bytes.ts';
import { SynodError } from './errors.ts';

/**
 * Values of consecutive slots, one value per slot, in slot order.
 *
 * The bytes are an encoded `synod.v1.Values` message (`repeated bytes value = 1`), kept in one buffer from the leader's stream to the
 * acceptor's journal and the learner's replica: a batch is framed once and then copied as it is. Only the framing is read here; the
 * contents of a value belong to the state machine.
 */
export class Batch {
  readonly count: number;
  readonly bytes: Uint8Array;

  private constructor(count: number, bytes: Uint8Array) {
    this.count = count;
    this.bytes = bytes;
  }

  /** Frames values; an empty list is a batch of no slots. */
  static of(values: readonly Uint8Array[]): Batch {
    let size = 0;
    for (const value of values) size += 1 + varintSize(value.length) + value.length;
    const bytes = new Uint8Array(size);
    let at = 0;
    for (const value of values) {
      bytes[at++] = TAG;
      let n = value.length;
      while (n > 127) {
        bytes[at++] = (n & 127) | 128;
        n >>>= 7;
      }
      bytes[at++] = n;
      bytes.set(value, at);
      at += value.length;
    }
    return new Batch(values.length, bytes);
  }

  /** Takes framed bytes as they arrived. Throws INVALID_ARGUMENT if they are not exactly `count` values. */
  static from(bytes: Uint8Array, count: number): Batch {
    let found = 0;
    for (let at = 0; at < bytes.length; found++) at = frame(bytes, at).end;
    if (found !== count) throw new SynodError('INVALID_ARGUMENT', `the batch says ${count} values and holds ${found}`);
    return new Batch(count, bytes);
  }

  /** The values, as views of the batch's bytes. */
  values(): Uint8Array[] {
    const { bytes } = this;
    const { buffer, byteOffset } = bytes;
    const out: Uint8Array[] = [];
    for (let at = 0; at < bytes.length;) {
      const f = frame(bytes, at);
      // The constructor is twice as fast as `subarray`, and faster still if the bytes are a Buffer.
      out.push(new Uint8Array(buffer, byteOffset + f.start, f.end - f.start));
      at = f.end;
    }
    return out;
  }

  /** The first value, as a view. */
  get first(): Uint8Array {
    const { start, end } = frame(this.bytes, 0);
    return this.bytes.subarray(start, end);
  }

  /** The values at positions [from, to), as a view. */
  slice(from: number, to: number): Batch {
    if (from === 0 && to === this.count) return this;
    let at = 0;
    let start = 0;
    for (let i = 0; i < to; i++) {
      if (i === from) start = at;
      at = frame(this.bytes, at).end;
    }
    if (from >= to) return new Batch(0, this.bytes.subarray(0, 0));
    return new Batch(to - from, this.bytes.subarray(start, at));
  }

  /** Returns a function that gives the next `count` values at each call, from position `from` on. Unlike repeated `slice`, it scans each value once. */
  cutter(from: number): (count: number) => Batch {
    let rest = this.slice(from, this.count);
    return (count) => {
      const part = rest.slice(0, count);
      rest = part === rest ? NONE : new Batch(rest.count - count, rest.bytes.subarray(part.bytes.length));
      return part;
    };
  }

  /**
   * Returns a batch that is safe to hold for long. The values are copied if they are a small part of their buffer,
   * because a view would keep the whole buffer in memory.
   */
  detached(): Batch {
    const { bytes } = this;
    const isMost = bytes.length > INLINE_BYTES_MAX && 2 * bytes.length >= bytes.buffer.byteLength;
    return isMost ? this : new Batch(this.count, copyOf(bytes));
  }

  /** Concatenates batches in order. A single batch is returned without copying. */
  static concat(batches: readonly Batch[]): Batch {
    const only = batches[0];
    if (batches.length === 1 && only !== undefined) return only;
    const bytes = new Uint8Array(batches.reduce((sum, b) => sum + b.bytes.length, 0));
    let at = 0;
    let count = 0;
    for (const b of batches) {
      bytes.set(b.bytes, at);
      at += b.bytes.length;
      count += b.count;
    }
    return new Batch(count, bytes);
  }

  equals(other: Batch): boolean {
    return this.count === other.count && bytesEqual(this.bytes, other.bytes);
  }
}

const NONE = Batch.of([]);

/** True when two byte strings are the same. */
export function bytesEqual(a: Uint8Array, b: Uint8Array): boolean {
  if (a === b) return true;
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Orders byte strings: negative when `a` comes first. A prefix comes before any longer string. */
export function compareBytes(a: Uint8Array, b: Uint8Array): number {
  const length = Math.min(a.length, b.length);
  for (let i = 0; i < length; i++) if (a[i] !== b[i]) return (a[i] ?? 0) - (b[i] ?? 0);
  return a.length - b.length;
}

const TAG = 0x0a;

function varintSize(n: number): number {
  return n < 128 ? 1 : n < 16384 ? 2 : n < 2097152 ? 3 : 4;
}

function frame(bytes: Uint8Array, at: number): { start: number; end: number } {
  if (bytes[at] !== TAG)
    throw new SynodError('INVALID_ARGUMENT', `a batch has byte ${String(bytes[at])} where a value begins`);
  let length = 0;
  let shift = 0;
  let i = at + 1;
  for (;;) {
    const byte = bytes[i++];
    if (byte === undefined || shift > 21) throw new SynodError('INVALID_ARGUMENT', 'a batch ends inside a length');
    length |= (byte & 127) << shift;
    if (byte < 128) break;
    shift += 7;
  }
  if (i + length > bytes.length) throw new SynodError('INVALID_ARGUMENT', 'a batch ends inside a value');
  return { start: i, end: i + length };
}
