/**
 * The flags that control the switch of `import --follow`. The switch is requested by creating a file, which a person
 * and a script can do equally well.
 */
import { existsSync } from 'node:fs';
import { access, constants } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { messageOf } from '#shared/base/errors.ts';
import { UsageError } from '#shared/base/usage.ts';
import { syntax } from '../flags.ts';
import type { FlagsOf } from '../flags.ts';
import { duration } from '../parse.ts';

export interface Switch {
  readonly file: string;
  /** How long the source must see no writes or lease renewals before its state is installed. */
  readonly quietMs: number;
}

const QUIET_MS_MAX = 3_600_000;

export const SWITCH_FLAGS = syntax()
  .option('--follow', 'keep a hidden copy up to date, and install it, with the passwords, when you switch')
  .option('--switch-file <file>', 'with --follow: switch when this file is created (default synod.switch)')
  .option(
    '--quiet-time <duration>',
    'with --follow: switch only after the etcd has had no write and no lease renewal for this long (default 2s)',
    duration('--quiet-time', 1, QUIET_MS_MAX),
  );

/**
 * Parses the flags of the switch; returns undefined without `--follow`. An unusable switch file throws a UsageError
 * now, instead of failing later when the clients are already stopped.
 */
export async function parseSwitch({
  follow,
  switchFile,
  quietTime,
}: FlagsOf<typeof SWITCH_FLAGS>): Promise<Switch | undefined> {
  if (follow !== true) {
    if ((switchFile ?? quietTime) !== undefined) throw new UsageError('--switch-file and --quiet-time need --follow');
    return undefined;
  }
  const quietMs = quietTime ?? 2_000;
  const file = resolve(switchFile ?? 'synod.switch');
  if (existsSync(file))
    throw new UsageError(`${file} is there already, and would mean a switch: remove it, or give another --switch-file`);
  await access(dirname(file), constants.W_OK).catch((error: unknown) => {
    throw new UsageError(`--switch-file ${file} must be in a directory that can be written: ${messageOf(error)}`);
  });
  return { file, quietMs };
}
