/** The paths of etcd's JSON gateway, with the method behind each and its messages. */
import type { JsonValue } from '@bufbuild/protobuf';
import { Permission, Permission_Type } from '../../../shared/wire/gen-store/etcd/auth.ts';
import * as election from '../../../shared/wire/gen-store/etcd/election.ts';
import * as lock from '../../../shared/wire/gen-store/etcd/lock.ts';
import * as rpc from '../../../shared/wire/gen-store/etcd/rpc.ts';
import { requestReader } from './json-request.ts';

export interface JsonMethod {
  /** Of gRPC. */
  readonly path: string;
  /** The request that a JSON value means, in bytes. */
  readonly read: (json: JsonValue) => Uint8Array;
  readonly write: (response: Buffer) => unknown;
}

/** A method of a generated service. */
interface Method<Res> {
  readonly path: string;
  readonly responseDeserialize: (bytes: Buffer) => Res;
}

function method<Res>(
  { path, responseDeserialize }: Method<Res>,
  response: { toJSON(message: Res): unknown },
): JsonMethod {
  return { path, read: requestReader(path), write: (bytes) => response.toJSON(responseDeserialize(bytes)) };
}

/** A client can store any number as the type of a permission. Protobuf's JSON shows an unknown one as it is, but the generated code throws. */
function roleJson({ header, perm }: rpc.AuthRoleGetResponse): unknown {
  const shown = perm.map(({ permType, ...range }) =>
    Object.values(Permission_Type).includes(permType)
      ? Permission.toJSON({ permType, ...range })
      : { permType, ...(Permission.toJSON({ permType: Permission_Type.READ, ...range }) as object) },
  );
  return {
    ...(rpc.AuthRoleGetResponse.toJSON({ header, perm: [] }) as object),
    ...(shown.length > 0 && { perm: shown }),
  };
}

export const METHODS: ReadonlyMap<string, JsonMethod> = new Map([
  ['/v3/kv/range', method(rpc.KVService.range, rpc.RangeResponse)],
  ['/v3/kv/put', method(rpc.KVService.put, rpc.PutResponse)],
  ['/v3/kv/deleterange', method(rpc.KVService.deleteRange, rpc.DeleteRangeResponse)],
  ['/v3/kv/txn', method(rpc.KVService.txn, rpc.TxnResponse)],
  ['/v3/kv/compaction', method(rpc.KVService.compact, rpc.CompactionResponse)],
  ['/v3/watch', method(rpc.WatchService.watch, rpc.WatchResponse)],
  ['/v3/lease/grant', method(rpc.LeaseService.leaseGrant, rpc.LeaseGrantResponse)],
  ['/v3/lease/revoke', method(rpc.LeaseService.leaseRevoke, rpc.LeaseRevokeResponse)],
  ['/v3/kv/lease/revoke', method(rpc.LeaseService.leaseRevoke, rpc.LeaseRevokeResponse)],
  ['/v3/lease/keepalive', method(rpc.LeaseService.leaseKeepAlive, rpc.LeaseKeepAliveResponse)],
  ['/v3/lease/timetolive', method(rpc.LeaseService.leaseTimeToLive, rpc.LeaseTimeToLiveResponse)],
  ['/v3/kv/lease/timetolive', method(rpc.LeaseService.leaseTimeToLive, rpc.LeaseTimeToLiveResponse)],
  ['/v3/lease/leases', method(rpc.LeaseService.leaseLeases, rpc.LeaseLeasesResponse)],
  ['/v3/kv/lease/leases', method(rpc.LeaseService.leaseLeases, rpc.LeaseLeasesResponse)],
  ['/v3/cluster/member/add', method(rpc.ClusterService.memberAdd, rpc.MemberAddResponse)],
  ['/v3/cluster/member/remove', method(rpc.ClusterService.memberRemove, rpc.MemberRemoveResponse)],
  ['/v3/cluster/member/update', method(rpc.ClusterService.memberUpdate, rpc.MemberUpdateResponse)],
  ['/v3/cluster/member/list', method(rpc.ClusterService.memberList, rpc.MemberListResponse)],
  ['/v3/cluster/member/promote', method(rpc.ClusterService.memberPromote, rpc.MemberPromoteResponse)],
  ['/v3/maintenance/alarm', method(rpc.MaintenanceService.alarm, rpc.AlarmResponse)],
  ['/v3/maintenance/status', method(rpc.MaintenanceService.status, rpc.StatusResponse)],
  ['/v3/maintenance/defragment', method(rpc.MaintenanceService.defragment, rpc.DefragmentResponse)],
  ['/v3/maintenance/hash', method(rpc.MaintenanceService.hash, rpc.HashResponse)],
  ['/v3/maintenance/hashkv', method(rpc.MaintenanceService.hashKv, rpc.HashKVResponse)],
  ['/v3/maintenance/snapshot', method(rpc.MaintenanceService.snapshot, rpc.SnapshotResponse)],
  ['/v3/maintenance/transfer-leadership', method(rpc.MaintenanceService.moveLeader, rpc.MoveLeaderResponse)],
  ['/v3/maintenance/downgrade', method(rpc.MaintenanceService.downgrade, rpc.DowngradeResponse)],
  ['/v3/auth/enable', method(rpc.AuthService.authEnable, rpc.AuthEnableResponse)],
  ['/v3/auth/disable', method(rpc.AuthService.authDisable, rpc.AuthDisableResponse)],
  ['/v3/auth/status', method(rpc.AuthService.authStatus, rpc.AuthStatusResponse)],
  ['/v3/auth/authenticate', method(rpc.AuthService.authenticate, rpc.AuthenticateResponse)],
  ['/v3/auth/user/add', method(rpc.AuthService.userAdd, rpc.AuthUserAddResponse)],
  ['/v3/auth/user/get', method(rpc.AuthService.userGet, rpc.AuthUserGetResponse)],
  ['/v3/auth/user/list', method(rpc.AuthService.userList, rpc.AuthUserListResponse)],
  ['/v3/auth/user/delete', method(rpc.AuthService.userDelete, rpc.AuthUserDeleteResponse)],
  ['/v3/auth/user/changepw', method(rpc.AuthService.userChangePassword, rpc.AuthUserChangePasswordResponse)],
  ['/v3/auth/user/grant', method(rpc.AuthService.userGrantRole, rpc.AuthUserGrantRoleResponse)],
  ['/v3/auth/user/revoke', method(rpc.AuthService.userRevokeRole, rpc.AuthUserRevokeRoleResponse)],
  ['/v3/auth/role/add', method(rpc.AuthService.roleAdd, rpc.AuthRoleAddResponse)],
  ['/v3/auth/role/get', method(rpc.AuthService.roleGet, { toJSON: roleJson })],
  ['/v3/auth/role/list', method(rpc.AuthService.roleList, rpc.AuthRoleListResponse)],
  ['/v3/auth/role/delete', method(rpc.AuthService.roleDelete, rpc.AuthRoleDeleteResponse)],
  ['/v3/auth/role/grant', method(rpc.AuthService.roleGrantPermission, rpc.AuthRoleGrantPermissionResponse)],
  ['/v3/auth/role/revoke', method(rpc.AuthService.roleRevokePermission, rpc.AuthRoleRevokePermissionResponse)],
  ['/v3/lock/lock', method(lock.LockService.lock, lock.LockResponse)],
  ['/v3/lock/unlock', method(lock.LockService.unlock, lock.UnlockResponse)],
  ['/v3/election/campaign', method(election.ElectionService.campaign, election.CampaignResponse)],
  ['/v3/election/proclaim', method(election.ElectionService.proclaim, election.ProclaimResponse)],
  ['/v3/election/leader', method(election.ElectionService.leader, election.LeaderResponse)],
  ['/v3/election/observe', method(election.ElectionService.observe, election.LeaderResponse)],
  ['/v3/election/resign', method(election.ElectionService.resign, election.ResignResponse)],
]);
