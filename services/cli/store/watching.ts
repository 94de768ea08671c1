/** The changes of keys, as they come or as they are still stored. */
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { ClientError } from '../../../shared/client/index.ts';
import { messagesOf } from '../../../shared/client/errors.ts';
import type { Event } from '../../../shared/wire/gen-store/etcd/kv.ts';
import { WatchCreateRequest, WatchService } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { WatchRequest, WatchResponse } from '../../../shared/wire/gen-store/etcd/rpc.ts';
import type { StoreClient } from './client.ts';
import type { Span } from './keys.ts';

export interface WatchOptions {
  /** 0: from now on. */
  readonly from: bigint;
  /** Ends once everything up to this revision was told. */
  readonly until?: bigint;
  readonly signal: AbortSignal;
}

/** The watch began at a revision that was compacted. */
export class CompactedError extends Error {
  /** The first revision that can be read. */
  readonly revision: bigint;

  constructor(revision: bigint) {
    super(`the revisions below ${String(revision)} are compacted: what happened there cannot be read any more`);
    this.revision = revision;
  }
}

/** How often a store is asked whether it has told everything: etcd does not answer while it has not. Milliseconds. */
const ASK_MS = 200;

/** Throws a ClientError when the stream breaks or ends too early, and a CompactedError. */
export async function* watch(
  client: StoreClient,
  span: Span,
  { from, until, signal }: WatchOptions,
): AsyncGenerator<WatchResponse, void, undefined> {
  const connection = await client.connection();
  const stream: ClientDuplexStream<WatchRequest, WatchResponse> = connection.bidi(WatchService.watch);
  // Errors reach the loop that reads the stream. Without a loop, they would end the process.
  stream.on('error', () => undefined);
  const cancel = (): void => {
    stream.cancel();
  };
  if (signal.aborted) cancel();
  signal.addEventListener('abort', cancel);
  // Without fragments, an answer may be larger than a message of gRPC.
  const create = WatchCreateRequest.fromPartial({ ...span, startRevision: from, fragment: true });
  stream.write({ requestUnion: { $case: 'createRequest', value: create } });
  const ask = (): void => {
    stream.write({ requestUnion: { $case: 'progressRequest', value: {} } });
  };
  if (until !== undefined) ask();
  const timer = until === undefined ? undefined : setInterval(ask, ASK_MS);
  let events: Event[] = [];
  try {
    for await (const response of messagesOf<WatchResponse>(stream, connection)) {
      if (response.compactRevision > 0n) throw new CompactedError(response.compactRevision);
      if (response.canceled)
        throw new ClientError('ABORTED', `the store ended the watch: ${response.cancelReason}`, 'none');
      events = events.concat(response.events);
      // A fragment may end within a revision, and a watch that breaks there can only go on at the start of one.
      if (response.fragment) continue;
      yield { ...response, events };
      const isProgress = !response.created && events.length === 0;
      events = [];
      if (until !== undefined && isProgress && (response.header?.revision ?? 0n) >= until) return;
    }
    const { address } = connection;
    throw new ClientError('UNAVAILABLE', `${address} ended the watch`, 'none', { address });
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    clearInterval(timer);
    signal.removeEventListener('abort', cancel);
    cancel();
  }
}
