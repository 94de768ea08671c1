/** Builds the context of a store command from the flags and the environment. */
import { withStore } from '#shared/client/store/client.ts';
import type { StoreClient, StorePlace } from '#shared/client/store/client.ts';
import { locateStore } from '#shared/ops/locate.ts';
import { parseUser } from '#shared/ops/store/place.ts';
import { timeoutOf } from '../context.ts';
import type { CommonOptions } from '../context.ts';
import type { Io } from '../io.ts';
import { changeBy } from '../one-change.ts';
import type { Output } from '../output.ts';
import { createOutput } from '../output.ts';

export interface StoreOptions extends CommonOptions {
  readonly endpoint?: string;
  readonly user?: string | undefined;
}

/** The context that all store commands receive. */
export interface StoreContext extends Output {
  readonly place: StorePlace;
}

export async function storeContextOf(options: StoreOptions, io: Io): Promise<StoreContext> {
  return { ...createOutput(options, io), place: await placeOf(options, io) };
}

/** Makes one change to the store with a new client. `changeBy` describes how Ctrl-C is handled. */
export function changeStore<T>({ io, place }: StoreContext, change: (client: StoreClient) => Promise<T>): Promise<T> {
  return withStore(place, (client) => changeBy(io, client, () => change(client)));
}

async function placeOf(options: StoreOptions, io: Io): Promise<StorePlace> {
  const user = parseUser(options.user, '--user', io.env);
  return { ...(await locateStore(options, io)), failFast: true, mayBeEtcd: true, user, timeoutMs: timeoutOf(options) };
}
