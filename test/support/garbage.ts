import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

/** Forces a garbage collection. A WeakRef's target survives until the end of the event loop turn that last used it. */
export function collectGarbage(): void {
  setFlagsFromString('--expose-gc');
  (runInNewContext('gc') as () => void)();
}
