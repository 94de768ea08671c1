/** How a mirror is told to switch: by a file, which a person and a script can create alike, from wherever it runs. */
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
  /** How long the source must be left alone before its state is installed. */
  readonly quietMs: number;
}

const QUIET_MS_MAX = 3_600_000;

/** Undefined without `--follow`. Throws UsageError for what would go wrong only when the clients are stopped. */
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
