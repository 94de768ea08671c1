/**
 * Replaces each role's compiled main.js by one file with only the code that the role can reach. That starts several times
 * faster than hundreds of modules do, and takes less memory. Names are kept, so that stack traces can be read.
 * `synod node` is one such file for all three roles, so what they share is loaded once.
 * synodctl gets the same, with what only a few of its commands need in further files. And the library for S3 becomes one
 * file, a small part of its packages.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { licencesOf } from './licences.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** An `import` of one of Node's modules loads all that the module could ever need, such as `fetch` for `node:http`. */
const requiredBuiltins = {
  name: 'required-builtins',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^node:/ }, ({ kind, path }) =>
      kind === 'import-statement' ? { path, namespace: 'builtin', sideEffects: false } : undefined,
    );
    onLoad({ filter: /^/, namespace: 'builtin' }, ({ path }) => ({ contents: `module.exports = require('${path}');` }));
  },
};

const S3_LIBRARY = 'shared/backup/targets/s3-library';

/** The part of synodctl that reads from S3 uses the same file as `synod backup`. */
const sharedS3Library = {
  name: 'shared-s3-library',
  setup({ onResolve }) {
    onResolve({ filter: /\/s3-library\.ts$/ }, () => ({ path: `../../../${S3_LIBRARY}.js`, external: true }));
  },
};

const OPTIONS = {
  absWorkingDir: ROOT,
  outbase: 'services',
  outdir: 'dist/services',
  bundle: true,
  platform: 'node',
  format: 'esm',
  target: 'node26',
  // LMDB and bcrypt find their binaries by their own place. The others are loaded on demand.
  external: ['lmdb', 'bcrypt', '@grpc/*'],
  banner: { js: "const require = process.getBuiltinModule('node:module').createRequire(import.meta.url);" },
  plugins: [requiredBuiltins],
  // V8 keeps the text in memory, with two bytes for each character if a single comment has one beyond Latin-1.
  minifyWhitespace: true,
  lineLimit: 200,
  legalComments: 'none',
  sourcemap: true,
  sourcesContent: false,
  logLevel: 'warning',
  metafile: true,
};

rmSync(join(ROOT, 'dist/services/cli/parts'), { recursive: true, force: true });
const built = await Promise.all([
  build({
    ...OPTIONS,
    entryPoints: ['acceptor', 'proposer', 'learner', 'node'].map((name) => `services/${name}/main.ts`),
  }),
  build({
    ...OPTIONS,
    entryPoints: ['services/cli/main.ts'],
    splitting: true,
    chunkNames: 'cli/parts/[name]-[hash]',
    plugins: [requiredBuiltins, sharedS3Library],
  }),
  build({
    ...OPTIONS,
    entryPoints: [`${S3_LIBRARY}.ts`],
    outbase: '.',
    outdir: 'dist',
    // Only its ES modules let unused commands be left out.
    mainFields: ['module', 'main'],
    // It speaks of later versions of the library, which a user cannot install.
    define: { 'process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED': '"true"' },
  }),
]);
const inputs = Object.assign({}, ...built.map(({ metafile }) => metafile.inputs));
const notices = licencesOf('The code of the roles, of synodctl and for S3', { inputs }, ROOT);
writeFileSync(join(ROOT, 'dist/services/licences.txt'), notices);
