/** Renews leases. Each round of renewals uses a short-lived stream of its own. */
import type { Connection } from '#shared/rpc/connection.ts';
import type { CallTuning } from '#shared/rpc/tuning.ts';
import { LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { ClientError, messagesOf } from '../errors.ts';
import type { StoreClient } from './client.ts';

/** Renews leases, and returns the new time to live of each in seconds, or 0 for a lease that has expired. */
export function renewLeases(client: StoreClient, ids: readonly bigint[], timeoutMs: number): Promise<number[]> {
  return client.using((connection) => renewOn(connection, ids, { timeoutMs }), true);
}

/** Makes one attempt of `renewLeases` on the given connection. */
export async function renewOn(connection: Connection, ids: readonly bigint[], tuning: CallTuning): Promise<number[]> {
  const stream = connection.bidi(LeaseService.leaseKeepAlive, tuning);
  const cancel = (): void => {
    stream.cancel();
  };
  tuning.signal?.addEventListener('abort', cancel);
  try {
    for (const ID of ids) stream.write({ ID });
    stream.end();
    const answers: number[] = [];
    for await (const { TTL } of messagesOf<LeaseKeepAliveResponse>(stream, connection)) answers.push(Number(TTL));
    if (answers.length === ids.length) return answers;
    const { address } = connection;
    throw new ClientError('UNAVAILABLE', `${address} ended a renewal without an answer`, 'unknown', { address });
  } finally {
    tuning.signal?.removeEventListener('abort', cancel);
  }
}
