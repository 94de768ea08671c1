/** The changes of keys, as they come or as they are still stored. */
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { hasReason } from '../../base/errors.ts';
import { sleep } from '../../base/retry.ts';
import type { ClientDuplexStream } from '@grpc/grpc-js';
import { realClock } from '../../process/clock.ts';
import type { Connection } from '../../rpc/connection.ts';
import { ClientError, CompactedError, messagesOf } from '../errors.ts';
import { callBackoff } from '../retry.ts';
import { cancellationError, linkedTo } from '../streams.ts';
import type { Event } from '../../wire/gen-store/etcd/kv.ts';
import { WatchCreateRequest, WatchService } from '../../wire/gen-store/etcd/rpc.ts';
import type { WatchRequest, WatchResponse } from '../../wire/gen-store/etcd/rpc.ts';
import { within } from '../waiting.ts';
import { WITH_LEADER } from './client.ts';
import type { StoreClient } from './client.ts';
import type { Span } from './keys.ts';
import { endedWatchError } from './errors.ts';

export interface WatchOptions {
  /** 0: from now on. */
  readonly from: bigint;
  /** Ends once everything up to this revision was told. */
  readonly until?: bigint;
  /** Whether each event has the key as it was before. Default false. */
  readonly prevKv?: boolean;
  readonly signal: AbortSignal;
}

/** How often a store is asked whether it has told everything: etcd does not answer while it has not. Milliseconds. */
const ASK_MS = 2 * DEFAULT_TIMING.heartbeatMs;
/**
 * The same for a watch without an end. One that goes on from its last change, long ago, would find that revision
 * compacted.
 */
const ASK_IDLE_MS = 2 * DEFAULT_TIMING.tickMs;
/**
 * Each watch is a stream, and a connection carries 1,024. With all of them taken, renewals and calls would wait for
 * ever (R14).
 */
export const WATCHES_MAX = 400;
const TOO_MANY = `this client has ${String(WATCHES_MAX)} watches open (the limit), and each waiter for a lock has one: watch a prefix instead of many keys, or use a second client`;

/** How many each client has open. */
const watches = new WeakMap<StoreClient, number>();

type FollowOptions = Omit<WatchOptions, 'until'> & { readonly lostMsMax?: number };

/**
 * Every change from a revision on, once, at whichever address answers. It ends only by an error: once the signal is
 * aborted or the client is closed, with a CompactedError, with a refusal, or when no address has served it for
 * `lostMsMax`.
 */
export async function* follow(
  client: StoreClient,
  span: Span,
  options: FollowOptions,
): AsyncGenerator<Event, never, undefined> {
  for await (const events of followRevisions(client, span, options)) yield* events;
  throw new Error('a watch has ended without an error');
}

/** The same in lists, each of which has any number of whole revisions. */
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
    // The time limit runs from the loss of a watch: an idle one hears nothing, however long it is served.
    for (let lostAt: number | undefined; !signal.aborted;) {
      try {
        for await (const { created, events, header } of watch(client, span, { ...options, from, signal })) {
          lostAt = undefined;
          // A learner may end a watch right after it has created it.
          if (!created) backoff.reset();
          const upTo = events.at(-1)?.kv?.modRevision ?? header?.revision ?? 0n;
          // The answer to the creation names the present revision, before the earlier changes are told.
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
    // A watch changes nothing.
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
 * Waits for the first change after a revision. Undefined if that revision is compacted, so that there may have been
 * one.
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

/** Throws a ClientError when the stream breaks or ends too early, and a CompactedError. */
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
  // Errors reach the loop that reads the stream. Without a loop, they would end the process.
  stream.on('error', () => undefined);
  // Without fragments, an answer may be larger than a message of gRPC.
  const create = WatchCreateRequest.fromPartial({ ...span, startRevision: from, prevKv, fragment: true });
  stream.write({ requestUnion: { $case: 'createRequest', value: create } });
  const asking = askForProgress(client, connection, stream, until !== undefined);
  // At once, because a loop that is busy elsewhere may never come back, and the timer would keep the process alive.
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
      // No progress can be told of a revision that is half sent.
      if (response.events.length === 0 && events.length > 0) continue;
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
    if (signal.aborted) return;
    if (error instanceof ClientError && hasReason(error, 'log-stopped', 'other-store'))
      client.failed(error, connection);
    throw error;
  } finally {
    signal.removeEventListener('abort', cancel);
    cancel();
  }
}

/** Asks until `stop` is called. A watch without an end is cancelled if it should go on over another connection. */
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
    // Other calls notice a silent learner long before a ping does. A waiter that stayed there would hold up all who are
    // behind it.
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
