import js from '@eslint/js';
import { defineConfig, globalIgnores } from 'eslint/config';
import tseslint from 'typescript-eslint';

/** Names that Node gives to scripts. The TypeScript files need no such list: the compiler knows. */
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

/** Time, chance and the process itself come in through ports and events, so that a simulator can be all three. */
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

/** What the simulator can run, and the files among them that plug it into sockets and disks. */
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
      // Numbers and booleans read the same in a template as with String(); objects do not, and stay forbidden.
      '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true, allowBoolean: true }],
      // `return this.#refuse(…)` in a function without a result ends a case in one line, and says that nothing follows.
      '@typescript-eslint/no-confusing-void-expression': [
        'error',
        { ignoreArrowShorthand: true, ignoreVoidReturningFunctions: true },
      ],
      // A leading underscore says that a parameter stands there for its place only.
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
      '@typescript-eslint/switch-exhaustiveness-check': ['error', { considerDefaultExhaustiveForUnions: true }],
      // `type` imports are erased, which the layers are checked by; the compiler (verbatimModuleSyntax) says where they belong.
      '@typescript-eslint/consistent-type-imports': 'error',
      // Loops that end inside are written `for (;;)` or `while (true)`.
      '@typescript-eslint/no-unnecessary-condition': ['error', { allowConstantLoopConditions: true }],
      // It would turn `as T` into `!`, which no-non-null-assertion forbids: an index that was just checked may be read with `as`.
      '@typescript-eslint/non-nullable-type-assertion-style': 'off',
      // process.env['NAME'], which the compiler asks for where keys are not known.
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
        { object: 'Math', property: 'random', message: 'Chance comes in with the moment of an event.' },
      ],
    },
  },
  {
    files: SOCKET_FREE,
    ignores: PLUGS,
    rules: { 'no-restricted-imports': ['error', { patterns: [{ regex: '^[^.]', message: RELATIVE_ONLY }] }] },
  },
  {
    files: ['shared/journal/**/*.ts', 'shared/base/sha256.ts', 'shared/replica/checksums.ts'],
    rules: {
      // crc32 and SHA-256 are pure functions, and Node has them at the speed of memory.
      'no-restricted-imports': [
        'error',
        { patterns: [{ regex: '^(?!node:(zlib|crypto)$)[^.]', message: RELATIVE_ONLY }] },
      ],
    },
  },
  {
    files: ['shared/wire/**/*.ts'],
    rules: {
      'no-restricted-imports': [
        'error',
        { patterns: [{ regex: '^node:', message: 'The wire knows messages, not machines.' }] },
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
          message: 'The heart is synchronous: a step ends before anything else happens.',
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
          message: 'Strangers choose names, keys and values: show them as text, never as HTML.',
        },
      ],
    },
  },
  {
    files: ['{deploy,test}/monitoring/**/*.ts'],
    // Dashboards of the first schema are called deprecated. They are what Grafana reads from files and ConfigMaps, of any age.
    rules: { '@typescript-eslint/no-deprecated': 'off' },
  },
  { files: ['services/cli/**/*.ts', 'test/{bench,chaos,sim}/main.ts'], rules: { 'no-console': 'off' } },
  {
    files: ['test/**/*.ts'],
    rules: {
      // A test that reads a value that must be there fails by itself when it is not.
      '@typescript-eslint/no-non-null-assertion': 'off',
      // expect(object.method) compares the function itself; calling it unbound is not the aim.
      '@typescript-eslint/unbound-method': 'off',
      // Stand-ins for a port are async because the port is, and empty because nothing is to happen.
      '@typescript-eslint/require-await': 'off',
      '@typescript-eslint/no-empty-function': 'off',
    },
  },
  {
    // Tests need no type annotations, so no rule asks for types there. The tools beside them are source.
    files: ['test/**/*.ts'],
    ignores: ['test/{bench,chaos,counts,linear,model,sim}/**/!(*.test).ts'],
    extends: [tseslint.configs.disableTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    // An expectation that nobody awaits cannot fail its test.
    rules: { '@typescript-eslint/no-floating-promises': 'error' },
  },
  { files: ['**/*.mjs'], languageOptions: { globals: SCRIPT_GLOBALS } },
);
