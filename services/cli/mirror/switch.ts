/**
 * The flags that control the switch of `import --follow`. The switch is requested by creating a file, which a person
 * and a script can do equally well.
 */
import { existsSync } from 'node:fs';
import { access, constants } from 'node:fs/promises';
import { dirname, resolve } from 'node:path';
import { messageOf } from '../../../shared/base/errors.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { parseDuration } from '../context.ts';

export interface SwitchOptions {
  readonly follow?: boolean;
  readonly switchFile?: string;
  readonly quietTime?: string;
}

export interface Switch {
  readonly file: string;
  /** How long the source must see no writes or lease renewals before its state is installed. */
  readonly quietMs: number;
}

const QUIET_MS_MAX = 3_600_000;

/**
 * Parses the flags of the switch; returns undefined without `--follow`. An unusable switch file throws a UsageError
 * now, instead of failing later when the clients are already stopped.
 */
export async function parseSwitch({ follow, switchFile, quietTime }: SwitchOptions): Promise<Switch | undefined> {
  if (follow !== true) {
    if ((switchFile ?? quietTime) !== undefined) throw new UsageError('--switch-file and --quiet-time need --follow');
    return undefined;
  }
  const quietMs = parseDuration(quietTime ?? '2s', '--quiet-time', 1, QUIET_MS_MAX);
  const file = resolve(switchFile ?? 'synod.switch');
  if (existsSync(file))
    throw new UsageError(`${file} is there already, and would mean a switch: remove it, or give another --switch-file`);
  await access(dirname(file), constants.W_OK).catch((error: unknown) => {
    throw new UsageError(`--switch-file ${file} must be in a folder that can be written: ${messageOf(error)}`);
  });
  return { file, quietMs };
}
