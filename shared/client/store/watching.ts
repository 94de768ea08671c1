/** Watches keys for past and future changes, and resumes at another address after a failure. */
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { hasReason } from '#shared/base/errors.ts';
import { sleep } from '#shared/base/retry.ts';
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { realClock } from '#shared/process/clock.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { ClientError, CompactedError, messagesOf } from '../errors.ts';
import { callBackoff } from '../retry.ts';
import { cancellationError, linkedTo } from '../streams.ts';
import type { Event } from '#shared/wire/gen-store/etcd/kv.ts';
import { WatchCreateRequest, WatchService } from '#shared/wire/gen-store/etcd/rpc.ts';
import type { WatchRequest, WatchResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { within } from '../waiting.ts';
import { WITH_LEADER } from './client.ts';
import type { StoreClient } from './client.ts';
import type { Span } from './keys.ts';
import { endedWatchError } from './errors.ts';

export interface WatchOptions {
  /** The first revision; 0 means from now on. */
  readonly from: bigint;
  /** The watch ends once all changes up to this revision have been delivered. */
  readonly until?: bigint;
  /** Whether each event includes the previous value of its key. Default false. */
  readonly prevKv?: boolean;
  readonly signal: AbortSignal;
}

/**
 * Milliseconds between progress requests for a watch with `until`. They must be repeated, because etcd ignores them
 * until the watch has caught up.
 */
const ASK_MS = 2 * DEFAULT_TIMING.heartbeatMs;
/**
 * Milliseconds between progress requests for a watch without an end. They keep its resume revision recent: resuming
 * from a change long ago would find that revision compacted.
 */
const ASK_IDLE_MS = 2 * DEFAULT_TIMING.tickMs;
/**
 * The maximum number of open watches per client. R14: each watch is a stream, and a connection carries 1,024 streams.
 * If watches took them all, lease renewals and other calls would wait forever.
 */
export const WATCHES_MAX = 400;
const TOO_MANY = `this client has ${String(WATCHES_MAX)} watches open (the limit), and each waiter for a lock has one: watch a prefix instead of many keys, or use a second client`;

/** The number of open watches of each client. */
const watches = new WeakMap<StoreClient, number>();

type FollowOptions = Omit<WatchOptions, 'until'> & { readonly lostMsMax?: number };

/**
 * Yields every change from a revision on exactly once, from whichever address answers. It ends only by throwing: when
 * the signal is aborted or the client is closed, with a CompactedError, on a permanent refusal, or when no address has
 * served it for `lostMsMax`.
 */
export async function* follow(
  client: StoreClient,
  span: Span,
  options: FollowOptions,
): AsyncGenerator<Event, never, undefined> {
  for await (const events of followRevisions(client, span, options)) yield* events;
  throw new Error('a watch has ended without an error');
}

/** Like `follow`, but yields batches of events. A revision is never split across batches, and a batch may be empty. */
export async function* followRevisions(
  client: StoreClient,
  span: Span,
  options: FollowOptions,
): AsyncGenerator<Event[], never, undefined> {
  const count = watches.get(client) ?? 0;
  if (count >= WATCHES_MAX) throw new ClientError('RESOURCE_EXHAUSTED', TOO_MANY, 'none');
  watches.set(client, count + 1);
  const over = linkedTo(options.signal, client.closed);
  const { signal } = over;
  const backoff = callBackoff();
  let { from } = options;
  try {
    // `lostMsMax` counts from the loss of the watch, not from its last event, because an idle watch receives none.
    for (let lostAt: number | undefined; !signal.aborted;) {
      try {
        for await (const { created, events, header } of watch(client, span, { ...options, from, signal })) {
          lostAt = undefined;
          // The creation response does not reset the backoff, because a learner may end a watch right after creating
          // it.
          if (!created) backoff.reset();
          const upTo = events.at(-1)?.kv?.modRevision ?? header?.revision ?? 0n;
          // The creation response carries the current revision, but comes before any older changes. So it advances
          // `from` only for a watch from now on.
          if (created ? from === 0n : upTo >= from) from = upTo + 1n;
          yield events;
        }
      } catch (error) {
        if (isAborted(signal)) break;
        lostAt ??= performance.now();
        const isOver = performance.now() - lostAt > (options.lostMsMax ?? Infinity);
        if (!(error instanceof ClientError) || !client.recover(error, error.address) || isOver) throw error;
        await sleep(realClock, backoff.next(), signal);
      }
    }
    throw cancellationError(signal, 'none');
  } catch (error) {
    // A watch has no effect on the store, so its outcome is always none.
    throw error instanceof ClientError ? error.withOutcome('none') : error;
  } finally {
    watches.set(client, (watches.get(client) ?? 1) - 1);
    over.abort();
  }
}

function isAborted(signal: AbortSignal): boolean {
  return signal.aborted;
}

/**
 * Waits for the first change after a revision. Returns undefined if that revision is compacted, in which case a change
 * may have been missed.
 */
export async function nextChange(
  client: StoreClient,
  span: Span,
  revision: bigint,
  signal: AbortSignal,
): Promise<Event | undefined> {
  try {
    for await (const event of follow(client, span, { from: revision + 1n, signal })) return event;
  } catch (error) {
    if (!(error instanceof CompactedError)) throw error;
  }
  return undefined;
}

/**
 * Runs one watch stream at the current address, without retries. Throws a ClientError if the stream breaks or ends too
 * early, and a CompactedError if `from` is compacted.
 */
export async function* watch(
  client: StoreClient,
  span: Span,
  { from, until, prevKv = false, signal }: WatchOptions,
): AsyncGenerator<WatchResponse, void, undefined> {
  const connection = await within({ signal }, () => client.connection()).catch((error: unknown) => {
    if (error instanceof ClientError) client.failed(error);
    throw error;
  });
  const stream: ClientDuplexStream<WatchRequest, WatchResponse> = connection.bidi(WatchService.watch, {
    headers: WITH_LEADER,
  });
  // The reading loop gets stream errors by itself. This listener keeps an error from crashing the process when no loop
  // is reading.
  stream.on('error', () => undefined);
  // Ask for fragments, because otherwise a response may exceed the size limit of a gRPC message.
  const create = WatchCreateRequest.fromPartial({ ...span, startRevision: from, prevKv, fragment: true });
  stream.write({ requestUnion: { $case: 'createRequest', value: create } });
  const asking = askForProgress(client, connection, stream, until !== undefined);
  // Clean up on abort, not only in `finally`: the consumer may never resume this generator, and the timer would keep
  // the process alive.
  const cancel = (): void => {
    asking.stop();
    stream.cancel();
  };
  if (signal.aborted) cancel();
  signal.addEventListener('abort', cancel);
  let events: Event[] = [];
  try {
    for await (const response of messagesOf<WatchResponse>(stream, connection)) {
      asking.onAnswer();
      client.checkStore(connection, response);
      if (response.compactRevision > 0n) throw new CompactedError(Number(response.compactRevision));
      if (response.canceled) throw endedWatchError(response.cancelReason);
      // Ignore a progress response that arrives between the fragments of a revision.
      if (response.events.length === 0 && events.length > 0) continue;
      events = events.concat(response.events);
      // Yield only after the last fragment. A fragment may end inside a revision, and a broken watch can resume only at
      // the start of one.
      if (response.fragment) continue;
      yield { ...response, events };
      const isProgress = !response.created && events.length === 0;
      events = [];
      if (until !== undefined && isProgress && (response.header?.revision ?? 0n) >= until) return;
    }
    const { address } = connection;
    throw new ClientError('UNAVAILABLE', `${address} ended the watch`, 'none', { address });
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof ClientError && hasReason(error, 'log-stopped', 'other-store'))
      client.failed(error, connection);
    throw error;
  } finally {
    signal.removeEventListener('abort', cancel);
    cancel();
  }
}

/**
 * Sends progress requests periodically until `stop` is called. It cancels a watch without an end if that should resume
 * on another connection.
 */
function askForProgress(
  client: StoreClient,
  connection: Connection,
  stream: ClientDuplexStream<WatchRequest, WatchResponse>,
  hasEnd: boolean,
): { readonly onAnswer: () => void; readonly stop: () => void } {
  let silenceTimer: NodeJS.Timeout | undefined;
  const leaveIfSilent = async (): Promise<void> => {
    if (await client.shouldLeave(connection)) stream.cancel();
  };
  const ask = (): void => {
    // Follow the client's other calls to a new address: they notice a silent learner long before a ping does. A lock
    // waiter that stayed here would block everyone behind it.
    if (!hasEnd && client.hasLeft(connection.address)) stream.cancel();
    else stream.write({ requestUnion: { $case: 'progressRequest', value: {} } });
    if (!hasEnd) silenceTimer = setTimeout(() => void leaveIfSilent(), DEFAULT_TIMING.roundMs);
  };
  if (hasEnd) ask();
  const timer = setInterval(ask, hasEnd ? ASK_MS : ASK_IDLE_MS);
  return {
    onAnswer() {
      clearTimeout(silenceTimer);
    },
    stop() {
      clearInterval(timer);
      clearTimeout(silenceTimer);
    },
  };
}
