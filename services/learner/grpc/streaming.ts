import { PATIENCE_MS } from '../../../shared/rpc/server/backlog.ts';
import { GaveWay } from '../../../shared/rpc/server/limits.ts';
import type { Refusal } from '../../../shared/rpc/server/limits.ts';
import type { Stream } from '../../../shared/wire/calls.ts';

/** A message of `writeTo` that its caller has not taken yet. */
export interface Untaken {
  /** It has waited for so long that it must give way to others. */
  readonly isOverdue: () => boolean;
  /** Makes `writeTo` reject with UNAVAILABLE. `why`: what others need, and what its caller should do. */
  readonly giveUp: (limit: Refusal, why: string) => void;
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
      isOverdue: () => performance.now() - since > PATIENCE_MS,
      giveUp: (limit, why) => {
        untaken.delete(stream);
        const ms = (performance.now() - since).toFixed(0);
        reject(new GaveWay(limit, `a message of this stream was not taken for ${ms} ms, and ${why}`));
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
