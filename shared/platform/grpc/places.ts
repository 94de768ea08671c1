import { SynodError } from '../../base/errors.ts';
import { Shares } from '../../base/shares.ts';
import type { Room } from '../../grpc-server/relief.ts';

/** Places for calls in progress, or for open streams. */
export class Places {
  readonly #what: 'calls' | 'streams';
  readonly #shares: Shares;
  readonly #room: Room | undefined;

  /** `room`: where calls also count for all ports together. Their work may outlast them, so closing connections would not free a full heap. */
  constructor(what: 'calls' | 'streams', max: number, room?: Room) {
    this.#room = room;
    this.#what = what;
    this.#shares = new Shares(max);
  }

  /** Throws RESOURCE_EXHAUSTED if there is none for this caller. */
  take(caller: string): void {
    const { max, taken } = this.#shares;
    const crowded = taken < max ? this.#room?.whyCrowded('calls', taken, max) : undefined;
    if (crowded !== undefined) throw new SynodError('RESOURCE_EXHAUSTED', `${crowded}; try again later or elsewhere`);
    if (this.#shares.take(caller)) {
      if (this.#room !== undefined) this.#room.taken.calls++;
      return;
    }
    const isFull = taken >= max;
    const what = isFull
      ? `${String(taken)} ${this.#what}`
      : `${String(this.#shares.takenBy(caller))} ${this.#what} of this caller`;
    const limit = `${this.#what}.max is ${String(max)}${isFull ? '' : ', of which one caller gets half'}`;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `${what} are in progress here and ${limit}; try again later or elsewhere`,
    );
  }

  giveBack(caller: string): void {
    this.#shares.giveBack(caller);
    if (this.#room !== undefined) this.#room.taken.calls--;
  }
}

/** What each request may hold whatever others do, so that nobody can have ordinary ones refused. Their number has a limit. */
const FREE_BYTES = 8 * 1024;

/** What one call holds until its work has ended. */
export interface Holding {
  /** Throws RESOURCE_EXHAUSTED if there is no room for so many more bytes. */
  take(bytes: number): void;
  giveBack(): void;
}

/** The memory that one request of a client holds, out of what all of them share. */
export class RequestMemory implements Holding {
  readonly #all: Shares;
  readonly #caller: string;
  #bytes = 0;

  constructor(all: Shares, caller: string) {
    this.#all = all;
    this.#caller = caller;
  }

  /** Throws RESOURCE_EXHAUSTED if there is no room for so many more. */
  take(bytes: number, outcome: SynodError['outcome'] = 'none'): void {
    if (bytes <= FREE_BYTES) return;
    if (!this.#all.take(this.#caller, bytes))
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `requests in progress hold ${String(this.#all.taken)} bytes here and the limit is ${String(this.#all.max)}, of which one caller gets half; try again later or elsewhere`,
        outcome,
      );
    this.#bytes += bytes;
  }

  giveBack(): void {
    if (this.#bytes > 0) this.#all.giveBack(this.#caller, this.#bytes);
    this.#bytes = 0;
  }
}
