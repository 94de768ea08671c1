/**
 * Checks that disk usage stays bounded under full load. It writes three kinds of logs at once, each with a retention
 * limit: plain values, a state machine, and an etcd store.
 */
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../services/local/cluster.ts';
import { connect as connectClient } from '#shared/client/index.ts';
import { messageOf, SynodError } from '#shared/base/errors.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { connect } from '#shared/rpc/connection.ts';
import { KVService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { STREAMS } from './cases.ts';
import { isBounded, mib } from './report.ts';
import { runLoad, wait } from './workers.ts';
import type { Target } from './target.ts';

export interface DisksResult {
  readonly minutes: number;
  readonly values: number;
  readonly commands: number;
  readonly puts: number;
  /** For each member, its peak bytes on disk in each quarter of the run. */
  readonly rows: readonly { readonly member: string; readonly quarters: readonly number[] }[];
  readonly faults: readonly string[];
}

/** The learner flags that make the store compact its history. */
export const KEPT = ['--store-keep-revisions', '10000'];

/** The retention limit for the log of plain values. */
export const KEPT_BYTES = 64 * 1024 * 1024;

const LOG = 'bench-disks';
const VALUE_BYTES = 64;
const LANES = 20;
const KEYS = 10_000;
const LOOK_MS = 5_000;

export async function measureDisks(
  target: Target,
  minutes: number,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<DisksResult> {
  const { cluster } = target;
  const ms = minutes * 60_000;
  const samples: { readonly part: number; readonly bytes: ReadonlyMap<string, number> }[] = [];
  const client = connectClient({ proposers: cluster.addresses('proposer'), learners: cluster.addresses('learner') });
  const store = connect(cluster.members.find(({ etcd }) => etcd !== undefined)?.etcd ?? '', {
    fromStatus: ({ details }) => new SynodError('UNAVAILABLE', details),
  });
  const began = performance.now();
  const isOver = (): boolean => signal.aborted || performance.now() - began >= ms;
  const faults: string[] = [];
  let chosen = 0;
  const look = async (): Promise<void> => {
    let nextReport = 0;
    while (!isOver()) {
      await wait(Math.min(LOOK_MS, ms / 40));
      const part = (performance.now() - began) / ms;
      const bytes = sizes(cluster);
      samples.push({ part, bytes });
      if (part * 20 < nextReport) continue;
      nextReport = Math.floor(part * 20) + 1;
      say(
        `${(part * minutes).toFixed(0)} min, ${chosen} values: ${[...bytes].map(([name, size]) => `${name} ${mib(size)}`).join(', ')}`,
      );
    }
  };
  try {
    await client.execute('retention', encodeJson({ keep: LOG, bytes: KEPT_BYTES }));
    const value = new Uint8Array(VALUE_BYTES).fill(120);
    const [load, commands, puts] = await Promise.all([
      runLoad({
        kind: 'stream',
        log: LOG,
        valueBytes: VALUE_BYTES,
        lanes: STREAMS,
        processes: 1,
        clientsEach: 2,
        warmUpMs: 0,
        measureMs: ms,
        total: 0,
        proposers: () => cluster.addresses('proposer'),
        onProgress: (acknowledged) => {
          chosen = acknowledged;
        },
      }),
      repeat(isOver, faults, (count) => client.execute('counters', encodeJson({ add: `counter-${count % KEYS}` }))),
      repeat(isOver, faults, (count) => {
        const key = new TextEncoder().encode(`key-${count % KEYS}`);
        return store.unary(KVService.put, PutRequest.fromPartial({ key, value }), { timeoutMs: 10_000 });
      }),
      look(),
    ]);
    const values = load.workers.reduce((sum, { proposed, failures }) => sum + proposed - failures.length, 0);
    await target.drained(LOG, 600_000);
    const { voted } = await target.progress(LOG);
    if (voted < values) faults.push(`the log ends at slot ${voted}, and ${values} values were chosen`);
    const rows = cluster.members.flatMap(({ role, id, data }) =>
      data === undefined ? [] : [rowOf(`${role} ${id}`, samples)],
    );
    for (const { member, quarters } of rows)
      if (!isBounded(quarters)) faults.push(`the disk of ${member} grew: ${quarters.map(mib).join(', ')}`);
    return { minutes, values, commands, puts, rows, faults };
  } finally {
    client.close();
    store.close();
  }
}

/** Calls `work` repeatedly from LANES concurrent loops until `isOver`. Returns the number of successful calls. */
async function repeat(
  isOver: () => boolean,
  faults: string[],
  work: (count: number) => Promise<unknown>,
): Promise<number> {
  let [count, done] = [0, 0];
  const lane = async (): Promise<void> => {
    while (!isOver())
      try {
        await work(count++);
        done++;
      } catch (error) {
        faults.push(messageOf(error));
        await wait(1_000);
      }
  };
  await Promise.all(Array.from({ length: LANES }, lane));
  return done;
}

function rowOf(
  member: string,
  samples: readonly { readonly part: number; readonly bytes: ReadonlyMap<string, number> }[],
): DisksResult['rows'][number] {
  const quarters = [0, 1, 2, 3].map((quarter) =>
    samples
      .filter(({ part }) => Math.min(3, Math.floor(part * 4)) === quarter)
      .reduce((most, { bytes }) => Math.max(most, bytes.get(member) ?? 0), 0),
  );
  return { member, quarters };
}

/** Bytes on disk by member, such as `acceptor 1`. */
export function sizes(cluster: Cluster): Map<string, number> {
  const sized = new Map<string, number>();
  for (const { role, id, data } of cluster.members) if (data !== undefined) sized.set(`${role} ${id}`, sizeOf(data));
  return sized;
}

/** Returns the disk usage of a directory tree. Tolerates files that are deleted during the scan. */
function sizeOf(directory: string): number {
  let bytes = 0;
  for (const entry of readdirSync(directory, { withFileTypes: true })) {
    const path = join(directory, entry.name);
    if (entry.isDirectory()) bytes += sizeOf(path);
    else bytes += (statSync(path, { throwIfNoEntry: false })?.blocks ?? 0) * 512;
  }
  return bytes;
}
