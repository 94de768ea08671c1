/** Measures CPU work reproducibly, as the number of times that V8 entered a JavaScript function or block. */
import { Session } from 'node:inspector/promises';

/**
 * Assigns each file to a component, by the first pattern that matches. Node's own code, the tests and the in-memory
 * disks are not counted.
 */
const PARTS = {
  packages: /\/node_modules\//,
  acceptor: /\/(services\/acceptor|shared\/(journal|paxos\/acceptor))\//,
  proposer: /\/(services|shared\/paxos)\/proposer\//,
  learner: /\/(services\/learner\/|shared\/(replica\/|kv\/|paxos\/learner))/,
  gRPC: /\/shared\/rpc\//,
  common: /\/shared\//,
} as const;

export type Part = keyof typeof PARTS;

export interface Work {
  readonly total: number;
  /** The functions with the highest counts, each formatted like `1234 shared/kv/writer.ts put`. */
  readonly most: readonly string[];
}

const MOST = 8;

/**
 * Starts counting in all code loaded from now on. Returns a function that gives the work since its previous call. Node
 * must run with `--no-opt --no-maglev`, because optimised code does not count all its calls.
 */
export async function countWork(): Promise<() => Promise<Record<Part, Work>>> {
  const session = new Session();
  session.connect();
  await session.post('Profiler.enable');
  await session.post('Profiler.startPreciseCoverage', { callCount: true, detailed: true });
  const root = new URL('../../', import.meta.url).href;
  const parts = Object.keys(PARTS) as Part[];
  return async () => {
    const { result } = await session.post('Profiler.takePreciseCoverage');
    const all = result.flatMap(({ url, functions }) => {
      // Use relative paths, so that the repository's location cannot match a pattern.
      const file = url.startsWith(root) ? url.slice(root.length) : (/node_modules\/.*/.exec(url)?.[0] ?? '');
      const part = parts.find((each) => PARTS[each].test(`/${file}`));
      return functions.map(({ functionName, ranges }) => ({
        part,
        name: `${file} ${functionName}`,
        count: ranges.reduce((sum, { count }) => sum + count, 0),
      }));
    });
    const workOf = (part: Part): Work => {
      const own = all.filter((each) => each.part === part).sort((a, b) => b.count - a.count);
      return {
        total: own.reduce((sum, { count }) => sum + count, 0),
        most: own.slice(0, MOST).map(({ count, name }) => `${count} ${name}`),
      };
    };
    return Object.fromEntries(parts.map((part) => [part, workOf(part)])) as Record<Part, Work>;
  };
}
