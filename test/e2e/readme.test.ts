/**
 * Goal: a newcomer can type the commands of the README and of the first pages in the order in which they stand. Method: each
 * command of a block with prompts is run by a shell, as it is written but for ports, process ids and the place of the programs.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { claimPortBase } from '../../services/local/layout.ts';
import type { PortClaim } from '../../services/local/layout.ts';
import { parsePage } from '../support/markdown.ts';
import { ROOT, built, eventually, scratch } from '../support/cluster.ts';

/** Only catches what hangs. */
const MS_MAX = 600_000;
jest.setTimeout(MS_MAX);

const PAGES = ['docs/start.md', 'README.md', 'docs/use/typescript.md'];
const TRIES_MAX = 10;
const blocks = PAGES.flatMap((path) => parsePage(readFileSync(join(ROOT, path), 'utf8')).blocks);
const { path: folder, remove } = scratch();
const clusters: { readonly child: ChildProcess; readonly out: () => string }[] = [];
let claims: PortClaim[] = [];

beforeAll(async () => {
  await built();
  for (const name of ['bin', 'node_modules']) symlinkSync(join(ROOT, name), join(folder, name));
  claims = [await claimPortBase()];
});
afterAll(async () => {
  for (const { child } of clusters) {
    const ended = new Promise((resolve) => child.once('close', resolve));
    if (child.exitCode === null && child.kill('SIGTERM')) await ended;
  }
  for (const claim of claims) await claim.release();
  remove();
});

/** The commands behind `$`, with the lines that they go on with. */
function typed(): string[] {
  return blocks
    .filter(({ language }) => language === 'console')
    .flatMap(({ lines }) =>
      lines.flatMap((line, at) => {
        if (!line.startsWith('$ ')) return [];
        let end = at;
        while (lines[end]?.endsWith('\\') === true) end++;
        const command = lines
          .slice(at, end + 1)
          .join('\n')
          .slice(2);
        return [command];
      }),
    );
}

/** What is written for the default ports and one day's processes, for the cluster of this test. */
function here(text: string): string {
  const [first = 0] = claims.map(({ base }) => base);
  return text
    .replaceAll(/127\.0\.0\.1:7(\d{3})/g, (_, port: string) => `127.0.0.1:${first + Number(port)}`)
    .replaceAll("'synod/client'", `'${ROOT}dist/shared/client/index.js'`)
    .replaceAll(
      /kill -9 \d+/g,
      () => `kill -9 ${/^ {2}proposer 1 .* (\d+)$/m.exec(clusters[0]?.out() ?? '')?.[1] ?? ''}`,
    );
}

function shell(command: string): { readonly child: ChildProcess; readonly out: () => string } {
  const env = { ...process.env, SYNOD_PORT_BASE: String(claims[0]?.base) };
  const child = spawn('sh', ['-c', `exec ${command}`], { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe'] });
  let out = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (out += text));
  return { child, out: () => out };
}

/** Runs a command to its end; again where this machine was too busy for the time that a command has. */
async function run(command: string): Promise<{ readonly code: number | null; readonly out: string }> {
  for (let tries = 1; ; tries++) {
    const { child, out } = shell(`sh -c ${quoted(command)}`);
    const code = await new Promise<number | null>((resolve) => child.once('close', resolve));
    if (code === 0 || !out().includes('DEADLINE_EXCEEDED') || tries === TRIES_MAX) return { code, out: out() };
  }
}

/** A start that was not ready in time, on a machine that is too busy, is made again: it goes on with the same data. */
async function start(): Promise<void> {
  for (let tries = 1; ; tries++) {
    const cluster = shell(`node ${join(ROOT, 'bin/synod.mjs')} start`);
    clusters.push(cluster);
    const isReady = (): boolean => cluster.out().includes('Synod is ready');
    await eventually('the start is ready or has failed', () => isReady() || cluster.child.exitCode !== null, MS_MAX);
    if (isReady()) return;
    if (!cluster.out().includes('was not ready within') || tries === TRIES_MAX)
      throw new Error(`npm start ended: ${cluster.out()}`);
    clusters.pop();
  }
}

test('the commands of the README and the first pages work in the order in which they stand', async () => {
  const program = blocks.find(({ language }) => language === 'ts');
  writeFileSync(join(folder, 'first.mjs'), here(program?.lines.join('\n') ?? ''));
  const commands = typed();
  expect(commands.length).toBeGreaterThan(10);
  await start();
  // Each command has a shell of its own, so the variables that earlier ones have exported are set again.
  let exported = '';
  for (const command of commands) {
    if (command.startsWith('export ')) exported += `${command}\n`;
    // The start page kills a proposer, and a person types more slowly than that one is started again.
    const { code, out } = await eventually('the proposer listens again', async () => {
      const ended = await run(exported + here(command));
      return !ended.out.includes('connect: connection refused') && ended;
    });
    expect({ command, out, code }).toEqual({ command, out, code: 0 });
  }
});

function quoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}
