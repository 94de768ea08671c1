/** For tools that write a learner's replica outside of a learner. */
import type { Replica } from '../replica.ts';
import { reasonOf } from './data-file.ts';

/** Fills the store, and closes it. */
export async function fillAndClose<T>(store: Replica, fill: (store: Replica) => Promise<T>): Promise<T> {
  // A commit that fails, as on a full disk, is heard of only so: what waits for it in LMDB may never end, nor does the closing then.
  const { promise: failed, reject: fail } = Promise.withResolvers<never>();
  failed.catch(() => undefined);
  const hear = (error: unknown): void => {
    void reasonOf(error).then(fail);
  };
  process.on('unhandledRejection', hear);
  try {
    return await Promise.race([failed, fill(store)]);
  } finally {
    await Promise.race([failed, store.close()]).finally(() => process.off('unhandledRejection', hear));
  }
}
