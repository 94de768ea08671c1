/** For tools that write a learner's replica outside of a learner. */
import type { Replica } from '../replica.ts';
import { unwrapCommitError } from './data-file.ts';

/** Runs `fill` on the replica and then closes it. Rejects if a commit fails. */
export async function fillAndClose<T>(store: Replica, fill: (store: Replica) => Promise<T>): Promise<T> {
  // A failed commit, as on a full disk, may surface only as an unhandled rejection, while the promises that wait for
  // the commit or for `close` never settle. So race both against that rejection.
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();
  failed.catch(() => undefined);
  const onRejection = (error: unknown): void => {
    void unwrapCommitError(error).then(fail);
  };
  process.on('unhandledRejection', onRejection);
  try {
    return await Promise.race([failed, fill(store)]);
  } finally {
    await Promise.race([failed, store.close()]).finally(() => process.off('unhandledRejection', onRejection));
  }
}
