/** Runs programs and reads files relative to the repository's root. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../../', import.meta.url));

export const fileOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

export interface Ran {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

export async function attempt([program = '', ...args]: readonly string[], input = ''): Promise<Ran> {
  const child = spawn(program, args, { cwd: ROOT });
  // Ignore EPIPE if the program exits without reading its input. The exit code reports any failure.
  child.stdin.on('error', () => undefined).end(input);
  const [out, err] = await Promise.all([text(child.stdout), text(child.stderr), once(child, 'close')]);
  return { code: child.exitCode, out, err };
}

/** Runs a command and returns its stdout. If the command fails, rejects with the end of its output. */
export async function run(command: readonly string[], input?: string): Promise<string> {
  const { code, out, err } = await attempt(command, input);
  if (code !== 0) throw new Error(`${command.join(' ')}\n${out.slice(-4_000)}${err.slice(-4_000)}`);
  return out;
}
