/**
 * Which caller roles may call each method of a store. Access to individual keys is decided by the store's own users and
 * roles.
 */
import { ElectionService } from './gen-store/etcd/election.ts';
import { LockService } from './gen-store/etcd/lock.ts';
import {
  AuthService,
  ClusterService,
  KVService,
  LeaseService,
  MaintenanceService,
  WatchService,
} from './gen-store/etcd/rpc.ts';
import { ChangesServiceService } from './gen-store/synod/store/v1/changes.ts';
import { InstallServiceService } from './gen-store/synod/store/v1/install.ts';
import type { CallerRole } from './rights.ts';

/** The methods that change nothing, which readers may call too. */
const READING: ReadonlySet<string> = new Set([
  ...[KVService.range, KVService.rangeStream, WatchService.watch].map(({ path }) => path),
  ...[LeaseService.leaseTimeToLive, LeaseService.leaseLeases, ClusterService.memberList].map(({ path }) => path),
  ...[MaintenanceService.status, MaintenanceService.hash, MaintenanceService.hashKv].map(({ path }) => path),
  ...[AuthService.authStatus, AuthService.authenticate, AuthService.userGet, AuthService.roleGet].map(
    ({ path }) => path,
  ),
  ...[ElectionService.leader, ElectionService.observe, ChangesServiceService.changes].map(({ path }) => path),
]);

const SERVICES = [
  ...[KVService, WatchService, LeaseService, ClusterService, MaintenanceService],
  ...[AuthService, LockService, ElectionService, InstallServiceService, ChangesServiceService],
];

export const STORE_RIGHTS: ReadonlyMap<string, readonly CallerRole[]> = new Map(
  SERVICES.flatMap((service) => Object.values<{ readonly path: string }>(service)).map(({ path }) => [
    path,
    READING.has(path) ? ['reader', 'client', 'operator'] : ['client', 'operator'],
  ]),
);
