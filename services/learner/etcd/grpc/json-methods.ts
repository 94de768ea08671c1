/** The paths of etcd's JSON gateway, with the method behind each and its messages. */
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import type { JsonValue } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { DESCRIPTORS } from '#shared/wire/gen-store/etcd/descriptors.ts';
import * as election from '#shared/wire/gen-store/etcd/election.ts';
import * as lock from '#shared/wire/gen-store/etcd/lock.ts';
import * as rpc from '#shared/wire/gen-store/etcd/rpc.ts';
import { encodeAsJson } from './json-answer.ts';
import { encodeJsonRequest } from './json-request.ts';

export interface JsonMethod {
  /** The method's gRPC path. */
  readonly path: string;
  /** Converts a JSON request to protobuf bytes. */
  readonly read: (json: JsonValue) => Uint8Array;
  /** Converts a protobuf response to JSON text, in one or more buffers. */
  readonly write: (response: Buffer) => Buffer[];
}

const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, Buffer.from(DESCRIPTORS, 'base64')));

/** Builds the JSON converters for a method of a generated gRPC service. */
function method({ path }: { readonly path: string }): JsonMethod {
  const [, service = '', name] = path.split('/');
  const found = registry.getService(service)?.methods.find((each) => each.name === name);
  if (found === undefined) throw new Error(`${path} has no descriptor: run npm run gen`);
  return {
    path,
    read: (json) => encodeJsonRequest(found.input, json),
    write: (bytes) => encodeAsJson(found.output, bytes),
  };
}

export const METHODS: ReadonlyMap<string, JsonMethod> = new Map([
  ['/v3/kv/range', method(rpc.KVService.range)],
  ['/v3/kv/put', method(rpc.KVService.put)],
  ['/v3/kv/deleterange', method(rpc.KVService.deleteRange)],
  ['/v3/kv/txn', method(rpc.KVService.txn)],
  ['/v3/kv/compaction', method(rpc.KVService.compact)],
  ['/v3/watch', method(rpc.WatchService.watch)],
  ['/v3/lease/grant', method(rpc.LeaseService.leaseGrant)],
  ['/v3/lease/revoke', method(rpc.LeaseService.leaseRevoke)],
  ['/v3/kv/lease/revoke', method(rpc.LeaseService.leaseRevoke)],
  ['/v3/lease/keepalive', method(rpc.LeaseService.leaseKeepAlive)],
  ['/v3/lease/timetolive', method(rpc.LeaseService.leaseTimeToLive)],
  ['/v3/kv/lease/timetolive', method(rpc.LeaseService.leaseTimeToLive)],
  ['/v3/lease/leases', method(rpc.LeaseService.leaseLeases)],
  ['/v3/kv/lease/leases', method(rpc.LeaseService.leaseLeases)],
  ['/v3/cluster/member/add', method(rpc.ClusterService.memberAdd)],
  ['/v3/cluster/member/remove', method(rpc.ClusterService.memberRemove)],
  ['/v3/cluster/member/update', method(rpc.ClusterService.memberUpdate)],
  ['/v3/cluster/member/list', method(rpc.ClusterService.memberList)],
  ['/v3/cluster/member/promote', method(rpc.ClusterService.memberPromote)],
  ['/v3/maintenance/alarm', method(rpc.MaintenanceService.alarm)],
  ['/v3/maintenance/status', method(rpc.MaintenanceService.status)],
  ['/v3/maintenance/defragment', method(rpc.MaintenanceService.defragment)],
  ['/v3/maintenance/hash', method(rpc.MaintenanceService.hash)],
  ['/v3/maintenance/hashkv', method(rpc.MaintenanceService.hashKv)],
  ['/v3/maintenance/snapshot', method(rpc.MaintenanceService.snapshot)],
  ['/v3/maintenance/transfer-leadership', method(rpc.MaintenanceService.moveLeader)],
  ['/v3/maintenance/downgrade', method(rpc.MaintenanceService.downgrade)],
  ['/v3/auth/enable', method(rpc.AuthService.authEnable)],
  ['/v3/auth/disable', method(rpc.AuthService.authDisable)],
  ['/v3/auth/status', method(rpc.AuthService.authStatus)],
  ['/v3/auth/authenticate', method(rpc.AuthService.authenticate)],
  ['/v3/auth/user/add', method(rpc.AuthService.userAdd)],
  ['/v3/auth/user/get', method(rpc.AuthService.userGet)],
  ['/v3/auth/user/list', method(rpc.AuthService.userList)],
  ['/v3/auth/user/delete', method(rpc.AuthService.userDelete)],
  ['/v3/auth/user/changepw', method(rpc.AuthService.userChangePassword)],
  ['/v3/auth/user/grant', method(rpc.AuthService.userGrantRole)],
  ['/v3/auth/user/revoke', method(rpc.AuthService.userRevokeRole)],
  ['/v3/auth/role/add', method(rpc.AuthService.roleAdd)],
  ['/v3/auth/role/get', method(rpc.AuthService.roleGet)],
  ['/v3/auth/role/list', method(rpc.AuthService.roleList)],
  ['/v3/auth/role/delete', method(rpc.AuthService.roleDelete)],
  ['/v3/auth/role/grant', method(rpc.AuthService.roleGrantPermission)],
  ['/v3/auth/role/revoke', method(rpc.AuthService.roleRevokePermission)],
  ['/v3/lock/lock', method(lock.LockService.lock)],
  ['/v3/lock/unlock', method(lock.LockService.unlock)],
  ['/v3/election/campaign', method(election.ElectionService.campaign)],
  ['/v3/election/proclaim', method(election.ElectionService.proclaim)],
  ['/v3/election/leader', method(election.ElectionService.leader)],
  ['/v3/election/observe', method(election.ElectionService.observe)],
  ['/v3/election/resign', method(election.ElectionService.resign)],
]);
