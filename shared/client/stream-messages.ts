/** Messages of a stream of proposals. */
import type { ClientReadableStream, ServiceError } from '@grpc/grpc-js';
import type { Connection } from '../rpc/connection.ts';
import { Outcome } from '../wire/gen/synod/v1/common.ts';
import type { Proposals, ProposalsRefused } from '../wire/gen/synod/v1/proposer.ts';
import { codeOf } from '../wire/status.ts';
import { ClientError } from './errors.ts';
import { asClientError } from './retry.ts';

/** A message of proposals is complete with this many values or bytes. */
const VALUES_MAX = 500;
const BYTES_MAX = 256 * 1024;

export interface TakenProposals {
  /** Number of sequence numbers that were used. */
  readonly count: number;
  /** Undefined if none of them had a value any more. */
  readonly proposals: Proposals | undefined;
}

/** The first consecutive sequence numbers with a value, as one message. Numbers that have their answers are skipped. */
export function proposalsOf(
  numbers: readonly number[],
  valueOf: (sequence: number) => Uint8Array | undefined,
  acknowledged: number,
  retry: boolean,
  progress: boolean,
): TakenProposals {
  const payloads: Uint8Array[] = [];
  let firstSequence = 0;
  let bytes = 0;
  let count = 0;
  for (const sequence of numbers) {
    const value = valueOf(sequence);
    if (value === undefined) {
      if (payloads.length > 0) break;
    } else {
      if (payloads.length === 0) firstSequence = sequence;
      else if (sequence !== firstSequence + payloads.length || bytes + value.length > BYTES_MAX) break;
      payloads.push(value);
      bytes += value.length;
    }
    count++;
    if (payloads.length >= VALUES_MAX) break;
  }
  if (payloads.length === 0) return { count, proposals: undefined };
  return { count, proposals: { firstSequence, payloads, acknowledged, retry, progress } };
}

export function errorOfRefused({ code, message, outcome, leader }: ProposalsRefused, address: string): ClientError {
  const place = { address, leader: leader === '' ? undefined : leader };
  return new ClientError(codeOf(code), message, outcome === Outcome.OUTCOME_UNKNOWN ? 'unknown' : 'none', place);
}

/** Reports the end of a stream as an error, even if its status is OK. Only the first report counts. */
export function onEnd<T>(
  stream: ClientReadableStream<T>,
  connection: Connection,
  report: (error: ClientError) => void,
): void {
  const { address } = connection;
  stream.on('error', (error: ServiceError) => {
    report(asClientError(connection.errorOf(error), address));
  });
  stream.on('end', () => {
    // If the status is an error, an `error` event follows in the same turn.
    setImmediate(() => {
      report(new ClientError('UNAVAILABLE', `${address} ended the stream`, 'unknown', { address }));
    });
  });
}

/** The numbers from `from` on, below `end`. */
export function range(from: number, end: number): number[] {
  return Array.from({ length: Math.max(0, end - from) }, (_, at) => from + at);
}
