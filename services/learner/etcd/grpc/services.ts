/** The gRPC services and server options of a store's port. */
import type { ServeOptions } from '#shared/rpc/serve.ts';
import { authService } from '../auth.ts';
import { changesService } from '../changes.ts';
import { clusterService } from '../cluster.ts';
import type { Listing } from '../cluster.ts';
import { electionService } from '../election.ts';
import { installService } from '../install.ts';
import { kvService } from '../kv.ts';
import { leaseService } from '../lease.ts';
import { lockService } from '../lock.ts';
import { maintenanceService } from '../maintenance.ts';
import type { StoreStatus } from '../maintenance.ts';
import type { ServedStore } from '../served-store.ts';
import { storeStatusOf } from '../errors.ts';
import { watchService } from '../watch.ts';

/**
 * Maximum size of a gRPC message, as in etcd. Clients distinguish this error from "request is too large", whose limit
 * is lower.
 */
const MESSAGE_BYTES_MAX = 2 * 1024 * 1024;

export function storeServing(
  store: ServedStore,
  status: StoreStatus,
  listing?: Listing,
): Pick<ServeOptions, 'services' | 'toStatus' | 'deadlineMs' | 'connectionAgeMsMax' | 'messageBytesMax'> {
  return {
    services: [
      kvService(store),
      watchService(store),
      leaseService(store),
      clusterService(store, listing),
      maintenanceService(store, status),
      authService(store),
      lockService(store),
      electionService(store),
      installService(store),
      changesService(store),
    ],
    toStatus: storeStatusOf,
    // Impose no deadline, because a call may wait for a lock for as long as its client wants.
    deadlineMs: Infinity,
    // Never close old connections. etcd clients balance their own load, and an idle watch that had to reconnect might
    // find its revision compacted.
    connectionAgeMsMax: Infinity,
    messageBytesMax: MESSAGE_BYTES_MAX,
  };
}
