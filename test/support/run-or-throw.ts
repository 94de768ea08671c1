import { spawnSync } from 'node:child_process';
import type { SpawnSyncOptions } from 'node:child_process';

export function runOrThrow(command: string, args: readonly string[], options: SpawnSyncOptions = {}): void {
  const { status, error, stdout, stderr } = spawnSync(command, args, { ...options, encoding: 'utf8' });
  // Maven reports its errors on standard output.
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed: ${error?.message ?? stdout + stderr}`);
}
