/**
 * Goal: the small programs of docs/learn/code are right, and their scripts can tell.
 * Method: each plays its scripts, as it is and with planted mistakes. Those in TypeScript also go through random schedules.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, test } from '@jest/globals';
import { transformSync } from '@swc/core';
import { play, type Program } from '../../docs/learn/code/typescript/play.ts';
import { ROOT, built, scratch } from '../support/cluster.ts';
import { differences, parsePage } from '../support/markdown.ts';
import { firstViolation, type Protocol } from './schedules.ts';
import { BASIC_MISTAKES, SCHEDULE_MISTAKES, type Edit } from './small-mistakes.ts';
import { describeWith } from '../support/examples.ts';
import { tools } from '../support/tools.ts';

const SEEDS = 2000;
const CODE = join(ROOT, 'docs/learn/code');
const TRIALS = join(CODE, 'scripts/trials.txt');
const REJECTED = /\nWRONG: the script expects .+\n$/;

const textOf = (path: string): string => readFileSync(join(CODE, path), 'utf8');

function planted(path: string, [right, wrong]: Edit): string {
  expect(textOf(path)).toContain(right);
  return textOf(path).replace(right, () => wrong);
}

async function load(protocol: Protocol, edit: Edit = ['', '']): Promise<Program> {
  const { code } = transformSync(planted(`typescript/${protocol}.ts`, edit), {
    jsc: { target: 'esnext', parser: { syntax: 'typescript' } },
  });
  return (await import(`data:text/javascript,${encodeURIComponent(code)}`)) as Program;
}

function run(command: string, ...args: string[]): { status: number | null; stdout: string; stderr: string } {
  const env = { ...process.env, PYTHONDONTWRITEBYTECODE: '1', CGO_ENABLED: '0' };
  const { status, stdout, stderr } = spawnSync(command, args, { cwd: ROOT, env, encoding: 'utf8' });
  return { status, stdout, stderr };
}

/** A player prints the answers of its program, so one that passes prints the script itself. */
const passed = (script: string): unknown => ({ status: 0, stdout: textOf(`scripts/${script}.txt`), stderr: '' });

describe('the small programs in TypeScript', () => {
  test('tell their stories, and Basic Paxos passes the trials', async () => {
    await built();
    const main = 'docs/learn/code/typescript/main.ts';
    expect(run(process.execPath, main)).toEqual(passed('basic'));
    expect(run(process.execPath, main, 'multi')).toEqual(passed('multi'));
    expect(run(process.execPath, main, 'fast')).toEqual(passed('fast'));
    expect(run(process.execPath, main, 'basic', TRIALS)).toEqual(passed('trials'));
    // The control: one program fails the script of another.
    expect(run(process.execPath, main, 'fast', TRIALS).status).toBe(1);
  });

  async function trials(edit: Edit): Promise<string> {
    let printed = '';
    play(await load('basic', edit), textOf('scripts/trials.txt'), (line) => (printed += `${line}\n`));
    return printed;
  }

  test.each(BASIC_MISTAKES)('the trials reject: $name', async ({ typescript }) => {
    expect(await trials(typescript)).toMatch(REJECTED);
  });

  test.each(['basic', 'multi', 'fast'] as const)(
    `%s is safe in ${SEEDS} random schedules, and makes progress after each`,
    async (protocol) => {
      expect(firstViolation(protocol, await load(protocol), SEEDS)).toBeUndefined();
    },
  );

  test.each(SCHEDULE_MISTAKES)('the same schedules find in %s: %s', async (protocol, _, kind, edit) => {
    expect(firstViolation(protocol, await load(protocol, edit), SEEDS)).toMatch(new RegExp(`^(${kind}): `));
  });

  test('the README shows what a mistake really prints, and says the same in both languages', async () => {
    const page = parsePage(textOf('README.md'));
    expect(await trials(BASIC_MISTAKES[0]!.typescript)).toContain(page.blocks.at(-1)!.lines.join('\n'));
    expect(differences(page, parsePage(textOf('README.zh-CN.md').replaceAll('../zh-CN/', '../en/')))).toEqual([]);
  });
});

const LANGUAGES = [
  {
    language: 'python',
    file: 'basic.py',
    command: 'python3',
    play: (folder: string, ...script: string[]) => run('python3', join(folder, 'play.py'), ...script),
  },
  {
    language: 'go',
    file: 'basic.go',
    command: 'go',
    play: (folder: string, ...script: string[]) =>
      run('go', 'run', join(folder, 'basic.go'), join(folder, 'play.go'), ...script),
  },
] as const;

for (const { language, file, command, play } of LANGUAGES) {
  describeWith(tools(command), `Basic Paxos in ${language}`, () => {
    const copy = scratch();
    afterAll(copy.remove);

    test('tells the story, and passes the trials', () => {
      expect(play(join(CODE, language))).toEqual(passed('basic'));
      expect(play(join(CODE, language), TRIALS)).toEqual(passed('trials'));
    });

    test.each(BASIC_MISTAKES.filter((mistake) => language in mistake))('the trials reject: $name', (mistake) => {
      cpSync(join(CODE, language), copy.path, { recursive: true });
      writeFileSync(join(copy.path, file), planted(`${language}/${file}`, mistake[language]!));
      const { status, stdout } = play(copy.path, TRIALS);
      expect(stdout).toMatch(REJECTED);
      expect(status).toBe(1);
    });
  });
}
