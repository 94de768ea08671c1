/** Imports point strictly down (ARCHITECTURE.md, The layers), `import type` counts, and no file imports itself by way of others. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { describe, expect, test } from '@jest/globals';
import type { Import } from '../support/source.ts';
import { ROOT, filesOf, importsOf, isTypeScript, textOf } from '../support/source.ts';

/** The folders of shared/, from the bottom up. Each may import those on the lines before its own. */
const LAYERS = [
  ['base'],
  ['paxos', 'machine'],
  ['membership'],
  ['wire'],
  ['journal', 'kv', 'trace', 'reconfiguration'],
  ['process'],
  ['replica', 'rpc'],
  ['host'],
  ['client'],
  ['backup'],
  ['ops'],
];
const BELOW: Readonly<Record<string, readonly string[]>> = Object.fromEntries(
  LAYERS.flatMap((line, at) => line.map((room) => [room, LAYERS.slice(0, at).flat()])),
);

/** What a room may import from outside the repository. Rooms that are missing may import anything that is installed. */
const OUTSIDE: Readonly<Record<string, RegExp>> = {
  base: /^node:crypto$|^sorted-btree$/,
  paxos: /^$/,
  machine: /^$/,
  membership: /^$/,
  kv: /^$/,
  journal: /^node:zlib$/,
  wire: /^@bufbuild\/protobuf(\/.*)?$|^@grpc\/grpc-js$/,
};

/** What a local cluster and `synod node` may import of other services: all but their programs, and nothing of synodctl. */
const LAUNCHED = /^services\/(?!cli\/)\w+\/(?!main\.ts)/;

const API = 'services/console/api/';
const TRANSLATION = 'shared/base/translation.ts';
const PAGE = 'services/console/page/';
/** What is bundled into the page. An installed package does not have them, so no server may need them. */
const OF_THE_PAGE = /^preact(\/|$)/;

/** The page runs in a browser and the rest in Node. They share only `api/` and the translation mechanism. */
function consoleFault({ from, to, local }: Import): string | undefined {
  if (from.startsWith(API)) return to.startsWith(API) ? undefined : `${from} imports ${to}: api imports only api`;
  const isOfThePage = local ? to.startsWith(PAGE) : OF_THE_PAGE.test(to);
  if (!from.startsWith(PAGE)) return isOfThePage ? `${from} imports ${to}: only the page may` : undefined;
  const isAllowed = isOfThePage || to === 'diff' || to === TRANSLATION || to.startsWith(API);
  return isAllowed
    ? undefined
    : `${from} imports ${to}: the page imports only api, page, ${TRANSLATION}, preact and diff`;
}

function roomOf(path: string): { readonly top: string; readonly room: string } {
  const [top = '', room = ''] = path.split('/');
  return { top, room };
}

/** Why an import is wrong, or undefined. */
function fault({ from, to, local }: Import): string | undefined {
  const here = roomOf(from);
  const there = roomOf(to);
  if (!local) {
    const outside = here.top === 'shared' ? OUTSIDE[here.room] : undefined;
    return outside === undefined || outside.test(to) ? undefined : `${from} imports ${to}: not in this room`;
  }
  if (here.top === there.top && here.room === there.room) return undefined;
  if (here.top === 'services') {
    if (there.top === 'shared' && there.room in BELOW) return undefined;
    if (['local', 'node'].includes(here.room) && LAUNCHED.test(to)) return undefined;
    return `${from} imports ${to}: services import shared rooms, never one another; only local and node import the roles`;
  }
  const below = BELOW[here.room];
  if (below === undefined) return `${from} is in a room that this test does not know`;
  if (there.top === 'shared' && below.includes(there.room)) return undefined;
  return `${from} imports ${to}: ${here.room} may import ${below.join(', ') || 'nothing'}`;
}

function faults(root: string): string[] {
  return all(root)
    .map((each) => consoleFault(each) ?? fault(each))
    .filter((text): text is string => text !== undefined);
}

/** Groups of files that import one another in a circle. */
function cycles(root: string): string[] {
  const next = new Map<string, string[]>();
  for (const { from, to, local } of all(root)) if (local) next.set(from, [...(next.get(from) ?? []), to]);
  const found: string[] = [];
  const done = new Set<string>();
  const trail: string[] = [];
  const visit = (file: string): void => {
    const at = trail.indexOf(file);
    if (at >= 0) found.push([...trail.slice(at), file].join(' → '));
    if (at >= 0 || done.has(file)) return;
    trail.push(file);
    for (const to of next.get(file) ?? []) visit(to);
    trail.pop();
    done.add(file);
  };
  for (const file of next.keys()) visit(file);
  return [...new Set(found)];
}

function all(root: string): Import[] {
  const files = filesOf(root, ['shared', 'services'], isTypeScript);
  return files.flatMap((file) => importsOf(root, file));
}

/** Runs with a small repository that consists of these files. */
function withTree<T>(files: Readonly<Record<string, string>>, run: (root: string) => T): T {
  const root = mkdtempSync(join(tmpdir(), 'synod-layers-'));
  try {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(root, path)), { recursive: true });
      writeFileSync(join(root, path), text);
    }
    return run(root);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

describe('the rooms of the house', () => {
  test('every import points down', () => {
    expect(all(ROOT).length).toBeGreaterThan(20);
    expect(faults(ROOT)).toEqual([]);
  });

  test('no file imports itself by way of others', () => {
    expect(cycles(ROOT)).toEqual([]);
  });
});

test('package.json declares every package that is imported', () => {
  const { dependencies, devDependencies } = JSON.parse(textOf(ROOT, 'package.json'));
  // The clients of etcd that tests run are projects of their own.
  const isOwn = (path) => /\.(tsx?|mjs)$/.test(path) && !path.startsWith('test/etcd/clients/');
  const packages = filesOf(ROOT, ['.'], isOwn)
    .flatMap((file) => importsOf(ROOT, file))
    .flatMap(({ to, local }) => (local ? [] : (/^(@[^/]+\/)?[\w.-]+(?=\/|$)/.exec(to)?.[0] ?? [])));
  expect(packages).toContain('@grpc/grpc-js');
  const declared = ['synod', ...Object.keys({ ...dependencies, ...devDependencies })];
  expect(new Set(packages).difference(new Set(declared))).toEqual(new Set());
});

describe('planted faults are found', () => {
  test.each([
    ['an arrow that points up', 'shared/base/a.ts', `import { b } from '../paxos/b.ts';`],
    ['the same through the alias', 'shared/base/a.ts', `import { b } from '#shared/paxos/b.ts';`],
    ['a type that points up', 'shared/paxos/a.ts', `import type { B } from '../wire/b.ts';`],
    ['a type named in place', 'shared/paxos/a.ts', `export type B = import('../wire/b.ts').B;`],
    ['an export of what is above', 'shared/wire/a.ts', `export * from '../process/b.ts';`],
    [
      'paxos and machine, which do not know each other',
      'shared/machine/a.ts',
      `import type { B } from '../paxos/b.ts';`,
    ],
    ['a role that imports another', 'services/acceptor/a.ts', `import { b } from '../proposer/b.ts';`],
    ['a role that imports the embedded cluster', 'services/learner/a.ts', `import { b } from '../local/b.ts';`],
    ['an embedded cluster that imports a program', 'services/local/a.ts', `import { b } from '../learner/main.ts';`],
    ['something shared that imports a service', 'shared/client/a.ts', `import { b } from '../../services/cli/b.ts';`],
    ['a package in the heart', 'shared/paxos/a.ts', `import Denque from 'denque';`],
    ['Node in the journal', 'shared/journal/a.ts', `import { open } from 'node:fs/promises';`],
    ['a test that is needed to run', 'services/acceptor/a.ts', `import { b } from '../../test/support/b.ts';`],
    ['a client that imports a view', 'shared/client/a.ts', `import { b } from '../ops/b.ts';`],
    ['a view that imports synodctl', 'shared/ops/a.ts', `import { b } from '../../services/cli/b.ts';`],
    ['a console that imports synodctl', 'services/console/server/a.ts', `import { b } from '../../cli/b.ts';`],
    ['an api that imports its server', `${API}a.ts`, `import type { B } from '../server/b.ts';`],
    ['an api that imports a shared room', `${API}a.ts`, `import type { B } from '../../../shared/base/b.ts';`],
    ['an api that imports a package', `${API}a.ts`, `import { z } from 'zod';`],
    ['a page that imports its server', `${PAGE}a.tsx`, `import type { B } from '../server/b.ts';`],
    ['a page that imports a shared room', `${PAGE}a.tsx`, `import { b } from '../../../shared/ops/b.ts';`],
    ['a page that imports another package', `${PAGE}a.tsx`, `import { z } from 'zod';`],
    ['a server that imports the page', 'services/console/server/a.ts', `import { b } from '../page/b.tsx';`],
    ['a server that imports a package of the page', 'services/console/server/a.ts', `import { b } from 'preact';`],
  ])('%s', (_, path, text) => {
    expect(withTree({ [path]: text }, faults)).toHaveLength(1);
  });

  test('a circle of type imports', () => {
    const files = {
      'shared/base/a.ts': `import type { B } from './b.ts';`,
      'shared/base/b.ts': `import type { C } from './c.ts';`,
      'shared/base/c.ts': `export type { A } from './a.ts';`,
    };
    expect(withTree(files, cycles)).toEqual([
      'shared/base/a.ts → shared/base/b.ts → shared/base/c.ts → shared/base/a.ts',
    ]);
  });

  test('and what is allowed is not called a fault', () => {
    const files = {
      'shared/kv/a.ts': `import type { B } from '../wire/b.ts';\nimport { c } from '../base/c.ts';`,
      'shared/journal/a.ts': `import { crc32 } from 'node:zlib';`,
      'services/local/a.ts': `import { b } from '../learner/b.ts';`,
      [`${PAGE}a.tsx`]: `import { b } from 'preact/hooks';\nimport { c } from '../api/c.ts';\nimport { d } from './d.tsx';`,
      'services/console/server/a.ts': `import { b } from '../api/b.ts';\nimport { c } from '../../../shared/ops/c.ts';`,
      'services/learner/a.ts': `import { open } from 'lmdb';\nimport { b } from '../../shared/wire/b.ts';`,
    };
    expect(withTree(files, faults)).toEqual([]);
  });
});
