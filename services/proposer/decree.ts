/** The core knows no kinds of entries, so it answers a decree with whatever slot 0 holds. That may be the first entry of a sequence. */
import { decodeEntry } from '../../shared/machine/entry.ts';
import type { Refused } from '../../shared/paxos/peers.ts';

/** The payload of a decree. Undefined for other entries, and for bytes that cannot be decoded: any client may have proposed them. */
export function decreeIn(entry: Uint8Array | undefined): Uint8Array | undefined {
  try {
    const value = entry === undefined ? undefined : decodeEntry(entry);
    return value?.kind === 'decree' ? value.payload : undefined;
  } catch {
    return undefined;
  }
}

/** What a decree is told if slot 0 holds something else. `retry`: it was sent before (R15). */
export function noDecree(log: string, retry: boolean): Refused {
  return {
    kind: 'refused',
    code: 'FAILED_PRECONDITION',
    message: `slot 0 of log "${log}" holds no decree: the log is a sequence; a decree needs a log of its own`,
    outcome: retry ? 'unknown' : 'none',
    leader: undefined,
  };
}
