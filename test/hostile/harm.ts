/**
 * How long the fuzzer runs against a test cluster of real processes, and the checks that the cluster was not harmed.
 *
 * `SYNOD_HOSTILE_FROM=7000 SYNOD_HOSTILE_CALLS=100` makes 100 calls from number 7000 on. `SYNOD_HOSTILE_SECONDS=600`
 * makes as many as fit in that time.
 */
import { readFileSync } from 'node:fs';
import type { Harness } from '../support/cluster.ts';
import { faultsOf } from '../support/history.ts';
import { Load, readAll } from '../support/load.ts';

export const FROM = Number(process.env['SYNOD_HOSTILE_FROM'] ?? 1);
export const SECONDS = Number(process.env['SYNOD_HOSTILE_SECONDS'] ?? 0);
/** The test's timeout, which only a hung test reaches. */
export const TEST_MS = (SECONDS + 600) * 1_000;

/** The limit on a member's anonymous memory. An idle member uses 50 MB. */
const MEGABYTES_MAX = 600;

/**
 * Returns a predicate for whether a run that starts now should make another call. `usual` is the default number of
 * calls.
 */
export function budget(usual: number): (calls: number) => boolean {
  const most = Number(process.env['SYNOD_HOSTILE_CALLS'] ?? usual);
  const end = performance.now() + SECONDS * 1_000;
  return (calls) => (SECONDS > 0 ? performance.now() < end : calls < most);
}

/**
 * Starts ordinary clients on a log that is not fuzzed. Returns a function that stops them, and lists their failures and
 * any violations.
 */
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

/** Describes each member that has exited, uses too much memory, or has logged a fatal error or a stack trace. */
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
