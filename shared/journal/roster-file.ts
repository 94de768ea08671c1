/**
 * What an acceptor's disk keeps for R5 beside its journal: its roster, its starts, and what it remembers of others. It is a small file
 * with a journal.v1.RosterRecord.
 */
import { SynodError } from '../base/errors.ts';
import type { RosterState } from '../membership/introduction.ts';
import { EMPTY_ROSTER_STATE } from '../membership/introduction.ts';
import { REPLACE_DISK } from '../membership/refusals.ts';
import type { Disk } from '../base/disk.ts';
import { decodeRosterState, encodeRosterState } from '../wire/codec/introduction.ts';
import { prefixOf } from './parts.ts';
import { readSmallFile, writeSmallFile } from './small-file.ts';

const NAME = 'roster';

/**
 * Reads the roster of a configuration from the whole folder. It is durable before the acceptor takes part, so a missing one is DATA_LOSS if
 * the journal proves that (`tookPart`). Otherwise the folder is new, or is older than its roster, which the other acceptors will report (R5).
 */
export async function readRoster(disk: Disk, number = 1, tookPart = false): Promise<RosterState> {
  const name = prefixOf(number) + NAME;
  const state = await readSmallFile(disk, name, decodeRosterState);
  if (state === undefined && tookPart)
    throw new SynodError(
      'DATA_LOSS',
      `the file ${name} in the data folder is missing, although the journal holds promises or votes. If it was moved, put it back, but never an older copy. ${REPLACE_DISK}`,
    );
  return state ?? EMPTY_ROSTER_STATE;
}

/** Replaces the roster. It is durable when the promise resolves. */
export function writeRoster(disk: Disk, state: RosterState): Promise<void> {
  return writeSmallFile(disk, NAME, encodeRosterState(state));
}
