/** All that a store serves by gRPC. */
import type { ServeOptions } from '../../../../shared/rpc/serve.ts';
import { authService } from '../auth.ts';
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

/** Locks are waited for as long as their callers wait, and watches go on. Milliseconds. */
const DAYS_MS = 10 * 24 * 3_600_000;

export function storeServing(
  store: ServedStore,
  status: StoreStatus,
  listing?: Listing,
): Pick<ServeOptions, 'services' | 'toStatus' | 'deadlineMs'> {
  return {
    services: [
      kvService(store),
      watchService(store),
      leaseService(store),
      clusterService(store, listing, status.deafness),
      maintenanceService(store, status),
      authService(store),
      lockService(store),
      electionService(store),
      installService(store),
    ],
    toStatus: storeStatusOf,
    deadlineMs: DAYS_MS,
  };
}
