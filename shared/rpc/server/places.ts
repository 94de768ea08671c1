/** The places for the connections of one server, from before their handshakes until they close. */
import type { Socket } from 'node:net';
import { endsOf } from './peer.ts';
import { whoGivesWay } from './giving-way.ts';
import type { Holder } from './giving-way.ts';
import type { Refusal, ServerLimits } from './limits.ts';

export interface Reason {
  readonly refusal: Refusal;
  readonly why: string;
}

export interface Place extends Holder {
  /** Below TLS, if there is that. */
  readonly socket: Socket;
  readonly ends: string;
  name: string | undefined;
  /** Whether nothing is lost if it ends. */
  isIdle: () => boolean;
}

/** What the places of several ports share; see `Room`. */
interface Common {
  readonly places: Map<Place, Places>;
  partOf(max: number): number;
  whyCrowded(what: 'connections', own: number, max: number): string | undefined;
}

export class Places {
  readonly #limits: ServerLimits;
  readonly #room: Common;
  readonly #refuse: (socket: Socket, reason: Reason) => void;
  /** In the order in which they were taken. */
  readonly #taken = new Set<Place>();
  readonly #byAddress = new Map<string, Set<Place>>();
  /** Those that have no place yet, and why not, in the order in which they came. */
  readonly #guests = new Map<Place, Reason>();
  /** Those that were taken although none was free. */
  readonly #reserve = new Set<Place>();

  /** `refuse` ends a connection. */
  constructor(limits: ServerLimits, room: Common, refuse: (socket: Socket, reason: Reason) => void) {
    this.#limits = limits;
    this.#room = room;
    this.#refuse = refuse;
  }

  get sockets(): readonly Socket[] {
    return [...this.#taken, ...this.#guests.keys()].map(({ socket }) => socket);
  }

  /** Undefined if the connection was refused. `mayWait`: where all places are taken, it becomes a guest. */
  accept(socket: Socket, mayWait: boolean): Place | undefined {
    const address = socket.remoteAddress ?? '';
    const place: Place = { socket, ends: endsOf(socket), address, name: undefined, isIdle: () => true };
    const reason = this.#whyFull(address);
    if (reason !== undefined && !mayWait) {
      this.#refuse(socket, reason);
      return undefined;
    }
    socket.once('close', () => {
      this.#forget(place);
    });
    if (reason === undefined) this.#take(place);
    else this.#invite(place, reason);
    return place;
  }

  /** The guest with these ends, and why it has no place. */
  guest(ends: string): readonly [Place, Reason] | undefined {
    for (const guest of this.#guests) if (guest[0].ends === ends) return guest;
    return undefined;
  }

  /** A trusted guest gets a place of the reserve, if need be from the address that has most. Returns why it gets none. */
  claimReserve(guest: Place): Reason | undefined {
    const { reserveMax } = this.#limits;
    if (this.#reserve.size >= reserveMax) {
      const reason: Reason = {
        refusal: 'members.connections.max',
        why: `members have ${this.#reserve.size} connections beyond the other limits, and this address has most; members.connections.max is ${reserveMax}`,
      };
      const losers = whoGivesWay([...this.#reserve, guest], () => 1, reserveMax);
      const loser = losers.find((each) => each.isIdle()) ?? losers.at(-1) ?? guest;
      if (loser === guest) return reason;
      this.#driveOut(loser, reason);
    }
    this.#reserve.add(guest);
    this.#take(guest);
    return undefined;
  }

  #take(place: Place): void {
    this.#guests.delete(place);
    this.#taken.add(place);
    this.#room.places.set(place, this);
    this.#byAddress.set(place.address, (this.#byAddress.get(place.address) ?? new Set<Place>()).add(place));
  }

  /** A guest whose name is known gets a free place, or one of the caller that gives way. Returns why it gets none. */
  claim(guest: Place): Reason | undefined {
    const reason = this.#whyFull(guest.address);
    if (reason !== undefined) {
      const loser = this.#loser(guest, reason);
      if (loser === undefined) return reason;
      (this.#room.places.get(loser) ?? this).#driveOut(loser, {
        ...reason,
        why: `another caller needs its place: ${reason.why}`,
      });
    }
    this.#take(guest);
    return undefined;
  }

  #loser(guest: Place, { refusal }: Reason): Place | undefined {
    const { connectionsMax, connectionsPerAddressMax } = this.#limits;
    // If this port is not full, the places are at others.
    const isElsewhere = this.#taken.size < connectionsMax && guest.name !== undefined;
    const [rivals = [], max] =
      refusal === 'connections.max'
        ? [isElsewhere ? this.#room.places.keys() : this.#taken, connectionsMax]
        : [this.#byAddress.get(guest.address), connectionsPerAddressMax];
    // The guest comes first, so that it loses against an equal: else two callers would drive each other out without end.
    const losers = whoGivesWay([guest, ...rivals], () => 1, max).filter((each) => this.#mayGiveWay(each));
    const idle = losers.find((each) => each !== guest && each.isIdle());
    if (losers[0] !== guest) return idle ?? losers.at(-1);
    // One address may be that of many callers, as behind a balancer.
    return guest.name === undefined ? idle : undefined;
  }

  /** Not one of another port that has only its part: that would take a further connection in exchange, and all would have one more. */
  #mayGiveWay(place: Place): boolean {
    const port = this.#room.places.get(place) ?? this;
    return port === this || port.#taken.size > this.#room.partOf(this.#limits.connectionsMax);
  }

  #invite(guest: Place, reason: Reason): void {
    this.#guests.set(guest, reason);
    const { guestsMax } = this.#limits;
    if (this.#guests.size <= guestsMax) return;
    const [oldest = guest] = whoGivesWay(this.#guests.keys(), () => 1, guestsMax);
    this.#driveOut(oldest, this.#guests.get(oldest) ?? reason);
  }

  #driveOut(place: Place, reason: Reason): void {
    // Now: the socket says only later that it has closed.
    this.#forget(place);
    this.#refuse(place.socket, reason);
  }

  #forget(place: Place): void {
    this.#guests.delete(place);
    this.#taken.delete(place);
    this.#room.places.delete(place);
    this.#reserve.delete(place);
    const same = this.#byAddress.get(place.address);
    same?.delete(place);
    if (same?.size === 0) this.#byAddress.delete(place.address);
  }

  /** Why there is no place for another connection from an address. Its own limit comes first: a place of another address would not help. */
  #whyFull(address: string): Reason | undefined {
    const { connectionsMax, connectionsPerAddressMax } = this.#limits;
    const same = this.#byAddress.get(address)?.size ?? 0;
    if (same >= connectionsPerAddressMax)
      return {
        refusal: 'connections.address.max',
        why: `${same} connections from this address are open; connections.address.max is ${connectionsPerAddressMax}`,
      };
    const open = this.#taken.size;
    const why =
      open < connectionsMax
        ? this.#room.whyCrowded('connections', open, connectionsMax)
        : `${open} connections are open; connections.max is ${connectionsMax}`;
    return why === undefined ? undefined : { refusal: 'connections.max', why };
  }
}
