/** A client of grpc-js that shares nothing with those of earlier tests. */
import { Client, credentials } from '@grpc/grpc-js';
import type { ChannelCredentials, ChannelOptions } from '@grpc/grpc-js';

/**
 * grpc-js shares connections by address, and a client that is closed in the turn of its first call goes on connecting for ever. If the
 * system gives that port to the server of a later test, a client that shared the connection would fail without trying.
 */
export function grpcClient(
  address: string,
  options: ChannelOptions = {},
  secured: ChannelCredentials = credentials.createInsecure(),
): Client {
  return new Client(address, secured, { ...options, 'grpc.use_local_subchannel_pool': 1 });
}
