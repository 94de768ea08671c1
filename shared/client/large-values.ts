/**
 * Lets the large values of a client's calls and streams leave a few at a time. They share a connection evenly, so of hundreds that begin
 * at once, none arrives in time, and neither does the answer to a ping. A proposer would read them all, drop them, and get them again.
 * The openings of sessions take turns in the same way, and count as one byte each.
 */
import { SMALL_VALUE_BYTES } from '../base/limits.ts';
import type { ClientError } from './errors.ts';
import type { Patience } from './opening.ts';
import { OutOfTime } from './retry.ts';
import type { GiveWay } from './retry.ts';
import { waitWithin } from './waiters.ts';

/** Values up to this size do not wait for larger ones. */
const LARGE_BYTES = 64 * 1024;
/** A little more than a proposer has under way at once. More would only wait there, while the time of their attempts runs. */
const BYTES_MAX = 8 * 1024 * 1024;
/** The same for values up to `LARGE_BYTES`. It is less, because each value costs time as well. */
const MEDIUM_BYTES_MAX = 2 * 1024 * 1024;
/** Sessions that calls open at once. Each may begin a campaign, and hundreds of those make one another late. */
export const OPENINGS_MAX = 64;

export const BEHIND_OTHERS =
  'it waited behind other large values of this client; send fewer at once, or allow more time';

export const BEHIND_OPENINGS =
  'it waited while this client opened sessions in other logs; use fewer logs at once, or allow more time';

/** Gets the milliseconds that are left. */
type Send<T> = (leftMs: number, giveWay?: GiveWay) => Promise<T>;

/** Gives turns in the order of arrival, while those that have one take less than `max`. */
export class Line {
  readonly #max: number;
  readonly #why: string;
  #bytes = 0;
  /** What starts each value that waits, in the order of arrival. */
  readonly #waiting = new Set<() => void>();

  /** `why`: what a caller is told whose time ends before its turn. */
  constructor(max = BYTES_MAX, why = BEHIND_OTHERS) {
    this.#max = max;
    this.#why = why;
  }

  /** Calls `send` when the value has its turn. */
  async inTurn<T>(bytes: number, patience: Patience, send: Send<T>): Promise<T> {
    const { timeoutMs: ms, wholeMs, timeoutName, signal } = patience;
    const began = performance.now();
    const text = `not sent within ${Math.round(wholeMs)} ms (${timeoutName}): ${this.#why}`;
    const late = (): ClientError => new OutOfTime('DEADLINE_EXCEEDED', text, 'none');
    const leftMs = (): number => ms - (performance.now() - began);
    let place = this.lineUp(bytes);
    const wait = (): Promise<void> =>
      waitWithin({ ms: leftMs(), late, signal }, (over) => Promise.race([place.turn, over]));
    const giveWay: GiveWay = () => {
      place.leave();
      place = this.lineUp(bytes);
      return wait().then(
        () => true,
        () => false,
      );
    };
    try {
      await wait();
      return await send(Math.max(1, leftMs()), giveWay);
    } finally {
      place.leave();
    }
  }

  /** Call `leave` once, before or after the turn has come. */
  lineUp(bytes: number): { turn: Promise<void>; leave: () => void } {
    let start: () => void;
    const turn = new Promise<void>((resolve) => {
      start = () => {
        this.#bytes += bytes;
        resolve();
      };
      this.#waiting.add(start);
    });
    this.#pump();
    const leave = (): void => {
      if (!this.#waiting.delete(start)) this.#bytes -= bytes;
      this.#pump();
    };
    return { turn, leave };
  }

  #pump(): void {
    for (const start of this.#waiting) {
      if (this.#bytes >= this.#max) return;
      this.#waiting.delete(start);
      start();
    }
  }
}

/** The lines of one client, by the size of the values. */
export class Lines {
  readonly #medium = new Line(MEDIUM_BYTES_MAX);
  readonly #large = new Line();

  /** Each log with calls under way gets half of each line, because calls to a log that is stuck keep their turns while they retry. */
  readonly #shares = new Map<string, { readonly medium: Line; readonly large: Line; calls: number }>();

  /** Calls `send` when the value of a call has its turn, first among those of its log, and then among all. */
  async inTurn<T>(log: string, bytes: number, patience: Patience, send: Send<T>): Promise<T> {
    const line = this.of(bytes);
    if (line === undefined) return send(patience.timeoutMs);
    const share = this.#shares.get(log) ?? {
      medium: new Line(MEDIUM_BYTES_MAX / 2),
      large: new Line(BYTES_MAX / 2),
      calls: 0,
    };
    this.#shares.set(log, share);
    share.calls++;
    try {
      const own = line === this.#medium ? share.medium : share.large;
      return await own.inTurn(bytes, patience, (timeoutMs) => line.inTurn(bytes, { ...patience, timeoutMs }, send));
    } finally {
      if (--share.calls === 0) this.#shares.delete(log);
    }
  }

  /** Where a value of so many bytes waits; undefined if it need not. */
  of(bytes: number): Line | undefined {
    if (bytes <= SMALL_VALUE_BYTES) return undefined;
    return bytes <= LARGE_BYTES ? this.#medium : this.#large;
  }
}

/**
 * The large values of one stream. It lines up one at a time, so streams take turns, and only while it has less than half of the room: its
 * log may be stuck. Of values up to `LARGE_BYTES`, only one has a place at a time. The others follow it, so that they still make batches.
 */
export class StreamTurns {
  readonly #all: Lines | undefined;
  readonly #onTurn: () => void;
  /** By sequence number: those that have had their turn and have no answer, and the one that waits. */
  readonly #places = new Map<number, { readonly bytes: number; readonly leave: () => void }>();
  #bytes = 0;
  #waiting: number | undefined;
  /** The value up to `LARGE_BYTES` that has a place. */
  #medium: number | undefined;

  /** Without `all`, nothing waits. */
  constructor(all: Lines | undefined, onTurn: () => void) {
    this.#all = all;
    this.#onTurn = onTurn;
  }

  get isWaiting(): boolean {
    return this.#waiting !== undefined;
  }

  /** The first of these numbers, as far as their values may be sent now. The next one lines up. */
  ready(numbers: number[], valueOf: (sequence: number) => Uint8Array | undefined): number[] {
    const end = numbers.findIndex((sequence) => this.#mustWait(sequence, valueOf(sequence)?.length ?? 0));
    return end < 0 ? numbers : numbers.slice(0, end);
  }

  /** The value has its answer, or is given up. */
  leave(sequence: number): void {
    const place = this.#places.get(sequence);
    if (place === undefined) return;
    this.#places.delete(sequence);
    this.#bytes -= place.bytes;
    if (this.#waiting === sequence) this.#waiting = undefined;
    if (this.#medium === sequence) this.#medium = undefined;
    place.leave();
    this.#onTurn();
  }

  #mustWait(sequence: number, bytes: number): boolean {
    const line = this.#all?.of(bytes);
    if (line === undefined) return false;
    if (this.#places.has(sequence)) return sequence === this.#waiting;
    if (bytes <= LARGE_BYTES) {
      if (this.#medium !== undefined) return false;
      this.#medium = sequence;
    } else if (this.#bytes >= BYTES_MAX / 2) return true;
    const { turn, leave } = line.lineUp(bytes);
    this.#places.set(sequence, { bytes, leave });
    this.#bytes += bytes;
    this.#waiting = sequence;
    void turn.then(() => {
      if (this.#waiting === sequence) this.#waiting = undefined;
      this.#onTurn();
    });
    return true;
  }
}
