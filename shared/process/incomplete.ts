/**
 * A restore marks the folder of each member until all of them are complete. After kill -9 or a loss of power, they could otherwise start
 * as a cluster that lacks logs, or gives fencing tokens again.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '../base/errors.ts';
import { INCOMPLETE } from '../journal/index.ts';

export function isIncomplete(folder: string): boolean {
  return existsSync(join(folder, INCOMPLETE));
}

/** Throws FAILED_PRECONDITION if the folder of a member is marked. */
export function requireComplete(folder: string): void {
  if (isIncomplete(folder))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `a cluster restore has not finished ${folder}. Unless it still runs, delete all that it made in its --into, and restore again`,
    );
}
