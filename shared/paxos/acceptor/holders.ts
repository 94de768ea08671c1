/** The learners that hold a log, as they have reported to an acceptor (R10). */
import type { LogRecord } from './log.ts';
import type { Holder } from './types.ts';

/** A faulty learner can greet with ever new disks, and have each forgotten (R14). */
const FORGOTTEN_MAX = 1_000;

/** Keeps only the latest disks. An older one gains nothing by that: it can report only after a greeting, and then counts again anyway. */
export function addForgotten(forgotten: Set<string>, disk: string): void {
  forgotten.add(disk);
  const [oldest = disk] = forgotten;
  if (forgotten.size > FORGOTTEN_MAX) forgotten.delete(oldest);
}

export function keyOf({ learner, disk }: Holder): string {
  return `${String(learner)} ${disk}`;
}

/** What was reported about a disk no longer counts, whichever learner named it. */
export function dropDisk(logs: Iterable<LogRecord>, disk: string): void {
  for (const { holders } of logs) for (const [key, each] of holders) if (each.disk === disk) holders.delete(key);
}

/** What this learner has reported about this disk no longer counts. */
export function dropHolder(logs: Iterable<LogRecord>, holder: Holder): void {
  const key = keyOf(holder);
  for (const { holders } of logs) holders.delete(key);
}

/** Why a disk must not be forgotten; undefined if `wanted` others hold all that the acceptor has dropped. */
export function whyNeeded(logs: Iterable<LogRecord>, disk: string, wanted: number): string | undefined {
  for (const { name, floor, holders } of logs) {
    const others = [...holders.values()].filter((each) => each.disk !== disk && each.held >= floor);
    if (floor > 0 && others.length < wanted)
      return (
        `forgetting learner disk ${disk} would leave fewer than ${String(wanted)} learner disks (trim.holders) known to hold log ` +
        `"${name}" below its floor, slot ${String(floor)}, which acceptors no longer keep; use --force only if that may be lost`
      );
  }
  return undefined;
}
