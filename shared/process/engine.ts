/** Tunes V8 for a role: a long-lived program with a small heap, whose work is spread over many functions. */
import { setFlagsFromString } from 'node:v8';

export function tuneEngine(): void {
  // Large values are stored outside the heap but count towards its growth. With the default factor, a small heap would
  // get a full collection every few writes.
  setFlagsFromString('--heap-growing-percent=300');
  // By default, every 64 MB of buffers that outlive the young space cause a full collection, however large the heap is. With an index
  // of millions of keys, those would take most of a learner's time.
  setFlagsFromString('--external-memory-accounted-in-global-limit');
  // Optimize with the fast compiler (Maglev) early, and with the slow one (TurboFan) late. Most functions run once per
  // batch, so by default they would stay unoptimized for minutes under a light load, and then all reach TurboFan at
  // once.
  setFlagsFromString('--invocation-count-for-feedback-allocation=2');
  setFlagsFromString('--invocation-count-for-maglev=50');
  setFlagsFromString('--invocation-count-for-turbofan=30000');
}
