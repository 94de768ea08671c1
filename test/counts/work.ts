/** Processor work as a count that repeats: how often V8 entered a function or a block of JavaScript. */
import { Session } from 'node:inspector/promises';

/** Whose work a file is, by the first pattern that fits. Node's own code, the tests and the disks in memory are nobody's. */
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
  /** The functions with the most, each as `1234 shared/kv/writer.ts put`. */
  readonly most: readonly string[];
}

const MOST = 8;

/**
 * Counts in all code that is loaded from now on. The function returned gives the work since its last call. Node must run with
 * `--no-opt --no-maglev`: optimised code does not count all its calls.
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
      // Where the repository lies has no say.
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
