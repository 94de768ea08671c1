/**
 * A replacement for `@jest/globals` that works outside jest's per-file sandbox, by exporting directly from jest-circus.
 */
export { afterAll, afterEach, beforeAll, beforeEach, describe, it, test } from 'jest-circus';
export { jestExpect as expect } from '@jest/expect';
