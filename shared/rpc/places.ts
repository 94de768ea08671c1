import { SynodError } from '../base/errors.ts';
import { Shares } from '../base/shares.ts';
import type { Room } from './server/relief.ts';

/** Places for calls in progress, or for open streams. */
export class Places {
  readonly #what: 'calls' | 'streams';
  readonly #shares: Shares;
  readonly #room: Room | undefined;

  /** `room`: where they also count for all ports together. Their work may outlast them, so closing connections would not free a full heap. */
  constructor(what: 'calls' | 'streams', max: number, room?: Room) {
    this.#room = room;
    this.#what = what;
    this.#shares = new Shares(max);
  }

  /** Throws RESOURCE_EXHAUSTED if there is none for this caller. */
  take(caller: string): void {
    const { max, taken } = this.#shares;
    const crowded = taken < max ? this.#whyCrowded(caller) : undefined;
    if (crowded !== undefined) throw new SynodError('RESOURCE_EXHAUSTED', `${crowded}; try again later or elsewhere`);
    if (this.#shares.take(caller)) {
      this.#room?.[this.#what].take(caller);
      return;
    }
    const isFull = taken >= max;
    const what = isFull ? `${taken} ${this.#what}` : `${this.#shares.takenBy(caller)} ${this.#what} of this caller`;
    const limit = `${this.#what}.max is ${max}${isFull ? '' : ', of which one caller gets half'}`;
    throw new SynodError(
      'RESOURCE_EXHAUSTED',
      `${what} are in progress here and ${limit}; try again later or elsewhere`,
    );
  }

  giveBack(caller: string): void {
    this.#shares.giveBack(caller);
    this.#room?.[this.#what].giveBack(caller);
  }

  #whyCrowded(caller: string): string | undefined {
    const [what, room, { max, taken }] = [this.#what, this.#room, this.#shares];
    // If other ports have none, the limits of this one are enough.
    if (room === undefined || room[what].taken === taken) return undefined;
    const own = room[what].takenBy(caller);
    // One address may be that of all clients, so it keeps a little at each port: too little to crowd the room.
    const hasFewHere = this.#shares.takenBy(caller) < room.partOf(max) / 4;
    if (own < room.commonMax(max) / 2 || hasFewHere) return room.whyCrowded(what, taken, max);
    return `${own} ${what} of this caller are in progress at all stores together, and one caller gets half of what ${what}.max and the learner's heap allow`;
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

/** Where the requests of the clients of one port count. */
export interface PortMemory {
  /** Shared with other ports. */
  readonly all: Shares;
  /** What this port may use beyond that, and how much of it is taken. */
  readonly reserveMax: () => number;
  reserved: number;
}

/** The memory that one request of a client holds, out of what all of them share. */
export class RequestMemory implements Holding {
  readonly #port: PortMemory;
  readonly #caller: string;
  #bytes = 0;
  #reserved = 0;

  constructor(port: PortMemory, caller: string) {
    this.#port = port;
    this.#caller = caller;
  }

  /** Throws RESOURCE_EXHAUSTED if there is no room for so many more. */
  take(bytes: number, outcome: SynodError['outcome'] = 'none'): void {
    if (bytes <= FREE_BYTES) return;
    const { all, reserved, reserveMax } = this.#port;
    if (all.take(this.#caller, bytes)) {
      this.#bytes += bytes;
      return;
    }
    if (reserved + bytes > reserveMax())
      throw new SynodError(
        'RESOURCE_EXHAUSTED',
        `requests in progress hold ${all.taken} bytes here and the limit is ${all.max}, of which one caller gets half; try again later or elsewhere`,
        outcome,
      );
    this.#port.reserved += bytes;
    this.#reserved += bytes;
  }

  giveBack(): void {
    if (this.#bytes > 0) this.#port.all.giveBack(this.#caller, this.#bytes);
    this.#port.reserved -= this.#reserved;
    this.#bytes = this.#reserved = 0;
  }
}
