export default {
  testEnvironment: '<rootDir>/test/environment.mjs',
  // Both cores of the smallest machine: many tests wait for disks and processes of their own.
  maxWorkers: 2,
  // A worker keeps the modules of every file that it has run, and slows down as its heap grows.
  workerIdleMemoryLimit: '1GB',
  // Only ends a test that hangs: no limit in a file is shorter (environment.mjs).
  testTimeout: 600_000,
  // A worker needs more than the default 0.5 s to free its heap, and jest would report that as a leak.
  workerGracefulExitTimeout: 20_000,
  roots: ['<rootDir>/test'],
  testMatch: ['**/*.test.ts'],
  extensionsToTreatAsEsm: ['.ts'],
  transform: {
    '^.+\\.ts$': [
      '@swc/jest',
      {
        jsc: { target: 'esnext', parser: { syntax: 'typescript' } },
        module: { type: 'es6' },
        // Beside the code: inline, every test file would parse and keep the maps of all that it imports.
        sourceMaps: true,
      },
    ],
  },
};
