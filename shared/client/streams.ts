/** Loops that end: by a signal, by `break`, or when they are disposed of, also while they wait for their next item. */
import { ClientError, abortedError } from './errors.ts';
import type { Outcome, Stream } from './types.ts';

/**
 * A controller that is also aborted by any of these signals, with its reason. Abort it at the end, so that they forget
 * it.
 */
export function linkedTo(...causes: readonly (AbortSignal | undefined)[]): AbortController {
  const controller = new AbortController();
  for (const cause of causes) {
    const follow = (): void => {
      controller.abort(cause?.reason);
    };
    const forget = (): void => cause?.removeEventListener('abort', follow);
    if (cause?.aborted === true) follow();
    if (controller.signal.aborted) break;
    cause?.addEventListener('abort', follow);
    controller.signal.addEventListener('abort', forget);
  }
  return controller;
}

/** Why a call ends whose signal was aborted. The signal of a lease, or of a closed client, has a cause to tell. */
export function cancellationError({ reason }: AbortSignal, outcome: Outcome): ClientError {
  return reason instanceof ClientError ? reason.withOutcome(outcome) : abortedError(outcome);
}

/**
 * The items of a generator, which begins with the first `next` and must end, or throw, once the signal that it gets is
 * aborted. Any of `causes` ends it.
 */
export function createStream<T>(
  causes: readonly (AbortSignal | undefined)[],
  items: (signal: AbortSignal) => AsyncIterable<T>,
): Stream<T> {
  const ending = new AbortController();
  async function* run(): AsyncGenerator<T, void, undefined> {
    const over = linkedTo(...causes, ending.signal);
    try {
      for await (const item of items(over.signal)) {
        if (over.signal.aborted) return;
        yield item;
      }
    } catch (error) {
      if (!over.signal.aborted) throw error;
    } finally {
      over.abort();
    }
  }
  const running = run();
  const end = (): Promise<IteratorResult<T, void>> => {
    // A generator would first wait for the item that it was asked for.
    ending.abort();
    return running.return();
  };
  const stream: Stream<T> = {
    next: () => running.next(),
    return: end,
    [Symbol.asyncIterator]: () => stream,
    [Symbol.asyncDispose]: async () => {
      await end();
    },
  };
  return stream;
}
