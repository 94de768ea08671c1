/** What no fuzzer may do to a process. */
import { readFileSync } from 'node:fs';
import type { Harness } from '../e2e/cluster.ts';

/** Memory of one process that is not a file's. An idle one has 50 MB. */
const MEGABYTES_MAX = 600;

export const isWhole = ({ cluster }: Harness): boolean =>
  cluster.members.every(({ role, id }) => cluster.pid(role, id) !== undefined);

/** What happened to members that must not, in sentences. */
export function harmed(harness: Harness): string[] {
  const { cluster } = harness;
  return cluster.members.flatMap(({ role, id }) => {
    const name = `${role} ${id}`;
    const pid = cluster.pid(role, id);
    if (pid === undefined) return [`${name} ended: ${cluster.lastEnd(role, id)}`];
    const [, kilobytes] = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8')) ?? [];
    const megabytes = Math.round(Number(kilobytes) / 1024);
    const unforeseen = harness
      .logLines(role, id, 0)
      .filter((line) => line.level === 'fatal' || 'stack' in line)
      .map((line) => `${name} logged ${JSON.stringify(line)}`);
    return [...(megabytes > MEGABYTES_MAX ? [`${name} takes ${megabytes} MB`] : []), ...new Set(unforeseen)];
  });
}
