/**
 * Writes the changes of one request, which share one revision. Readers see none of them until `publish`. There is no
 * rollback, so the caller must finish all validation before the first change.
 */
import type { PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { keyToBytes, keyToText } from './bounds.ts';
import type { KeyRange } from './bounds.ts';
import type { Author, Event } from './events.ts';
import type { StoreState } from './state.ts';
import { PAGE } from './steps.ts';
import type { Steps } from './steps.ts';

const NO_VALUE = new Uint8Array(0);

export class Writer {
  /** The number of events written so far. */
  changes = 0;
  readonly #store: StoreState;
  readonly #author: Author;
  #operation = 0;

  constructor(store: StoreState, author: Author) {
    this.#store = store;
    this.#author = author;
  }

  put({ key, value, lease, ignoreValue, ignoreLease }: PutRequest): void {
    const { index, events } = this.#store.live;
    const text = keyToText(key);
    const entry = index.claim(text);
    const before = index.stateOf(entry);
    this.#write(text, entry, {
      revision: this.#store.head.revision + 1,
      sub: this.changes,
      create: before.version === 0 ? this.#store.head.revision + 1 : before.create,
      version: before.version + 1,
      lease: ignoreLease ? before.lease : lease,
      size: ignoreValue ? before.size : value.length,
      before,
      operation: this.#operation++,
      unixMs: this.#author.unixMs,
      user: this.#author.user,
      key,
      value: ignoreValue ? events.require(before).value : value,
    });
  }

  *deleteRange({ from, below }: KeyRange): Steps<void> {
    const { index } = this.#store.live;
    for (let next: string | undefined = from; next !== undefined;) {
      const page: [key: string, entry: number][] = [];
      next = index.scan({ from: next, below }, PAGE, (key, entry) => {
        if (!index.isDeleted(entry)) page.push([key, entry]);
      });
      for (const [key, entry] of page) {
        this.#delete(key, entry);
        if (this.#store.pace.isPauseAfter(0, 0)) yield;
      }
      if (next !== undefined) yield;
    }
    this.#operation++;
  }

  *deleteKeysOf(lease: bigint): Steps<void> {
    const { index, leases } = this.#store.live;
    for (const key of leases.keysOf(lease)) {
      this.#delete(key, index.claim(key));
      if (this.#store.pace.isPauseAfter(0, 0)) yield;
    }
    this.#operation++;
  }

  /**
   * Makes the changes visible by incrementing the revision. A request that changed no key does not get a new revision.
   */
  publish(): void {
    if (this.changes > 0) this.#store.head.revision++;
    this.#store.isChanging = false;
  }

  #delete(key: string, entry: number): void {
    this.#write(key, entry, {
      revision: this.#store.head.revision + 1,
      sub: this.changes,
      create: 0,
      version: 0,
      lease: 0n,
      size: 0,
      before: this.#store.live.index.stateOf(entry),
      operation: this.#operation,
      unixMs: this.#author.unixMs,
      user: this.#author.user,
      key: keyToBytes(key),
      value: NO_VALUE,
    });
  }

  #write(key: string, entry: number, event: Event): void {
    const { live } = this.#store;
    this.#store.isChanging = true;
    live.events.append(event);
    live.record(key, event, entry);
    this.#store.pace.add(key.length + event.size);
    this.changes++;
  }
}
