/** What an acceptor's disk keeps about configurations (R17): a small file with a journal.v1.ConfigurationRecord. */
import { SynodError } from '../base/errors.ts';
import { REPLACE_DISK } from '../membership/refusals.ts';
import { NO_CHANGE } from '../membership/successor.ts';
import type { ConfigurationState } from '../membership/successor.ts';
import type { Disk } from '../base/disk.ts';
import { decodeConfigurationState, encodeConfigurationState } from '../wire/codec/configuration.ts';
import { readSmallFile, writeSmallFile } from './small-file.ts';

const NAME = 'configurations';

/** The file is missing until a change is proposed. Rejects with DATA_LOSS if it is damaged. */
export async function readConfigurations(disk: Disk): Promise<ConfigurationState> {
  return (await readSmallFile(disk, NAME, decodeConfigurationState)) ?? NO_CHANGE;
}

/** Replaces the file. It is durable when the promise resolves. */
export function writeConfigurations(disk: Disk, state: ConfigurationState): Promise<void> {
  return writeSmallFile(disk, NAME, encodeConfigurationState(state));
}

export function lostConfigurationsError(): SynodError {
  return new SynodError(
    'DATA_LOSS',
    `the data folder has known a later configuration than the first, and its file ${NAME} names none. ${REPLACE_DISK}`,
  );
}
