/**
 * How long an attack on real processes lasts, and what it must not do to them.
 *
 * `SYNOD_HOSTILE_FROM=7000 SYNOD_HOSTILE_CALLS=100` makes the calls from number 7000 on, and `SYNOD_HOSTILE_SECONDS=600` as many as fit.
 */
import { readFileSync } from 'node:fs';
import type { Harness } from '../support/cluster.ts';
import { faultsOf } from '../support/history.ts';
import { Load, readAll } from '../support/load.ts';

export const FROM = Number(process.env['SYNOD_HOSTILE_FROM'] ?? 1);
export const SECONDS = Number(process.env['SYNOD_HOSTILE_SECONDS'] ?? 0);
/** Only ends a test that hangs. */
export const TEST_MS = (SECONDS + 600) * 1_000;

/** Memory of one process that is not a file's. An idle one has 50 MB. */
const MEGABYTES_MAX = 600;

/** Whether an attack that begins now has more calls to make. `usual`: how many, unless the environment says it. */
export function budget(usual: number): (calls: number) => boolean {
  const most = Number(process.env['SYNOD_HOSTILE_CALLS'] ?? usual);
  const end = performance.now() + SECONDS * 1_000;
  return (calls) => (SECONDS > 0 ? performance.now() < end : calls < most);
}

/** Starts clients of a log that nobody attacks. The function that is returned stops them, and lists what went wrong for them. */
export async function startBystander(harness: Harness): Promise<() => Promise<unknown[]>> {
  const load = new Load(harness, 'bystander');
  await load.grows(10);
  return async () => {
    await load.grows(10);
    await load.stop();
    const logs = await readAll(harness.cluster, load.log);
    const failed = load.operations.filter(({ told }) => told.kind === 'failed');
    return [...faultsOf({ operations: load.operations, logs }), ...load.staleReads, ...failed];
  };
}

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
