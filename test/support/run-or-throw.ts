import { spawnSync } from 'node:child_process';
import type { SpawnSyncOptions } from 'node:child_process';

export function runOrThrow(command: string, args: readonly string[], options: SpawnSyncOptions = {}): void {
  const { status, error, stderr } = spawnSync(command, args, { ...options, encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')} failed: ${error?.message ?? stderr}`);
}
