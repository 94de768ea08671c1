/** A grpc-js client that shares no connection with the clients of earlier tests. */
import { Client, credentials } from '@grpc/grpc-js';
import type { ChannelCredentials, ChannelOptions } from '@grpc/grpc-js';

/**
 * Creates a client with its own connection pool. By default grpc-js shares connections by address, and a client closed
 * in the same turn as its first call keeps reconnecting forever. If a later test's server got that port, a client
 * sharing the broken connection would fail without trying.
 */
export function grpcClient(
  address: string,
  options: ChannelOptions = {},
  secured: ChannelCredentials = credentials.createInsecure(),
): Client {
  return new Client(address, secured, { ...options, 'grpc.use_local_subchannel_pool': 1 });
}
