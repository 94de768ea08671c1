/** Sets V8 up for a role: a long-lived program with a small heap, whose work is spread over many functions. */
import { setFlagsFromString } from 'node:v8';

export function tuneEngine(): void {
  // Large values lie outside the heap but count towards its growth, so a small heap would be collected whole every few writes.
  setFlagsFromString('--heap-growing-percent=300');
  // By default, every 64 MB of buffers that outlive the young space cause a full collection, however large the heap is. With an index
  // of millions of keys, those would take most of a learner's time.
  setFlagsFromString('--external-memory-accounted-in-global-limit');
  // Most functions run once for each batch. By default they would stay slow for minutes under a light load, and then all take
  // the slow compiler's time at once.
  setFlagsFromString('--invocation-count-for-feedback-allocation=2');
  setFlagsFromString('--invocation-count-for-maglev=50');
  setFlagsFromString('--invocation-count-for-turbofan=30000');
}
