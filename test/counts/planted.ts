/** A hook for Node's loader that plants slowdowns: loops that change no message and no answer. */
import type { LoadHook } from 'node:module';

/** By file: the functions that begin with such a loop, and its rounds. */
const PLANTED: Readonly<Record<string, readonly [functions: readonly string[], rounds: number]>> = {
  'shared/store/checks.js': [['checkPut', 'checkRange'], 100],
  'shared/paxos/proposer/proposer.js': [['step'], 100],
  'shared/paxos/acceptor/acceptor.js': [['step'], 100],
};

export const load: LoadHook = async (url, context, next) => {
  const loaded = await next(url, context);
  const [functions, rounds] = Object.entries(PLANTED).find(([file]) => url.endsWith(file))?.[1] ?? [];
  if (functions === undefined) return loaded;
  let source = Buffer.from(loaded.source as Uint8Array).toString();
  for (const name of functions) {
    const head = new RegExp(`^(export function| +) ${name}\\(.*\\) \\{$`, 'm');
    if (!head.test(source)) throw new Error(`${url} has no function ${name}: name another in test/counts/planted.ts`);
    source = source.replace(head, `$& for (let i = 0; i < ${String(rounds)}; i++) { Math.abs(i); }`);
  }
  return { ...loaded, source };
};
