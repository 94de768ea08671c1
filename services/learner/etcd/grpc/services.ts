/** All that a store serves by gRPC. */
import type { ServeOptions } from '../../../../shared/rpc/serve.ts';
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

/** As in etcd, whose clients tell a message above this from a request that is too large. */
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
    // Locks are waited for as long as their callers wait.
    deadlineMs: Infinity,
    // Clients of etcd spread by themselves, and a quiet watch that ends may find its revision compacted.
    connectionAgeMsMax: Infinity,
    messageBytesMax: MESSAGE_BYTES_MAX,
  };
}
