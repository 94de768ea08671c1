/** Finds the cluster's stores, by the same rules as synodctl, and opens clients for them. */
import { SynodError } from '#shared/base/errors.ts';
import { connect } from '#shared/client/index.ts';
import { storeUrlAt } from '#shared/client/addresses.ts';
import { findTlsFiles, parseStore } from '#shared/client/locate.ts';
import type { StoreAddresses } from '#shared/client/locate.ts';
import { listens } from '#shared/rpc/listens.ts';
import { StoreClient } from '#shared/client/store/client.ts';
import { DEFAULT_STORE } from '#shared/machine/stores.ts';
import { findStore, parseUser } from '#shared/ops/store/place.ts';
import { askLearners, listStores, placesOf } from '#shared/ops/store/served.ts';
import type { Learner, Listed } from '#shared/ops/store/served.ts';
import { UsageError } from '#shared/base/usage.ts';
import { AuthService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreUser } from '../../api/protocol.ts';
import type { ConsoleContext } from '../route.ts';

const LOGIN = 'press “Log in to the store”';

export interface OpenStore {
  readonly client: StoreClient;
  /**
   * The user that the client has logged in as. Undefined if it has no user, or if the store has authentication turned
   * off.
   */
  readonly user: string | undefined;
  readonly close: () => void;
}

export class Stores {
  readonly #context: ConsoleContext;
  readonly #created: () => Promise<Listed>;
  readonly #served: () => Promise<Pick<Listed, 'stores'> & { readonly learners: Learner[] }>;

  /**
   * `share` wraps a lookup so that concurrent read requests can reuse its result. Actions must not share lookups: a
   * lookup that began before the action could direct it to a different store.
   */
  constructor(context: ConsoleContext, share = <T>(lookUp: () => Promise<T>): (() => Promise<T>) => lookUp) {
    this.#context = context;
    this.#created = share(() => this.#list());
    this.#served = share(async () => {
      const { stores, cluster } = await this.#created();
      return { stores, learners: await askLearners(await context.reach(), cluster, context.stopping) };
    });
  }

  async names(): Promise<string[]> {
    return [DEFAULT_STORE, ...(await this.#created()).stores].map(({ name }) => name);
  }

  /**
   * Opens a client for a store. The caller must close it and not reuse it for later requests, because the port of a
   * deleted store can be given to a new one.
   */
  async open(name: string, pageUser: StoreUser | undefined): Promise<OpenStore> {
    const { env, callTimeoutMs: timeoutMs } = this.#context;
    let client: StoreClient | undefined;
    try {
      const user = pageUser ?? parseUser(env['SYNOD_USER'] === '' ? undefined : env['SYNOD_USER'], 'SYNOD_USER', env);
      const limits = { failFast: true, timeoutMs, timeoutName: 'the limit of the console' };
      client = new StoreClient({ ...(await this.#find(name)), ...limits, user, userAdvice: LOGIN });
      // Log in with one call first. Otherwise each of a page's parallel calls would make the store hash the password
      // again.
      const isLoggedIn =
        user !== undefined && (await client.call(AuthService.authStatus, {}, { repeatable: true })).enabled;
      return { client, user: isLoggedIn ? user.name : undefined, close: client.close.bind(client) };
    } catch (error) {
      client?.close();
      throw error instanceof UsageError ? new SynodError('FAILED_PRECONDITION', error.message) : error;
    }
  }

  async #find(name: string): Promise<StoreAddresses> {
    const { env } = this.#context;
    const tls = findTlsFiles({}, env);
    if (name === DEFAULT_STORE.name) return findStore({}, tls, { env, listens, storeUrlAt });
    const { stores, learners } = await this.#served();
    const entry = stores.find((each) => each.name === name);
    if (entry === undefined) throw new SynodError('NOT_FOUND', `there is no store ${JSON.stringify(name)}`);
    const { urls, notServed } = placesOf(entry, learners);
    if (urls.length > 0) return parseStore(urls.join(','), `the address of store ${name}`, tls);
    throw new SynodError('UNAVAILABLE', [`no learner that answers serves store ${name}`, ...notServed].join('; '));
  }

  async #list(): Promise<Listed> {
    const { reach, callTimeoutMs, stopping } = this.#context;
    const { endpoints, tls } = await reach();
    if (!endpoints.roles.includes('learner')) return { stores: [], cluster: '' };
    const learners = endpoints.reachable('learner');
    const client = connect({ learners, timeoutMs: callTimeoutMs, ...(tls === undefined ? {} : { tls }) });
    try {
      return await listStores(client, { signal: stopping });
    } finally {
      client.close();
    }
  }
}

/**
 * Rewrites etcd's authentication errors for the page. They are terse, and report a missing login with the code of a
 * malformed request.
 */
export function explained(error: unknown): unknown {
  if (!(error instanceof SynodError)) return error;
  const { reason, outcome } = error;
  if (reason === 'user-required')
    return new SynodError('UNAUTHENTICATED', `the store has users, and the console has no login: ${LOGIN}`, outcome);
  if (reason === 'auth-failed')
    return new SynodError('UNAUTHENTICATED', 'the store refuses the login: the name or the password is wrong', outcome);
  if (reason !== 'permission-denied') return error;
  const why = 'permission denied: the roles of your store user do not cover all keys of this request';
  return new SynodError('PERMISSION_DENIED', why, outcome);
}
