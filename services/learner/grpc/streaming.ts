import type { Stream } from '../../../shared/wire/calls.ts';
import { SynodError } from '../../../shared/base/errors.ts';
import { DEFAULT_TIMING } from '../../../shared/base/timing.ts';

/** A message of `writeTo` that its caller has not taken yet. */
export interface Untaken {
  /** It has waited for so long that it must give way to others. */
  readonly isOverdue: () => boolean;
  /** Makes `writeTo` reject with UNAVAILABLE. `why`: what others need, and what its caller should do. */
  readonly giveUp: (limit: string, why: string) => void;
}

const untaken = new WeakMap<object, Untaken>();

export function untakenOf(stream: object): Untaken | undefined {
  return untaken.get(stream);
}

/**
 * Writes one message. Resolves with true when the stream has room for more, and with false if the caller is gone. At most one message
 * per stream waits in memory, however slow its reader is (R14). Rejects only by `Untaken.giveUp`.
 */
export function writeTo<T>(stream: Stream<T>, message: T): Promise<boolean> {
  if (stream.send(message)) return Promise.resolve(true);
  if (stream.isCancelled) return Promise.resolve(false);
  const since = performance.now();
  let resolve: (isSent: boolean) => void;
  const sent = new Promise<boolean>((given, reject) => {
    resolve = given;
    untaken.set(stream, {
      isOverdue: () => performance.now() - since > DEFAULT_TIMING.stallMs / 2,
      giveUp: (_limit, why) => {
        untaken.delete(stream);
        const ms = (performance.now() - since).toFixed(0);
        reject(new SynodError('UNAVAILABLE', `a message of this stream was not taken for ${ms} ms, and ${why}`));
      },
    });
  });
  const settle = (isSent: boolean): void => {
    stream.offCancelled(gone);
    untaken.delete(stream);
    resolve(isSent);
  };
  const gone = (): void => {
    settle(false);
  };
  stream.onCancelled(gone);
  stream.onDrain = () => settle(true);
  return sent;
}
