/** Why a log could not be copied from another learner. */
import { SynodError } from '../../shared/base/errors.ts';
import type { CatchUpHeader } from '../../shared/wire/gen/synod/v1/learner.ts';
import type { Copy } from './copy/parts.ts';

/** What a learner answers that has no more of the log, or only what is damaged. */
const LACKING: ReadonlySet<string> = new Set(['NOT_FOUND', 'OUT_OF_RANGE', 'FAILED_PRECONDITION']);

export function isLacking(error: unknown): boolean {
  return error instanceof SynodError && LACKING.has(error.code);
}

export function behindError({ log, to }: CatchUpHeader, copy: Copy): SynodError {
  return new SynodError(
    'UNAVAILABLE',
    `${copy.from} has log "${log}" without damage, but only below slot ${to}. It is copied once that learner has caught up: keep its disk, and give it space if it needs more. If it cannot catch up, see docs/runbooks/log-stopped.md`,
  );
}

export function noSpaceError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `a copy of log "${log}" does not fit beside the old one on this learner's disk. Give the disk more space; or check that the other learners are ready, stop this one, move its data folder off the disk and start it`,
  );
}

export function tooLargeError(log: string): SynodError {
  return new SynodError(
    'RESOURCE_EXHAUSTED',
    `a copy of log "${log}" does not fit on this learner's disk: give the disk more space`,
  );
}
