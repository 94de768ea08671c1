/**
 * Lets feeds that open at about the same time share a store client. With TLS, one handshake per feed would leave the
 * console no time for anything else.
 */
import { realClock } from '#shared/process/clock.ts';
import type { Clock } from '#shared/base/clock.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';

/**
 * How long an opened client is offered to new feeds. It is short, because a deleted store's port can be reused by a new
 * store.
 */
export const OFFERED_MS = DEFAULT_TIMING.tickMs;
/** The maximum number of feeds per client. Each feed may have 25 calls in flight, and a connection allows 1,024. */
export const FEEDS_MAX = 16;

interface Shared<Client> {
  readonly client: Promise<Client>;
  /** The reference count: one per feed, plus one while the client is offered to new feeds. */
  holders: number;
}

/**
 * Gives feeds with an equal target (such as a store and a login) the same client, while it is being opened and for
 * `OFFERED_MS` afterwards.
 */
export class SharedClients<Target, Client extends { close: () => void }> {
  readonly #open: (target: Target) => Promise<Client>;
  readonly #clock: Pick<Clock, 'after'>;
  readonly #offered = new Map<string, Shared<Client>>();

  constructor(open: (target: Target) => Promise<Client>, clock: Pick<Clock, 'after'> = realClock) {
    this.#open = open;
    this.#clock = clock;
  }

  /**
   * Returns a shared client; call `release` exactly once. Releasing does not cancel calls while other feeds use the
   * client, so pass an abort signal to each call.
   */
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
