/**
 * `npm run build`: the one build, for a checkout, the package and the image. It writes the programs, the console's page
 * and the package's exports into dist/. Tools and tests run from source, and `npm run typecheck` checks the types.
 */
import { execFile } from 'node:child_process';
import { globSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { promisify } from 'node:util';
import { build, type BuildOptions, type Plugin } from 'esbuild';
import { licenceNotices } from './licences.ts';

const ROOT = join(import.meta.dirname, '..');

/** Each role is a single file, which starts several times faster than hundreds of modules and takes less memory. */
const ROLES = ['acceptor', 'proposer', 'learner', 'node'].map((name) => `services/${name}/main.ts`);
/** These share their code, and load large parts such as the S3 client only on demand. */
const TOOLS = [
  ...['backup', 'console', 'scaler', 'local'].map((name) => `services/${name}/main.ts`),
  'services/scaler/may-stop.ts',
  // docs/examples/python/cluster.mjs loads this one, and bin/synod.mjs the last two.
  'services/local/cluster.ts',
  'shared/process/version.ts',
  'shared/wire/protocol.ts',
];
/** The sources of the `exports` in package.json. */
const EXPORTS = [
  'shared/client/index.ts',
  'shared/client/machine/index.ts',
  'services/local/embedded/index.ts',
  'services/local/embedded/testing.ts',
];

const FOR_NODE = {
  absWorkingDir: ROOT,
  outbase: '.',
  outdir: 'dist',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
  metafile: true,
  write: false,
} satisfies BuildOptions;

/** Importing one of Node's modules loads all that it could ever need, such as `fetch` for `node:http`. `require` does not. */
const requireBuiltins: Plugin = {
  name: 'require-builtins',
  setup(bundler) {
    bundler.onResolve({ filter: /^node:/ }, ({ kind, path }) =>
      kind === 'import-statement' ? { path, namespace: 'builtin', sideEffects: false } : undefined,
    );
    bundler.onLoad({ filter: /^/, namespace: 'builtin' }, ({ path }) => ({
      contents: `module.exports = require('${path}');`,
    }));
  },
};

const FOR_PROGRAMS = {
  ...FOR_NODE,
  // LMDB and bcrypt find their binaries relative to their own files. The gRPC packages are loaded on demand.
  external: ['lmdb', 'bcrypt', '@grpc/*'],
  banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);" },
  plugins: [requireBuiltins],
  // V8 keeps the text in memory, with two bytes for each character if a single comment has one beyond Latin-1.
  // Names are not shortened, so that stack traces stay readable.
  minifyWhitespace: true,
  lineLimit: 200,
  legalComments: 'none',
} satisfies BuildOptions;

const FOR_TOOLS = {
  ...FOR_PROGRAMS,
  splitting: true,
  chunkNames: 'services/parts/[name]-[hash]',
  // Unused commands of the S3 client can be dropped only from its ES modules.
  mainFields: ['module', 'main'],
  // The S3 client would warn about its own later versions, which a user cannot install.
  define: { 'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"' },
} satisfies BuildOptions;

/** A file of the build, with an absolute path. */
interface Output {
  readonly path: string;
  readonly contents: string | Uint8Array;
}

async function bundlePrograms(): Promise<Output[]> {
  const results = await Promise.all([
    build({ ...FOR_PROGRAMS, entryPoints: ROLES }),
    build({ ...FOR_TOOLS, entryPoints: TOOLS }),
    // synodctl is built alone, because it starts more slowly when its code is spread over many shared files.
    build({ ...FOR_TOOLS, entryPoints: ['services/cli/main.ts'], chunkNames: 'services/cli/parts/[name]-[hash]' }),
  ]);
  const inputs = results.flatMap(({ metafile }) => Object.keys(metafile.inputs));
  const contents = licenceNotices('The code of the programs', inputs, ROOT);
  return [
    ...results.flatMap(({ outputFiles }) => outputFiles),
    { path: join(ROOT, 'dist/services/licences.txt'), contents },
  ];
}

async function bundlePage(): Promise<Output[]> {
  const outdir = join(ROOT, 'dist/services/console/static');
  const { metafile, outputFiles } = await build({
    absWorkingDir: ROOT,
    entryPoints: ['main.tsx', 'main.css', 'index.html', 'icon.svg'].map((name) => `services/console/page/${name}`),
    loader: { '.html': 'copy', '.svg': 'copy' },
    outdir,
    bundle: true,
    format: 'esm',
    target: 'es2022',
    minify: true,
    charset: 'utf8',
    logLevel: 'warning',
    metafile: true,
    write: false,
  });
  const contents = licenceNotices('main.js', Object.keys(metafile.inputs), ROOT);
  return [...outputFiles, { path: join(outdir, 'licences.txt'), contents }];
}

/** shared/client/bundled.ts depends on the order of its imports, which bundling would not keep. */
const keepImports: Plugin = {
  name: 'keep-imports',
  setup(bundler) {
    bundler.onResolve({ filter: /\.ts$/ }, ({ kind, path }) =>
      kind === 'entry-point' ? undefined : { path: path.replace(/\.ts$/, '.js'), external: true },
    );
  },
};

/** The exports share their code, so that an error from `synod/embedded` is an instance of the class in `synod/client`. */
async function bundleExports(): Promise<Output[]> {
  const results = await Promise.all([
    build({
      ...FOR_NODE,
      entryPoints: EXPORTS,
      packages: 'external',
      splitting: true,
      chunkNames: 'shared/parts/[name]-[hash]',
    }),
    build({
      ...FOR_NODE,
      entryPoints: ['shared/client/bundled.ts', 'shared/client/lent-require.ts'],
      plugins: [keepImports],
    }),
  ]);
  return results.flatMap(({ outputFiles }) => outputFiles);
}

async function buildDeclarations(): Promise<void> {
  const flags = '--ignoreConfig --noCheck --declaration --emitDeclarationOnly --rootDir . --outDir dist';
  const language = '--strict --exactOptionalPropertyTypes --module nodenext --target esnext --types node';
  await runTool('@typescript/native/bin/tsc', ...flags.split(' '), ...language.split(' '), ...EXPORTS);
  // `#shared/…` names the source, which an installed package does not have.
  for (const file of globSync('{shared,services}/**/*.d.ts', { cwd: join(ROOT, 'dist') })) {
    const path = join(ROOT, 'dist', file);
    const shared = `${posix.relative(posix.dirname(file), '.')}/shared/`;
    writeFileSync(path, readFileSync(path, 'utf8').replaceAll(/(?<=['"])#shared\//g, shared));
  }
}

/** gRPC reflection answers from these descriptors. */
function buildDescriptors(): Promise<void> {
  return runTool('@bufbuild/buf/bin/buf', 'build', '--output', 'dist/synod.binpb');
}

async function runTool(tool: string, ...args: readonly string[]): Promise<void> {
  await promisify(execFile)(process.execPath, [join(ROOT, 'node_modules', tool), ...args], { cwd: ROOT });
}

// Bundle before deleting anything, so that a syntax error leaves a running cluster the programs to restart its members.
const outputs = (await Promise.all([bundlePrograms(), bundlePage(), bundleExports()])).flat();
// Without the stamp of prepare.mjs, an interrupted build counts as missing. The rest of dist/ stays, because running
// tests keep copies of the source there.
for (const old of ['.synod-stamp', 'services', 'shared'])
  rmSync(join(ROOT, 'dist', old), { recursive: true, force: true });
for (const { path, contents } of outputs) {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, contents);
}
await Promise.all([buildDeclarations(), buildDescriptors()]);
