/** A hook for Node's loader that plants slowdowns: loops that change no message and no answer. */
import type { LoadHookSync } from 'node:module';

/** By a declaration of its module: the functions that begin with such a loop. */
const PLANTED: Readonly<Record<string, readonly string[]>> = {
  'export function checkPut(': ['checkPut', 'checkRange'],
  'export class Proposer ': ['step'],
  'export class Acceptor ': ['step'],
};
const ROUNDS = 100;

export const load: LoadHookSync = (url, context, next) => {
  const loaded = next(url, context);
  if (loaded.format !== 'module-typescript') return loaded;
  let source = Buffer.from(loaded.source as Uint8Array).toString();
  const functions = Object.entries(PLANTED).find(([declaration]) => source.includes(declaration))?.[1] ?? [];
  for (const name of functions) {
    const head = new RegExp(`^(export function| +) ${name}\\(.*\\).* \\{$`, 'm');
    if (!head.test(source)) throw new Error(`${url} has no function ${name}: name another in test/counts/planted.ts`);
    source = source.replace(head, `$& for (let i = 0; i < ${ROUNDS}; i++) { Math.abs(i); }`);
  }
  return { ...loaded, source };
};
