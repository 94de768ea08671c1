/**
 * Goal: the package works in a project that has never seen this repository, by `npm pack` in a fresh clone or from a git URL.
 * Method: it is installed into empty directories, with its dependencies from the registry. Programs there use it against a cluster that its own
 * `synod start` runs: the workers of the manual, bundles, and every example of the reference.
 */
import { spawn, spawnSync } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { buildSync } from 'esbuild';
import { claimPortBase } from '../../services/local/layout.ts';
import type { PortClaim } from '../../services/local/layout.ts';
import { VERSION } from '#shared/process/version.ts';
import { ROOT, built, eventually, scratch } from '../support/cluster.ts';
import { parsePage } from '../support/markdown.ts';

const { path: folder, remove } = scratch();
/** A git repository with the files of this one as they are now, committed or not. */
const origin = join(folder, 'origin.git');
const project = join(folder, 'packed');
const installed = join(project, 'node_modules/synod');
const children: ChildProcess[] = [];
let claim: PortClaim;

/** Without what npm has told this process about the repository. */
function environment(): NodeJS.ProcessEnv {
  const own = Object.entries(process.env).filter(([name]) => !/^npm_(package|lifecycle|config_local)/.test(name));
  return { ...Object.fromEntries(own), SYNOD_PORT_BASE: String(claim.base) };
}

function run(command: string, args: readonly string[], cwd = project): { code: number | null; out: string } {
  const { status, stdout, stderr } = spawnSync(command, args, {
    cwd,
    env: environment(),
    encoding: 'utf8',
    timeout: 500_000,
  });
  return { code: status, out: status === 0 ? stdout : stdout + stderr };
}

function outputOf(command: string, args: readonly string[], cwd = project): string {
  const { code, out } = run(command, args, cwd);
  if (code !== 0) throw new Error(`${command} ${args.join(' ')} ended with ${String(code)}:\n${out}`);
  return out;
}

function start(args: readonly string[], cwd = project): { readonly child: ChildProcess; readonly out: () => string } {
  const child = spawn(process.execPath, args, { cwd, env: environment(), stdio: ['ignore', 'pipe', 'pipe'] });
  children.push(child);
  let out = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (out += text));
  return { child, out: () => out };
}

async function stopChildren(): Promise<void> {
  for (const child of children.splice(0).reverse()) {
    if (child.exitCode !== null || child.signalCode !== null) continue;
    const ended = new Promise((resolve) => child.once('close', resolve));
    child.kill('SIGTERM');
    await ended;
  }
}

/** Resolves with what it has printed once it is ready. */
async function startCluster(cwd: string): Promise<string> {
  const { child, out } = start(['node_modules/.bin/synod', 'start'], cwd);
  await eventually('the start ends', () => out().includes('Press Ctrl-C') || child.exitCode !== null);
  expect(out()).toContain('Synod is ready');
  return out();
}

/** `started`: what `synod start` has printed. A user copies its line that puts synodctl on the PATH. */
function expectPutServed(cwd: string, started: string): void {
  const [path] = /export PATH=.*/.exec(started) ?? [];
  const kv = (...args: string[]): string =>
    outputOf('sh', ['-c', `${String(path)}; synodctl "$@"`, 'sh', 'kv', ...args, '--timeout', '120'], cwd);
  kv('put', 'installed', 'and served');
  expect(kv('get', 'installed')).toContain('and served');
}

function install(cwd: string, ...args: string[]): void {
  mkdirSync(cwd);
  writeFileSync(join(cwd, 'package.json'), '{ "name": "empty", "private": true }');
  outputOf('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund', ...args], cwd);
}

function filesIn(cwd: string): string[] {
  const files = readdirSync(join(cwd, 'node_modules/synod'), { recursive: true, encoding: 'utf8' });
  return files.filter((file) => !file.startsWith('node_modules')).sort();
}

function saved(name: string, text: string): string {
  writeFileSync(join(project, name), text);
  return name;
}

/** The programs of a page, with more time than the default of 5 s, which would let a busy machine decide a test. */
function programsOf(page: string): string[] {
  const { blocks } = parsePage(readFileSync(join(ROOT, page), 'utf8'));
  const programs = blocks.filter(({ language }) => language === 'js').map(({ lines }) => lines.join('\n'));
  return programs.map((code) => code.replaceAll('connect()', 'connect({ timeoutMs: 120_000 })'));
}

beforeAll(async () => {
  await built();
  claim = await claimPortBase();
  const git = (...args: string[]): string => outputOf('git', ['--git-dir', origin, '--work-tree', ROOT, ...args], ROOT);
  outputOf('git', ['init', '--bare', origin], folder);
  git('add', '--all');
  git(
    '-c',
    'user.name=test',
    '-c',
    'user.email=test@example.com',
    'commit',
    '--no-gpg-sign',
    '--no-verify',
    '-qm',
    'all',
  );
  outputOf('git', ['clone', origin, 'clone'], folder);
  const clone = join(folder, 'clone');
  const tarball = outputOf('npm', ['pack', '--prefer-offline'], clone).trim().split('\n').at(-1)!;
  // No dependency needs its install script.
  install(project, '--ignore-scripts', join(clone, tarball));
});

afterAll(async () => {
  await claim.release();
  remove();
});

describe('the installed package', () => {
  test('has no tests, sources, maps or tools of development', () => {
    const files = filesIn(project).filter((file) => !file.startsWith('docs/examples/bank/'));
    expect(files).toContain('dist/shared/client/index.d.ts');
    const OF_DEVELOPMENT = /(^|\/)test(\/|$)|\.test\.|(?<!\.d)\.ts$|\.map$|tsconfig|tsbuildinfo|eslint|prepare\.mjs/;
    expect(files.filter((file) => OF_DEVELOPMENT.test(file))).toEqual([]);
    const packages = readdirSync(join(project, 'node_modules'));
    expect(packages.filter((name) => /^(jest|typescript|eslint|prettier|ts-proto|esbuild|preact)$/.test(name))).toEqual(
      [],
    );
  });

  test('has every file that its manual links to', () => {
    const pages = filesIn(project).filter((file) => /^(docs|deploy)\/(?!internals).*\.md$/.test(file));
    const linked = pages.flatMap((page) =>
      parsePage(readFileSync(join(installed, page), 'utf8'))
        .links.filter(({ target }) => !/^(#|\w+:)/.test(target))
        .map(({ target }) => join(dirname(page), target.replace(/#.*/, ''))),
    );
    expect(linked).toEqual(expect.arrayContaining(['deploy/monitoring/README.md', 'docs/examples/go/README.md']));
    expect(linked.filter((file) => !existsSync(join(installed, file)))).toEqual([]);
  });

  test('has the units, alerts, dashboards and examples, and their programs run', () => {
    const paths = ['deploy/systemd', 'deploy/monitoring', 'docs/examples', ':!deploy/*.ts', ':!*.test.yaml'];
    const wanted = outputOf('git', ['ls-files', ...paths], join(folder, 'clone'))
      .trim()
      .split('\n');
    expect(filesIn(project)).toEqual(expect.arrayContaining(wanted));
    expect(run(join(installed, 'deploy/systemd/up.sh'), []).out).toContain('Usage: up.sh');
    expect(outputOf(process.execPath, [join(installed, 'docs/examples/python/cluster.mjs'), '--help'])).toContain(
      '--python',
    );
    cpSync(join(installed, 'docs/examples/bank'), join(project, 'bank'), { recursive: true });
    const program = "console.log(Object.keys((await import('./bank/bank-2.ts')).machines).join())";
    expect(outputOf(process.execPath, [saved('copied.mjs', program)])).toBe('bank\n');
  });

  test.each(['synod', 'synodctl'])('brings the command %s', (name) => {
    expect(outputOf(join(project, 'node_modules/.bin', name), ['--version'])).toContain(VERSION);
  });

  test('is loaded from CommonJS, and a program that has closed its embedded cluster ends', () => {
    const program = `
      const { startCluster } = require('synod/embedded');
      const { ClientError } = require('synod/client');
      require('synod/testing');
      startCluster().then(async (cluster) => {
        const synod = cluster.connect({ timeoutMs: 120_000 });
        await synod.store.put('greeting', 'hello');
        console.log((await synod.store.get('greeting')).text, typeof ClientError);
        await cluster.close();
      });`;
    expect(outputOf(process.execPath, [saved('required.cjs', program)])).toBe('hello function\n');
  });

  test('gives no way to its inner files', () => {
    const { out } = run(process.execPath, ['-e', "require('synod/dist/shared/paxos/ballot.js')"]);
    expect(out).toContain('ERR_PACKAGE_PATH_NOT_EXPORTED');
  });

  test('has types for ESM and CommonJS, which refuse a wrong call (negative control)', () => {
    const program = `
      import { connect } from 'synod/client';
      import { startCluster } from 'synod/embedded';
      import * as testing from 'synod/testing';
      export async function token(): Promise<number> {
        await using cluster = await startCluster();
        await using lock = await cluster.connect().lock(Object.keys(testing).join());
        return lock.token;
      }
      void connect().propose('log', 17);`;
    mkdirSync(join(project, 'types'));
    symlinkSync(join(ROOT, 'node_modules/@types/node'), join(project, 'types/node'));
    const flags = '--noEmit --strict --module nodenext --target es2022 --typeRoots types --types node'.split(' ');
    const files = [saved('typed.mts', program), saved('typed.cts', program)];
    const { out } = run(process.execPath, [join(ROOT, 'node_modules/@typescript/native/bin/tsc'), ...flags, ...files]);
    expect([...out.matchAll(/^(\S+)\((\d+),\d+\): error/gm)].map(([, file, line]) => [file, line])).toEqual([
      ['typed.cts', '10'],
      ['typed.mts', '10'],
    ]);
  });

  test('gives the machine of the manual its types, which refuse wrong inputs, results, values and events', () => {
    const { blocks } = parsePage(readFileSync(join(ROOT, 'docs/use/state-machines.md'), 'utf8'));
    const [bank, calls, events] = blocks
      .filter(({ language }) => language === 'ts')
      .map(({ lines }) => lines.join('\n'));
    const wrong = [
      "await machine.book({ account: 'ada', cents: '5' });",
      "const _text: string = await machine.book({ account: 'ada', cents: 5 });",
      'await machine.balance(5);',
      'await machine.rob();',
      "const _later: string = await synod.machine(second).book({ account: 'ada', cents: 5 });",
      "await synod.machine(defineMachine({ name: 'x', tables: {}, commands: {} })).rob();",
      'for await (const { event } of consumer) event.name;',
      "defineMachine({ name: 'x', tables: { a: z.int() }, commands: { b: { input: z.string(), apply: (tx, b) => tx.a.set(b, b) } } });",
    ];
    const start = "import { connect } from 'synod/client';\nconst synod = connect();";
    const right = [
      "const second = defineMachine({ ...bank.definition, version: 2, commands: { ...bank.definition.commands, ping: { input: z.void(), apply: (tx) => tx.accounts.get('a') ?? 0 } } });",
      "const _sum: number = (await synod.machine(second).book({ account: 'ada', cents: 5 })) + (await synod.machine(second).ping());",
      "(await synod.store.update<{ teas: number }>('stock', (stock = { teas: 0 }) => ({ teas: stock.teas + 1 }))).teas;",
    ];
    const program = [start, bank, calls, events, ...right, ...wrong.map((line) => `// @ts-expect-error\n${line}`)].join(
      '\n',
    );
    const flags = '--noEmit --strict --module nodenext --target esnext --typeRoots types --types node'.split(' ');
    const tsc = join(ROOT, 'node_modules/@typescript/native/bin/tsc');
    expect(run(process.execPath, [tsc, ...flags, saved('bank.mts', program)])).toEqual({ code: 0, out: '' });
  });
});

describe('with the cluster of synod start', () => {
  let started: string;
  beforeAll(async () => {
    started = await startCluster(project);
    expect(started).not.toContain('npm run');
  });
  afterAll(stopChildren);

  test('a put is served', () => {
    expectPutServed(project, started);
  });

  test.each([
    ['cjs', 'app.cjs'],
    ['esm', 'app.mjs'],
  ] as const)('a program that esbuild has bundled as %s runs without node_modules', (format, name) => {
    const program = `
      import { connect } from 'synod/client';
      const synod = connect({ timeoutMs: 120_000 });
      synod.store.put('bundled', '${format}').then(async () => {
        await synod.propose('bundled', '${format}');
        console.log((await synod.store.get('bundled')).text, 'require' in globalThis);
        synod.close();
      });`;
    const entryPoints = [join(project, saved('app.mjs', program))];
    const outfile = join(folder, name);
    expect(buildSync({ entryPoints, outfile, format, bundle: true, platform: 'node' }).warnings).toEqual([]);
    expect(outputOf(process.execPath, [outfile], folder)).toBe(`${format} false\n`);
  });

  test('one of the three workers of the manual leads, and another one after its death', async () => {
    const file = saved('worker.mjs', programsOf('docs/use/typescript.md')[0] ?? '');
    const workers = ['a', 'b', 'c'].map((name) => start([file, name]));
    const leading = (): typeof workers => workers.filter(({ out }) => out().includes(' leads'));
    const first = await eventually('a worker leads', () => leading()[0]);
    first.child.kill('SIGKILL');
    const second = await eventually('another worker leads', () => leading().find((each) => each !== first));
    const tokenOf = ({ out }: typeof first): number => Number(/token (\d+)/.exec(out())?.[1]);
    expect(tokenOf(second)).toBeGreaterThan(tokenOf(first));
  });

  test('synod console serves its page, which is packed with the licences of what it contains', async () => {
    const { child, out } = start(['node_modules/.bin/synod', 'console', '--listen', '127.0.0.1:0']);
    await eventually('the console runs', () => /The console is at \S+\n/.test(out()) || child.exitCode !== null);
    expect(out()).toContain('The console is at');
    const url = /The console is at (\S+)/.exec(out())![1]!;
    const page = join(installed, 'dist/services/console/static');
    const html = await (await fetch(url)).text();
    const linked = [...html.matchAll(/(?:src|href)="([^"]+)"/g)].map(([, name]) => name!);
    expect(linked).toContain('main.js');
    for (const name of linked)
      expect(await (await fetch(new URL(name, url))).text()).toBe(readFileSync(join(page, name), 'utf8'));
    expect(readFileSync(join(page, 'licences.txt'), 'utf8')).toMatch(/^preact \d[^]*Permission is hereby granted/m);
  });

  test('every example of the reference runs, and the program ends by itself', () => {
    const examples = programsOf('docs/reference/package.md').map((code, at) => saved(`example-${at}.mjs`, code));
    expect(examples.length).toBeGreaterThan(20);
    const program = `
      import { connect } from 'synod/client';
      for (const example of process.argv.slice(2)) {
        globalThis.synod = connect({ timeoutMs: 120_000 });
        await import('./' + example);
        await synod.close();
      }
      console.log('all ran');`;
    const runner = saved('examples.mjs', program);
    expect(outputOf(process.execPath, [runner, ...examples])).toMatch(/all ran\n$/);
    // The control: an example that fails is noticed.
    expect(run(process.execPath, [runner, saved('wrong.mjs', "await synod.propose('', '');")]).code).toBe(1);
  });
});

describe('installed from a git URL', () => {
  const fromGit = join(folder, 'from-git');
  beforeAll(() => {
    install(fromGit, `git+${pathToFileURL(origin).href}`);
  });
  afterAll(stopChildren);

  test('has the same files, starts a cluster and serves a put', async () => {
    expect(filesIn(fromGit)).toEqual(filesIn(project));
    expectPutServed(fromGit, await startCluster(fromGit));
  });
});

test('package.json denies the install script of every dependency that has one', () => {
  const read = (file: string): unknown => JSON.parse(readFileSync(join(ROOT, file), 'utf8'));
  const { packages } = read('package-lock.json') as { packages: Record<string, { hasInstallScript?: true }> };
  const names = Object.entries(packages).flatMap(([path, { hasInstallScript }]) =>
    hasInstallScript ? path.split('node_modules/').slice(-1) : [],
  );
  expect(read('package.json')).toHaveProperty('allowScripts', Object.fromEntries(names.map((name) => [name, false])));
});
