/** Runs `synodctl` in this process, with a fresh cluster directory for each test. */
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { afterEach, beforeEach } from '@jest/globals';
import { run } from '../../services/cli/program.ts';
import { factsOf } from '#shared/ops/cert/read.ts';
import type { Facts } from '#shared/ops/cert/read.ts';
import type { ClusterRecord } from '#shared/ops/directory/record.ts';

export const listsAt = (host: string, ids = '1-3'): string[] =>
  ['acceptors', 'proposers', 'learners'].flatMap((list, at) => [`--${list}`, `${ids}=${host}:7${at + 1}01`]);
export const LISTS = listsAt('node-*.invalid');

export async function ctl(...args: string[]): Promise<{ code: number; said: string }> {
  let said = '';
  const say = (line: string): void => void (said += `${line}\n`);
  const code = await run(args, {
    ...{ out: say, err: say, env: {}, piped: false },
    input: (async function* () {})(),
    listens: async () => false,
    signal: new AbortController().signal,
  });
  return { code, said };
}

export function initDirectory() {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'synod-init-'));
  });
  afterEach(() => {
    rmSync(dir, { recursive: true });
  });
  const pathOf = (...names: string[]): string => join(dir, ...names);
  const read = (file: string): string => readFileSync(pathOf(file), 'utf8');
  const record = (): ClusterRecord => JSON.parse(read('init.json')) as ClusterRecord;
  const all = (): Record<string, string> => {
    const files = readdirSync(dir, { recursive: true, withFileTypes: true }).filter((each) => each.isFile());
    const paths = files.map(({ parentPath, name }) => relative(dir, join(parentPath, name)));
    return Object.fromEntries(paths.map((path) => [path, read(path)]));
  };
  return {
    ...{ pathOf, read, record, all },
    init: (...args: string[]): ReturnType<typeof ctl> => ctl('init', '--dir', dir, '--no-wait', ...args),
    facts: (name: string): Facts => factsOf(new X509Certificate(read(`${name}/tls.crt`))),
    mark: (more: object): void => writeFileSync(pathOf('init.json'), JSON.stringify({ ...record(), ...more })),
    changedBy: async (action: () => Promise<unknown>): Promise<string[]> => {
      const before = all();
      await action();
      return Object.entries(all())
        .flatMap(([path, text]) => (before[path] === text ? [] : path))
        .sort();
    },
  };
}
