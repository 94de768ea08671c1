/** Goal: `npm test` stays short, and names no file that is gone. Method: the list by which it chooses and orders its files. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import { ROOT, textOf } from './source.ts';

interface Files {
  readonly LONG: Readonly<Record<string, number>>;
  readonly USUAL: Readonly<Record<string, number>>;
  readonly secondsOf: (file: string) => number;
  readonly processesMax: (file: string) => number;
  readonly testFiles: (root: string, kind: 'usual' | 'long' | 'quick') => string[];
}

const files = (await import(new URL('../files.mjs', import.meta.url).href)) as Files;

/** Processor seconds. Of five minutes on two cores, a fresh clone needs one to install and build, and tests wait, too. */
const USUAL_SECONDS_MAX = 440;
const QUICK_SECONDS_MAX = 120;

const seconds = (of: readonly string[]): number => of.reduce((sum, file) => sum + files.secondsOf(file), 0);

describe('the kinds of test files', () => {
  test('name files that are there, each once', () => {
    const listed = [...Object.keys(files.LONG), ...Object.keys(files.USUAL)];
    expect(listed.filter((file) => !existsSync(join(ROOT, file)))).toEqual([]);
    expect(new Set(listed).size).toBe(listed.length);
  });

  test('hold every file: those of npm test and the long ones; the quick ones are among the first', () => {
    const [usual, long, quick] = (['usual', 'long', 'quick'] as const).map((kind) => files.testFiles(ROOT, kind));
    expect(long).toEqual(Object.keys(files.LONG).sort());
    expect(usual!.filter((file) => long!.includes(file))).toEqual([]);
    expect(quick!.filter((file) => !usual!.includes(file))).toEqual([]);
    expect(quick!.length).toBeGreaterThan(50);
  });

  test('leave npm test five minutes on two cores, and test:quick one', () => {
    expect(seconds(files.testFiles(ROOT, 'usual'))).toBeLessThan(USUAL_SECONDS_MAX);
    expect(seconds(files.testFiles(ROOT, 'quick'))).toBeLessThan(QUICK_SECONDS_MAX);
    // The control: all files together are far above that.
    expect(seconds(['usual', 'long'].flatMap((kind) => files.testFiles(ROOT, kind as 'usual')))).toBeGreaterThan(
      USUAL_SECONDS_MAX,
    );
  });

  test('leave a test of every rule to npm test', () => {
    const usual = files.testFiles(ROOT, 'usual');
    const rules = textOf(ROOT, 'docs/rules.md').split(/^## (?=R\d+ · )/m);
    const built = rules.slice(1).filter((rule) => !rule.includes('**Not built yet.**'));
    const without = built.flatMap((rule) => {
      const named = [...rule.matchAll(/`([a-z]+\/[\w/-]+)`/g)].map(([, name]) => `test/${String(name)}.test.ts`);
      return named.some((file) => usual.includes(file)) ? [] : [rule.slice(0, rule.indexOf('\n'))];
    });
    expect(built.length).toBeGreaterThanOrEqual(15);
    expect(without).toEqual([]);
  });

  test('let a file start fewer processes the shorter it must be', () => {
    const [quick, usual, long] = [
      'test/unit/paxos/ballot.test.ts',
      'test/e2e/start.test.ts',
      'test/sim/planted.test.ts',
    ];
    expect(files.processesMax(quick)).toBeLessThan(files.processesMax(usual));
    expect(files.processesMax(usual)).toBeLessThan(files.processesMax(long));
  });
});
