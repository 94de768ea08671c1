/**
 * A module loader hook that injects slowdowns, to test that the counts detect them. It adds busy loops that change no
 * message or response.
 */
import type { LoadHookSync } from 'node:module';

/** The functions that get a loop. Each key is a piece of source text that identifies their module. */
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
