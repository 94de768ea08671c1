/** Async iterators that a signal, `break` or disposal can end, even while they are waiting for their next item. */
import { ClientError, abortedError } from './errors.ts';
import type { Outcome, Stream } from './types.ts';

/**
 * Creates an AbortController that also aborts, with the same reason, when any of these signals does. Abort it when
 * done, to remove its listeners from them.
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

/**
 * Returns the error for a call whose signal was aborted. The signal of a lease or of a closed client carries a
 * ClientError with the cause, which is then used.
 */
export function cancellationError({ reason }: AbortSignal, outcome: Outcome): ClientError {
  return reason instanceof ClientError ? reason.withOutcome(outcome) : abortedError(outcome);
}

/**
 * Wraps a generator in a Stream that any of the `causes` ends. The generator starts at the first `next`, and must
 * return or throw once the signal passed to it is aborted.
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
    // Abort first: `return` on a generator would otherwise wait for a pending `next` to finish.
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
