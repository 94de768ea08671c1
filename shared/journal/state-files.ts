/**
 * The small files beside an acceptor's journal: the roster, with this acceptor's starts and its records of the others
 * (R5); the configurations (R17); and the marker of a refused disk.
 */
import { SynodError } from '#shared/base/errors.ts';
import type { RosterState } from '#shared/membership/introduction.ts';
import { EMPTY_ROSTER_STATE } from '#shared/membership/introduction.ts';
import { REPLACE_DISK } from '#shared/membership/refusals.ts';
import type { Disk } from '#shared/base/disk.ts';
import { decodeRosterState, encodeRosterState } from '#shared/wire/codec/introduction.ts';
import { prefixOf } from './parts.ts';
import { readSmallFile, writeSmallFile } from './small-file.ts';
import { NO_CHANGE } from '#shared/membership/successor.ts';
import type { ConfigurationState } from '#shared/membership/successor.ts';
import { decodeConfigurationState, encodeConfigurationState } from '#shared/wire/codec/configuration.ts';

const ROSTER = 'roster';

/**
 * Reads the roster of configuration `number`; `disk` is the whole directory, not a part. The roster is durable before
 * the acceptor first promises or votes, so a missing file is DATA_LOSS if the journal shows that it has (`tookPart`).
 * Otherwise the directory is either new, or rolled back to before its roster, which the other acceptors will detect
 * (R5).
 */
export async function readRoster(disk: Disk, number = 1, tookPart = false): Promise<RosterState> {
  const name = prefixOf(number) + ROSTER;
  const state = await readSmallFile(disk, name, decodeRosterState);
  if (state === undefined && tookPart)
    throw new SynodError(
      'DATA_LOSS',
      `the file ${name} in the data directory is missing, although the journal holds promises or votes. If it was moved, put it back, but never an older copy. ${REPLACE_DISK}`,
    );
  return state ?? EMPTY_ROSTER_STATE;
}

/** Replaces the roster. It is durable when the promise resolves. */
export function writeRoster(disk: Disk, state: RosterState): Promise<void> {
  return writeSmallFile(disk, ROSTER, encodeRosterState(state));
}

const CONFIGURATIONS = 'configurations';

/**
 * Reads the stored configurations (R17). The file does not exist until a change is proposed. Rejects with DATA_LOSS if
 * it is damaged.
 */
export async function readConfigurations(disk: Disk): Promise<ConfigurationState> {
  return (await readSmallFile(disk, CONFIGURATIONS, decodeConfigurationState)) ?? NO_CHANGE;
}

/** Replaces the file. It is durable when the promise resolves. */
export function writeConfigurations(disk: Disk, state: ConfigurationState): Promise<void> {
  return writeSmallFile(disk, CONFIGURATIONS, encodeConfigurationState(state));
}

export function lostConfigurationsError(): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the data directory has known a later configuration than the first, and its file ${CONFIGURATIONS} names none. ${REPLACE_DISK}`,
  );
}

const REFUSED = 'refused';
const REASON_BYTES_MAX = 4_096;

/**
 * Permanently marks a data directory that was found to be rolled back (R5). Each start increments the start number, and
 * may write a little before the member that can prove the rollback connects. Without the marker, repeated restarts
 * would overtake that proof, and the directory would pass the check. Only the file's existence matters, so it is made
 * durable before the text, for which a full disk may have no room.
 */
export async function markRefused(disk: Disk, reason: string): Promise<void> {
  const file = await disk.open(REFUSED, 'create');
  try {
    await disk.syncDirectory();
    await file.write(0, Buffer.from(reason));
    await file.sync();
  } finally {
    await file.close();
  }
}

/** Rejects with DATA_LOSS if `markRefused` has marked this directory. */
export async function requireUnrefused(disk: Disk): Promise<void> {
  if (!(await disk.list()).includes(REFUSED)) return;
  const file = await disk.open(REFUSED, 'read');
  try {
    const reason = Buffer.from(await file.read(0, Math.min(await file.size(), REASON_BYTES_MAX))).toString();
    throw new SynodError(
      'DATA_LOSS',
      `an earlier start found that this disk may lack promises or votes, and left the file ${REFUSED} in the data directory. Replace the disk; ` +
        `remove the file only if this is certainly its latest state and no copy of it has taken part in this cluster. That start said: ${reason}`,
    );
  } finally {
    await file.close();
  }
}
