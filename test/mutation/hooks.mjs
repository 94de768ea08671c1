/** A module hook that resolves `@jest/globals` to `globals.mjs`, so that Node can import test files without jest. */
import { registerHooks } from 'node:module';
import '../unit/replica/typescript.mjs';

const GLOBALS = import.meta.resolve('./globals.mjs');

registerHooks({
  resolve: (specifier, context, next) =>
    specifier === '@jest/globals' ? { url: GLOBALS, shortCircuit: true } : next(specifier, context),
});
