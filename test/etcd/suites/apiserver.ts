/**
 * Runs tests of k8s.io/apiserver, each as a test of jest. They are compiled in a copy of that module, in which only the
 * package `testserver` is ours (go/testserver): where they would start an etcd, they get a new store of a real cluster.
 */
import { execFileSync, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { listens } from '#shared/rpc/listens.ts';
import { built, Harness, ROOT } from '../../support/cluster.ts';
import { started } from '../../support/examples.ts';
import { synodctl } from '../../support/synodctl.ts';
import { go, GO_MODULE } from './suite.ts';

/** Always the same, since Go's cache of compiled packages goes by their paths. */
const COPY = join(ROOT, 'node_modules', '.cache', 'synod-suites');

/** `name`: that of a package below pkg/storage. `chosen`: what the source of a test must contain for it to be run. */
export function testsOfApiserver(name: string, chosen = /./): void {
  const { Dir: original } = JSON.parse(go(GO_MODULE, 'mod', 'download', '-json', 'k8s.io/apiserver')) as {
    readonly Dir: string;
  };
  const folder = join(original, 'pkg', 'storage', name);
  let program: string;
  let stores: Stores | undefined;

  beforeAll(async () => {
    program = compile(original, name);
    await built();
    stores = await serveStores();
  });
  afterAll(() => stores?.stop());

  for (const each of testsIn(folder, chosen))
    test(each, async () => {
      const env = { ...process.env, SYNOD_STORES: stores?.url };
      const args = ['-test.v', '-test.timeout=15m', `-test.run=^${each}$`];
      const { lines, said, ended } = started(spawn(program, args, { cwd: folder, env }));
      if ((await ended) !== 0) throw new Error([...lines, said()].filter(isTelling).join('\n').slice(-10_000));
      expect(lines).toContainEqual(expect.stringContaining(`--- PASS: ${each} `));
    });
}

const isTelling = (line: string): boolean => !/^\s*(=== |--- PASS)/.test(line);

function testsIn(folder: string, chosen: RegExp): string[] {
  return readdirSync(folder)
    .filter((file) => file.endsWith('_test.go'))
    .flatMap((file) => readFileSync(join(folder, file), 'utf8').split(/^func /m))
    .filter((source) => chosen.test(source))
    .flatMap((source) => /^Test\w+(?=\(t \*testing\.T\))/.exec(source)?.[0] ?? []);
}

function compile(original: string, name: string): string {
  const module = join(COPY, 'apiserver');
  rmSync(COPY, { recursive: true, force: true });
  cpSync(GO_MODULE, COPY, { recursive: true });
  execFileSync('cp', ['-R', original, module]);
  execFileSync('chmod', ['-R', 'u+w', module]);
  cpSync(join(GO_MODULE, 'testserver/testserver.go'), join(module, 'pkg/storage/etcd3/testserver/test_server.go'));
  go(COPY, 'mod', 'edit', '-replace=k8s.io/apiserver=./apiserver');
  const quickly = ['-vet=off', '-gcflags=k8s.io/...=-N -l -dwarf=false', '-ldflags=-s -w'];
  const program = join(COPY, `${name}.test`);
  go(COPY, 'test', '-c', ...quickly, '-o', program, `k8s.io/apiserver/pkg/storage/${name}`);
  return program;
}

interface Stores {
  /** `/create` answers with the name of a new store and its addresses, and `/delete/NAME` deletes one. */
  readonly url: string;
  readonly stop: () => Promise<void>;
}

async function serveStores(): Promise<Stores> {
  // Each store takes another port, hundreds in all. So the learner has an address of loopback to itself.
  const listen = `127.${randomInt(1, 255)}.${randomInt(1, 255)}.1:12379`;
  const learner = ['--etcd-listen', listen, '--store-progress', '1s'];
  const harness = await Harness.start({ learners: 1, roleArguments: { learner } });
  const env = { SYNOD_PORT_BASE: String(harness.cluster.portBase) };
  let count = 0;

  async function answer(path: string): Promise<string> {
    const [, verb = '', name = `test-${++count}`] = path.split('/');
    const flags = verb === 'delete' ? ['--yes', '--json'] : ['--json'];
    const { code, out, err } = await synodctl('', ['store', verb, name, ...flags], { env, listens });
    if (code !== 0) throw new Error(err.join('\n'));
    const { urls = [] } = JSON.parse(out.join('')) as { readonly urls?: string[] };
    return `${name} ${urls.join()}`;
  }

  const server = createServer(({ url = '' }, response) => {
    answer(url).then(
      (text) => response.end(text),
      (error: unknown) => response.writeHead(500).end(String(error)),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop: () => (server.close(), harness.stop()),
  };
}
