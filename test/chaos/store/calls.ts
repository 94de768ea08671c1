/** Sends gRPC calls to the store at one learner, and classifies the responses for the history. */
import { errorReader, messagesOf } from '#shared/client/errors.ts';
import { ClientError } from '#shared/client/index.ts';
import { securedBy } from '#shared/client/tls.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { CallTuning } from '#shared/rpc/tuning.ts';
import { LockService } from '#shared/wire/gen-store/etcd/lock.ts';
import { KVService, LeaseService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { LeaseKeepAliveResponse, ResponseHeader } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { StoreRequest, StoreResponse, CallResult } from '../../linear/store/history.ts';
import type { Crew, Member } from '../crew.ts';

/**
 * Matches the errors which mean that the store evaluated the request and refused it. Overload, a missing leader and
 * timeouts count as failures instead, like network errors.
 */
const REFUSAL = /^(?:etcdserver|mutex): (?!too many requests|no leader|request timed out)(.*)$/;

export function connectTo({ cluster }: Crew, { etcd = '' }: Member): Connection {
  return connect(etcd, { fromStatus: errorReader(etcd), secured: securedBy(cluster.tls) });
}

/** Sends one request and returns its outcome. `odd` is called for errors that no injected fault can explain. */
export async function ask(
  connection: Connection,
  request: StoreRequest,
  tuning: CallTuning,
  odd: (text: string) => void,
): Promise<CallResult> {
  try {
    const [header, response] = await send(connection, request, tuning);
    return { kind: 'answer', revision: Number(header?.revision ?? 0n), response };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    const [, reason] = REFUSAL.exec(error.message) ?? [];
    if (reason !== undefined) return { kind: 'refusal', reason };
    if (!EXPECTED.has(error.code)) odd(`${request.$case}: ${error.code}: ${error.message}`);
    return { kind: 'failure', outcome: error.outcome };
  }
}

/** The error codes that injected faults can cause. */
const EXPECTED: ReadonlySet<string> = new Set(['UNAVAILABLE', 'DEADLINE_EXCEEDED', 'RESOURCE_EXHAUSTED', 'ABORTED']);

type Answer = readonly [ResponseHeader | undefined, StoreResponse];

async function send(connection: Connection, request: StoreRequest, tuning: CallTuning): Promise<Answer> {
  switch (request.$case) {
    case 'range': {
      const value = await connection.unary(KVService.range, request.value, tuning);
      return [value.header, { $case: 'range', value }];
    }
    case 'put': {
      const value = await connection.unary(KVService.put, request.value, tuning);
      return [value.header, { $case: 'put', value }];
    }
    case 'deleteRange': {
      const value = await connection.unary(KVService.deleteRange, request.value, tuning);
      return [value.header, { $case: 'deleteRange', value }];
    }
    case 'txn': {
      const value = await connection.unary(KVService.txn, request.value, tuning);
      return [value.header, { $case: 'txn', value }];
    }
    case 'compaction':
      return [(await connection.unary(KVService.compact, request.value, tuning)).header, undefined];
    case 'leaseGrant': {
      const value = await connection.unary(LeaseService.leaseGrant, request.value, tuning);
      return [value.header, { $case: 'leaseGrant', value }];
    }
    case 'leaseRevoke':
      return [(await connection.unary(LeaseService.leaseRevoke, request.value, tuning)).header, undefined];
    case 'leaseKeepAlive':
      return renew(connection, request.value.ID, tuning);
    case 'lock': {
      const value = await connection.unary(LockService.lock, request.value, tuning);
      return [value.header, { $case: 'lock', value }];
    }
    case 'unlock':
      return [(await connection.unary(LockService.unlock, request.value, tuning)).header, undefined];
  }
}

async function renew(connection: Connection, ID: bigint, tuning: CallTuning): Promise<Answer> {
  const stream = connection.bidi(LeaseService.leaseKeepAlive, tuning);
  stream.end({ ID });
  for await (const value of messagesOf<LeaseKeepAliveResponse>(stream, connection))
    return [value.header, { $case: 'leaseKeepAlive', value }];
  throw new ClientError('UNAVAILABLE', 'the stream ended without an answer', 'unknown');
}
