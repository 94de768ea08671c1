/** Helpers that install the programs in docs/examples as their READMEs describe, and run them. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, dirname, join } from 'node:path';
import { describe } from '@jest/globals';
import { ROOT } from './cluster.ts';
import { runOrThrow } from './run-or-throw.ts';
import type { Tools } from './tools.ts';

export const EXAMPLES = join(ROOT, 'docs', 'examples');

/**
 * Like `describe`, for tests that need a language's tools. If the tools are missing, the tests are skipped with a line
 * that names what to install. In CI they are never skipped.
 */
export function describeWith({ missing }: Tools, name: string, body: () => void): void {
  if (missing === undefined || process.env['CI'] !== undefined) return describe(name, body);
  process.stderr.write(`skipped: ${name}: ${missing}\n`);
  describe.skip(`${name} (skipped: ${missing})`, body);
}

/** Copies the Go example into a directory, compiles it, and returns the executable's path. */
export function compileGo(directory: string): string {
  const source = join(EXAMPLES, 'go');
  for (const file of ['client.go', 'main.go', 'go.mod', 'go.sum']) cpSync(join(source, file), join(directory, file));
  const options = { cwd: directory, env: { ...process.env, CGO_ENABLED: '0' } };
  runOrThrow(join(source, 'generate.sh'), [directory], options);
  runOrThrow('go', ['vet', '.'], options);
  runOrThrow('go', ['build'], options);
  return join(directory, 'synod-go-client');
}

/** Creates a virtual environment and installs the requirements.txt in `source`. Returns the interpreter's path. */
export function installPython(directory: string, source = join(EXAMPLES, 'python')): string {
  const python = join(directory, 'bin', 'python3');
  runOrThrow('python3', ['-m', 'venv', directory], { cwd: ROOT });
  runOrThrow(python, ['-m', 'pip', 'install', '-r', join(source, 'requirements.txt')]);
  return python;
}

/** Runs the Python examples, with their dependencies and generated protobuf code in a temporary directory. */
export class Python {
  readonly command: string;
  readonly env: NodeJS.ProcessEnv;
  readonly #directory = mkdtempSync(join(tmpdir(), 'synod-examples-'));
  readonly #running = new Set<ChildProcess>();

  constructor() {
    this.command = installPython(join(this.#directory, 'venv'));
    const PATH = [dirname(this.command), process.env['PATH']].join(delimiter);
    this.env = { ...process.env, PATH, PYTHONPATH: this.#directory, PYTHONDONTWRITEBYTECODE: '1' };
    runOrThrow(this.script('generate.sh'), [this.#directory], { env: this.env });
  }

  script(name: string): string {
    return join(EXAMPLES, 'python', name);
  }

  /** Starts a script. In the result, `lines` is its stdout and `said` returns its stderr. */
  start(name: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Started {
    const child = spawn(this.command, [this.script(name), ...args], { env: { ...this.env, ...env } });
    this.#running.add(child);
    return started(child, () => this.#running.delete(child));
  }

  /** Kills any scripts that still run, and removes the temporary directory. */
  remove(): void {
    for (const child of this.#running) child.kill('SIGKILL');
    rmSync(this.#directory, { recursive: true, force: true });
  }
}

export interface Started {
  readonly child: ChildProcess;
  readonly lines: readonly string[];
  readonly said: () => string;
  write(line: string): void;
  /** The exit code, null after a signal. */
  readonly ended: Promise<number | null>;
}

/** Runs a program to its end. */
export async function run(
  command: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = { ...process.env, PYTHONPATH: '', PYTHONDONTWRITEBYTECODE: '1' },
): Promise<{ readonly code: number | null; readonly out: string; readonly err: string }> {
  const { ended, lines, said } = started(spawn(command, args, { env }));
  return { code: await ended, out: lines.join('\n'), err: said() };
}

export function started(child: ChildProcess, onEnd: () => void = () => undefined): Started {
  const lines: string[] = [];
  let rest = '';
  let said = '';
  child.stdout?.setEncoding('utf8').on('data', (text: string) => {
    const parts = (rest + text).split('\n');
    rest = parts.pop() ?? '';
    lines.push(...parts);
  });
  child.stderr?.setEncoding('utf8').on('data', (text: string) => (said += text));
  child.stdin?.on('error', () => undefined);
  const ended = new Promise<number | null>((resolve, reject) => {
    child.on('error', reject);
    child.on('close', (code) => {
      onEnd();
      resolve(code);
    });
  });
  return { child, lines, said: () => said, write: (line) => child.stdin?.write(`${line}\n`), ended };
}
