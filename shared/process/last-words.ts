/** Why a process ended, for whoever started it: one sentence, where a log is many lines. */
import { closeSync, constants, openSync, writeSync } from 'node:fs';

/**
 * Kubernetes shows what a container leaves here as the message of its end. The file is there in each of its containers, and nowhere
 * else (`terminationMessagePath`).
 */
const TERMINATION_LOG = '/dev/termination-log';
/** Kubernetes shows no more. */
const BYTES_MAX = 4_096;

/** Leaves the reason for the end of this process. Never waits, never fails. */
export function leaveReason(reason: string, file = TERMINATION_LOG): void {
  try {
    const fd = openSync(file, constants.O_WRONLY | constants.O_TRUNC | constants.O_NONBLOCK);
    writeSync(fd, Buffer.from(reason).subarray(0, BYTES_MAX));
    closeSync(fd);
  } catch {
    // Nobody asks there; the log says it, too.
  }
}
