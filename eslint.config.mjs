import js from '@eslint/js';
import { defineConfig, globalIgnores } from 'eslint/config';
import tseslint from 'typescript-eslint';

/** Node's globals, declared for the .mjs files. TypeScript files get them from the compiler. */
const SCRIPT_GLOBALS = Object.fromEntries(
  [
    'process',
    'console',
    'URL',
    'URLSearchParams',
    'TextEncoder',
    'TextDecoder',
    'Buffer',
    'setTimeout',
    'clearTimeout',
    'setInterval',
    'clearInterval',
    'setImmediate',
    'fetch',
    'AbortController',
    'AbortSignal',
    'performance',
  ].map((name) => [name, 'readonly']),
);

/**
 * Globals that simulated code must not use. Time, randomness and I/O arrive through ports and events, so that the
 * simulator can control them.
 */
const AMBIENT = [
  'Date',
  'performance',
  'setTimeout',
  'clearTimeout',
  'setInterval',
  'clearInterval',
  'setImmediate',
  'queueMicrotask',
  'process',
  'crypto',
  'fetch',
  'console',
].map((name) => ({
  name,
  message:
    'Time, randomness and the outside world reach this module through ports or events (ARCHITECTURE.md, The layers).',
}));

const TEXT = { name: 'TextDecoder', message: 'Use decodeText of shared/base/text.ts, which keeps a leading U+FEFF.' };

const RELATIVE_ONLY = 'This module imports no npm package and no Node module (ARCHITECTURE.md, The layers).';

/**
 * SOCKET_FREE is the code that the simulator runs. PLUGS lists the exempt files in it, which connect that code to real
 * sockets, disks and packages.
 */
const SOCKET_FREE = [
  'shared/{base,paxos,membership,machine,replica,kv,trace,reconfiguration}/**/*.ts',
  'services/{acceptor,proposer,learner}/**/*.ts',
];
const PLUGS = [
  'shared/base/btree.ts',
  'shared/replica/{lmdb,upgrade}/**',
  'services/*/{main,config,metrics}.ts',
  'services/**/grpc/**',
];

export default defineConfig(
  globalIgnores([
    'dist',
    'coverage',
    'data',
    'results',
    'shared/wire/gen',
    'shared/wire/gen-store',
    'node_modules',
    '.venv',
  ]),
  { linterOptions: { reportUnusedDisableDirectives: 'error' } },
  js.configs.recommended,
  {
    files: ['**/*.{ts,tsx}'],
    extends: [tseslint.configs.strictTypeChecked, tseslint.configs.stylisticTypeChecked],
    languageOptions: { parserOptions: { projectService: true, tsconfigRootDir: import.meta.dirname } },
    rules: {
      // Allow numbers and booleans in template literals, where they print sensibly. Objects stay forbidden.
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true, allowBoolean: true }],
      // Allow `return this.#refuse(…)` in a void function, as a one-line early exit.
      '@typescript-eslint/no-confusing-void-expression': [
        'error',
        { ignoreArrowShorthand: true, ignoreVoidReturningFunctions: true },
      ],
      // A leading underscore marks a parameter or variable that is intentionally unused.
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
      '@typescript-eslint/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
      // Require `import type` for imports that are erased at run time, so that they can be told from real dependencies.
      '@typescript-eslint/consistent-type-imports': 'error',
      // Allow `while (true)` for loops that exit from inside.
      '@typescript-eslint/no-unnecessary-condition': ['error', { allowConstantLoopConditions: true }],
      // This rule would turn `as T` into `!`, which no-non-null-assertion forbids. We use `as` to read an index that
      // was just checked.
      '@typescript-eslint/non-nullable-type-assertion-style': 'off',
      // The compiler requires brackets for index signatures, as in process.env['NAME'].
      '@typescript-eslint/dot-notation': 'off',
      // Signatures state their types, also where the compiler could infer them.
      '@typescript-eslint/no-unnecessary-type-annotations': 'off',
      eqeqeq: 'error',
      'no-console': 'error',
    },
  },
  {
    files: [...SOCKET_FREE, 'shared/{wire,journal}/**/*.ts'],
    ignores: PLUGS,
    rules: {
      'no-restricted-globals': ['error', ...AMBIENT, TEXT],
      'no-restricted-properties': [
        'error',
        { object: 'Math', property: 'random', message: 'Use the random number that comes with the event.' },
      ],
    },
  },
  {
    files: SOCKET_FREE,
    ignores: PLUGS,
    rules: { 'no-restricted-imports': ['error', { patterns: [{ regex: '^[^.#]', message: RELATIVE_ONLY }] }] },
  },
  {
    files: ['shared/journal/**/*.ts', 'shared/base/sha256.ts', 'shared/replica/checksums.ts'],
    rules: {
      // Allow node:zlib and node:crypto here for fast CRC-32 and SHA-256, which are pure functions and so are
      // deterministic.
      'no-restricted-imports': [
        'error',
        { patterns: [{ regex: '^(?!node:(zlib|crypto)$)[^.#]', message: RELATIVE_ONLY }] },
      ],
    },
  },
  {
    files: ['shared/wire/**/*.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        { patterns: [{ regex: '^node:', message: 'shared/wire only encodes messages, and imports no Node module.' }] },
      ],
    },
  },
  {
    files: ['shared/{paxos,membership,machine,kv}/**/*.ts'],
    rules: {
      'no-restricted-syntax': [
        'error',
        {
          selector: ':function[async=true], AwaitExpression',
          message: 'The core is synchronous: a step ends before anything else happens.',
        },
      ],
    },
  },
  {
    files: ['services/console/page/**/*.{ts,tsx}'],
    rules: {
      'no-restricted-syntax': [
        'error',
        {
          selector:
            ':matches(Identifier, JSXIdentifier)[name=/^(dangerouslySetInnerHTML|innerHTML|outerHTML|insertAdjacentHTML)$/]',
          message: 'Names, keys and values are untrusted input: show them as text, never as HTML.',
        },
      ],
    },
  },
  {
    files: ['{deploy,test}/monitoring/**/*.ts'],
    // The types of Grafana's first dashboard schema are marked deprecated, but every Grafana version reads that schema
    // from files and ConfigMaps.
    rules: { '@typescript-eslint/no-deprecated': 'off' },
  },
  { files: ['services/cli/**/*.ts', 'test/{bench,chaos,sim}/main.ts'], rules: { 'no-console': 'off' } },
  {
    files: ['test/**/*.ts'],
    rules: {
      // Tests may use `!`: if the value is missing, the test fails anyway.
      '@typescript-eslint/no-non-null-assertion': 'off',
      // expect(object.method) inspects the function and never calls it unbound.
      '@typescript-eslint/unbound-method': 'off',
      // Fakes are often async only to match an interface, and often have empty methods.
      '@typescript-eslint/require-await': 'off',
      '@typescript-eslint/no-empty-function': 'off',
    },
  },
  {
    // Tests need no type annotations, so type-aware rules are off for them. The tools in test/ are linted like source.
    files: ['test/**/*.ts'],
    ignores: ['test/{bench,chaos,counts,linear,model,sim}/**/!(*.test).ts'],
    extends: [tseslint.configs.disableTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    // Keep this one type-aware rule: an assertion that is not awaited cannot fail its test.
    rules: { '@typescript-eslint/no-floating-promises': 'error' },
  },
  { files: ['**/*.mjs'], languageOptions: { globals: SCRIPT_GLOBALS } },
);
