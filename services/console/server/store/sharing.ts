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

/** Feeds with an equal target, such as a store and a login, get the same client while it is opened, and for `OFFERED_MS` after that. */
export class SharedClients<Target, Client extends { close: () => void }> {
  readonly #open: (target: Target) => Promise<Client>;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #offered = new Map<string, Shared<Client>>();

  constructor(open: (target: Target) => Promise<Client>, clock: Pick<Clock, 'after'> = realClock) {
    this.#open = open;
    this.#clock = clock;
  }

  /** Call `release` once. Others go on with the client, so each call on it needs a signal of its own. */
  take(target: Target): { readonly client: Promise<Client>; readonly release: () => void } {
    const key = JSON.stringify(target);
    const offered = this.#offered.get(key);
    const shared = offered !== undefined && offered.holders <= FEEDS_MAX ? offered : this.#offer(key, target);
    shared.holders++;
    return { client: shared.client, release: () => void release(shared) };
  }

  #offer(key: string, target: Target): Shared<Client> {
    const shared = { client: this.#open(target), holders: 1 };
    const withdraw = (): void => {
      if (this.#offered.get(key) === shared) this.#offered.delete(key);
      void release(shared);
    };
    this.#offered.set(key, shared);
    shared.client.then(() => this.#clock.after(OFFERED_MS, withdraw), withdraw);
    return shared;
  }
}

async function release(shared: Shared<{ close: () => void }>): Promise<void> {
  if (--shared.holders === 0) (await shared.client.catch(() => undefined))?.close();
}
