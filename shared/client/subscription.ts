/** A subscription that survives failures: it continues at another learner, and never returns a slot twice. */
import type { ClientReadableStream } from '@grpc/grpc-js';
import { realClock, realRandom } from '#shared/process/clock.ts';
import { Backoff } from '#shared/base/backoff.ts';
import { sleep } from '#shared/base/retry.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import type { Clock, Random } from '#shared/base/clock.ts';
import type { Header } from '#shared/wire/gen/synod/v1/common.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import type { SubscribeResponse } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { readEntry } from './entries.ts';
import { asClientError, closedError, isOtherCluster, messagesOf } from './errors.ts';
import type { ClientError } from './errors.ts';
import { Failures } from './failures.ts';
import { CONNECT_MS, reach } from './routes.ts';
import type { Routes } from './routes.ts';
import { linkedTo } from './streams.ts';
import type { Entry, SubscribeOptions } from './types.ts';

/**
 * A stream without messages counts as served only if it stays open for this many milliseconds. Receiving response
 * headers is not enough, because a learner also sends them before a refusal.
 */
const SERVED_MS = DEFAULT_TIMING.callMs;

export interface SubscriptionOptions extends SubscribeOptions {
  readonly routes: Routes;
  readonly header: Header;
  readonly log: string;
  readonly failFast: boolean;
  /**
   * How many milliseconds to keep trying while every address refuses the connection. With `failFast`, this applies
   * after the subscription has been served, and before that it fails at once. Without `failFast`, it applies only until
   * this client has reached a learner, and after that there is no limit.
   */
  readonly timeoutMs: number;
}

/**
 * Yields every entry from `from` on, in order, until the signal is aborted. Throws a ClientError if no learner can
 * serve the log, if it reaches a different cluster than its client's, or if the client is closed. At most one message
 * is read ahead, so a slow reader puts backpressure on the learner instead of filling this process's memory.
 */
export async function* subscription(options: SubscriptionOptions): AsyncGenerator<Entry, void, undefined> {
  const { routes, signal } = options;
  const over = linkedTo(routes.closed, signal);
  try {
    yield* entries({ ...options, signal: over.signal });
  } finally {
    over.abort();
  }
  if (!aborted(signal)) throw closedError('none');
}

async function* entries(options: SubscriptionOptions): AsyncGenerator<Entry, void, undefined> {
  const { routes, signal } = options;
  const pauses = new Pauses(options.onWaiting);
  const failures = new Failures(() => routes.size);
  let next = options.from ?? 0;
  /**
   * When the subscription lost its last learner; undefined while it has one. The time of the last message would not do,
   * because an idle log sends nothing.
   */
  let lostAt = (options.failFast ? -Infinity : realClock.now()) as number | undefined;
  const onServed = (): void => {
    failures.reset();
    lostAt = undefined;
  };
  while (!aborted(signal)) {
    const connection = routes.pick('');
    let stream: ClientReadableStream<SubscribeResponse> | undefined;
    try {
      await reach(connection, CONNECT_MS, signal);
      if (aborted(signal)) return;
      stream = open(connection, options, next).once('metadata', () => {
        routes.answered(connection);
        pauses.opened();
        onServed();
      });
      for await (const message of messagesOf(stream, connection)) {
        pauses.reset();
        onServed();
        for (const entry of message.entries) {
          if (aborted(signal)) return;
          // Only a faulty learner would repeat earlier entries, but hide them from the reader all the same.
          if (entry.slot < next) continue;
          next = entry.slot + 1;
          yield readEntry(entry);
        }
        next = Math.max(next, message.next);
      }
    } catch (error) {
      if (aborted(signal)) return;
      const last = asClientError(error, connection.address);
      failures.add(last, { connection });
      if (isOtherCluster(last)) routes.metOtherCluster(connection);
      lostAt ??= realClock.now();
      const isNobodyThere = failures.isNobodyThere && realClock.now() - lostAt > options.timeoutMs;
      const isOver =
        isOtherCluster(last) ||
        !failures.isRetryable(last) ||
        (isNobodyThere && (options.failFast || !routes.hasAnswered));
      // A stopped log or a different cluster ends this subscription. Still record the failure, so that the reader's
      // next subscription starts at another learner.
      if (!isOver || last.reason === 'log-stopped' || isOtherCluster(last)) routes.failed('', connection, last);
      if (isOver) throw isOtherCluster(last) && next > 0 ? withRestoreAdvice(last, next) : last;
      pauses.failed(last);
    } finally {
      stream?.cancel();
    }
    await sleep(realClock, pauses.next(), signal);
  }
}

/**
 * The growing pauses between failed attempts of a subscription. If the failures last, it calls `onWaiting` once with
 * the cause.
 */
export class Pauses {
  readonly #onWaiting: SubscribeOptions['onWaiting'];
  readonly #clock: Pick<Clock, 'now'>;
  readonly #backoff: Backoff;
  #openedAt = Infinity;
  /** When to call `onWaiting`. It is undefined while the subscription is served, and Infinity after the call. */
  #notifyAt: number | undefined;

  constructor(
    onWaiting: SubscribeOptions['onWaiting'],
    clock: Pick<Clock, 'now'> = realClock,
    random: Random = realRandom,
  ) {
    this.#onWaiting = onWaiting;
    this.#clock = clock;
    this.#backoff = new Backoff(DEFAULT_TIMING.backoffMsMin, DEFAULT_TIMING.backoffMsMax, random);
  }

  opened(): void {
    this.#openedAt = this.#clock.now();
  }

  reset(): void {
    this.#backoff.reset();
    this.#notifyAt = undefined;
  }

  failed(error: ClientError): void {
    this.#endAttempt();
    const now = this.#clock.now();
    this.#notifyAt ??= now + SERVED_MS;
    if (now < this.#notifyAt) return;
    this.#notifyAt = Infinity;
    this.#onWaiting?.(error);
  }

  /** Returns the next pause in milliseconds. */
  next(): number {
    this.#endAttempt();
    return this.#backoff.next();
  }

  #endAttempt(): void {
    if (this.#clock.now() - this.#openedAt >= SERVED_MS) this.reset();
    this.#openedAt = Infinity;
  }
}

/** Adds a warning to the error for a different cluster: the slots already read may hold other values there. */
function withRestoreAdvice(error: ClientError, next: number): ClientError {
  const advice = `Slots below ${next} may hold other values at ${error.address}: after a restore, subscribe at the latest from the end of the log that it printed`;
  return error.with({ message: `${error.message}. ${advice}`, outcome: 'none' });
}

function open(
  connection: Connection,
  options: SubscriptionOptions,
  from: number,
): ClientReadableStream<SubscribeResponse> {
  const { header, log, all, signal, routes } = options;
  // With this header, a learner that is partitioned from the acceptors ends the subscription, so that it moves to
  // another learner.
  const headers = routes.size > 1 ? { hasleader: 'true' } : {};
  const stream = connection.serverStream(
    LearnerServiceService.subscribe,
    { header, log, from, all: all ?? false },
    { headers },
  );
  const cancel = (): void => {
    stream.cancel();
  };
  signal?.addEventListener('abort', cancel, { once: true });
  stream.once('close', () => signal?.removeEventListener('abort', cancel));
  // The reading loop gets stream errors by itself. This listener keeps the error from our own `cancel`, after the loop
  // has ended, from crashing the process.
  stream.on('error', () => undefined);
  return stream;
}

function aborted(signal: AbortSignal | undefined): boolean {
  return signal?.aborted === true;
}
