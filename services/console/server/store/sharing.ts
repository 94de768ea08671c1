/** Requests that come together share their connections. With TLS, a handshake for each would keep the console from all else. */
import { realClock } from '../../../../shared/process/clock.ts';
import type { Clock } from '../../../../shared/base/clock.ts';
import { DEFAULT_TIMING } from '../../../../shared/base/timing.ts';

/** Short, because the port of a deleted store can be given to a new one. */
export const OFFERED_MS = DEFAULT_TIMING.tickMs;
/** So many feeds share a client at most. Each may have 25 calls under way, and a connection takes 1,024. */
export const FEEDS_MAX = 16;

interface Shared<Client> {
  readonly client: Promise<Client>;
  /** The feeds that use it, and one more while it is offered. */
  holders: number;
}

/** The feeds of a store get the same client while it is opened, and for `OFFERED_MS` after that. */
export class SharedClients<Client extends { close: () => void }> {
  readonly #open: (store: string) => Promise<Client>;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #offered = new Map<string, Shared<Client>>();

  constructor(open: (store: string) => Promise<Client>, clock: Pick<Clock, 'after'> = realClock) {
    this.#open = open;
    this.#clock = clock;
  }

  /** Call `release` once. Others go on with the client, so each call on it needs a signal of its own. */
  take(store: string): { readonly client: Promise<Client>; readonly release: () => void } {
    const offered = this.#offered.get(store);
    const shared = offered !== undefined && offered.holders <= FEEDS_MAX ? offered : this.#offer(store);
    shared.holders++;
    return { client: shared.client, release: () => void release(shared) };
  }

  #offer(store: string): Shared<Client> {
    const shared = { client: this.#open(store), holders: 1 };
    const withdraw = (): void => {
      if (this.#offered.get(store) === shared) this.#offered.delete(store);
      void release(shared);
    };
    this.#offered.set(store, shared);
    shared.client.then(() => this.#clock.after(OFFERED_MS, withdraw), withdraw);
    return shared;
  }
}

async function release(shared: Shared<{ close: () => void }>): Promise<void> {
  if (--shared.holders === 0) (await shared.client.catch(() => undefined))?.close();
}
