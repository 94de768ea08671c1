/** Lets Node import the tests and what they test: TypeScript as jest compiles it, and jest's globals from `globals.mjs`. */
import { registerHooks } from 'node:module';
import '../unit/replica/typescript.mjs';

const GLOBALS = import.meta.resolve('./globals.mjs');

registerHooks({
  resolve: (specifier, context, next) =>
    specifier === '@jest/globals' ? { url: GLOBALS, shortCircuit: true } : next(specifier, context),
});
