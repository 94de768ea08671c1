/** The learners that hold a log, as they have reported to an acceptor (R10). */
import type { LogRecord } from './log.ts';

/** What was reported about a disk no longer counts. */
export function dropDisk(logs: Iterable<LogRecord>, disk: string): void {
  for (const { holders } of logs) holders.delete(disk);
}

/** Why a disk must not be forgotten; undefined if `wanted` others hold all that the acceptor has dropped. */
export function whyNeeded(logs: Iterable<LogRecord>, disk: string, wanted: number): string | undefined {
  for (const { name, floor, holders } of logs) {
    const others = [...holders].filter(([other, { held }]) => other !== disk && held >= floor);
    if (floor > 0 && others.length < wanted)
      return (
        `forgetting learner disk ${disk} would leave fewer than ${wanted} learner disks (trim.holders) known to hold log ` +
        `"${name}" below its floor, slot ${floor}, which acceptors no longer keep; use --force only if that may be lost`
      );
  }
  return undefined;
}
