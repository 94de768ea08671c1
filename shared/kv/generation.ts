/**
 * One complete set of keys, leases and users. A store has a live generation, and a second, staged one during an
 * install.
 */
import { keyToText } from './bounds.ts';
import { decodeEvent, Events, placeIn } from './events.ts';
import type { KeyState } from './events.ts';
import { KeyIndex } from './key-index.ts';
import { Leases } from './leases.ts';
import { KIND, kindIn } from './rows.ts';
import type { StoreRows } from './rows.ts';
import { Users } from './users.ts';

export class Generation {
  readonly number: number;
  readonly events: Events;
  readonly index = new KeyIndex();
  readonly leases: Leases;
  readonly users: Users;

  constructor(rows: StoreRows, number: number) {
    this.number = number;
    this.events = new Events(rows, number);
    this.leases = new Leases(rows, number);
    this.users = new Users(rows, number);
  }

  get memoryBytes(): number {
    return this.index.bytes + this.leases.memoryBytes;
  }

  /** The newest state of a key, or undefined if the key does not exist. */
  newest(key: string): KeyState | undefined {
    const state = this.index.get(key);
    return state?.version === 0 ? undefined : state;
  }

  /** Records the newest state of a key in the index, and attaches the key to its lease. */
  record(key: string, state: KeyState, entry = this.index.claim(key)): void {
    this.leases.move(key, this.index.leaseOf(entry), state.lease);
    this.index.write(entry, state);
  }

  /**
   * Loads one row at startup. Event rows arrive in revision order, so the index ends up with the last event of each
   * key.
   */
  loadRow(key: Uint8Array, value: Uint8Array): void {
    if (kindIn(key) === KIND.leases) return this.leases.loadRow(key, value);
    if (kindIn(key) !== KIND.event) return this.users.loadRow(key, value);
    const event = decodeEvent(placeIn(key), value);
    const text = keyToText(event.key);
    this.record(text, event, event.version === 1 ? this.index.claimNew(text) : this.index.claim(text));
    this.events.bytes += event.key.length + event.size;
  }
}
