/**
 * Checks that memory stays flat and disk usage stays bounded under full load. One cluster gets plain values in a
 * trimmed log, and another gets puts to a compacted store.
 */
import { join } from 'node:path';
import { startCluster } from '../../services/local/cluster.ts';
import type { Cluster } from '../../services/local/cluster.ts';
import { SynodError } from '#shared/base/errors.ts';
import { connect } from '#shared/client/index.ts';
import { encodeJson } from '#shared/machine/json.ts';
import { KEPT_BYTES, sizes } from './disks.ts';
import { median } from './histogram.ts';
import { prepareStore, PUT, putsTogether, storeLoad, streamLoad } from './loads.ts';
import type { Meter } from './loads.ts';
import { noCase } from './options.ts';
import type { BenchOptions } from './options.ts';
import { usageOf } from './resources.ts';
import { synodSide } from './sides.ts';
import { Target } from './target.ts';
import { unlessAborted, wait } from './workers.ts';

export interface MemoryRow {
  readonly member: string;
  /** Anonymous memory after about `from` writes, and after about `to` writes. */
  readonly fromBytes: number;
  readonly toBytes: number;
  /** The relative growth from `fromBytes` to `toBytes`: 0.2 is 20%. */
  readonly growth: number;
  /** The greatest size on disk in each quarter of the writes. Empty for a proposer. */
  readonly diskBytes: readonly number[];
}

export interface MemoryResult {
  /** A description of the load, for the report. */
  readonly writes: string;
  readonly from: number;
  readonly to: number;
  readonly perSecond: number;
  readonly rows: readonly MemoryRow[];
  readonly faults: readonly string[];
}

const LOG = 'bench-memory';
const LOOK_MS = 100;
/**
 * Limit the history by time, because learners then compact every second. With a limit in revisions, they compact only
 * once a minute.
 */
const COMPACTED = ['--store-keep-time', '1s'];

/** Runs both loads. The first argument is an empty directory on the disk to measure. */
export async function measureMemory(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<MemoryResult[]> {
  const { from, to, batch, only } = options;
  const puts = `puts to 1,000 keys, ${batch} in a call, with revisions kept for a second`;
  const kinds = [
    { name: 'values', writes: `values, of which ${KEPT_BYTES / 2 ** 20} MiB are kept`, each: 1, load: writeValues },
    { name: 'puts', writes: puts, each: batch, load: writePuts },
  ].filter(({ name }) => only?.test(name) ?? true);
  if (kinds.length === 0) throw noCase(only);
  if (from >= to)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `--from is ${from} and --to is ${to}: memory is compared between them, so --from must be lower`,
    );
  const results: MemoryResult[] = [];
  for (const { name, writes, each, load } of kinds) {
    say(`Starting a cluster for ${name} …`);
    const roleArguments = { learner: COMPACTED };
    const cluster = await startCluster({ data: join(directory, name), portBase: 'free', signal, roleArguments });
    try {
      const sampler = new Sampler(cluster, to, each, say);
      const faults = await unlessAborted(signal, load(cluster, sampler, batch));
      results.push({ writes, from, to, perSecond: sampler.perSecond, rows: sampler.rows(from), faults });
    } finally {
      await cluster.stop();
    }
  }
  return results;
}

/**
 * Streams values to a trimmed log. Most are gone by the end, so the check only compares the number of applied slots.
 */
async function writeValues(cluster: Cluster, meter: Meter): Promise<string[]> {
  const proposers = cluster.addresses('proposer');
  const client = connect({ proposers, learners: cluster.addresses('learner') });
  const target = new Target(cluster);
  try {
    await client.execute('retention', encodeJson({ keep: LOG, bytes: KEPT_BYTES }));
    const values = (await streamLoad(proposers, LOG, meter)).reduce((sum, { proposed }) => sum + proposed, 0);
    await target.drained(LOG, 600_000);
    const applied = Math.min(...(await target.progress(LOG)).applied);
    return applied >= values ? [] : [`a learner applied ${applied} slots, and ${values} values were acknowledged`];
  } finally {
    client.close();
    target.close();
  }
}

async function writePuts(cluster: Cluster, meter: Meter, batch: number): Promise<string[]> {
  const store = await synodSide(cluster).store();
  await prepareStore(store);
  return batch === 1 ? storeLoad(store, PUT, 1_000, meter) : storeLoad(store, putsTogether(batch), 50, meter);
}

interface Sample {
  readonly writes: number;
  /** Bytes of anonymous memory and bytes on disk, by member. */
  readonly memory: ReadonlyMap<string, number>;
  readonly disk: ReadonlyMap<string, number>;
}

/**
 * Keeps a load running until `to` writes are acknowledged, and samples the members' memory and disk usage meanwhile. A
 * response counts as `each` writes.
 */
class Sampler implements Meter {
  perSecond = 0;
  readonly #cluster: Cluster;
  readonly #to: number;
  readonly #each: number;
  readonly #say: (line: string) => void;
  readonly #samples: Sample[] = [];
  #writes = 0;

  constructor(cluster: Cluster, to: number, each: number, say: (line: string) => void) {
    this.#cluster = cluster;
    this.#to = to;
    this.#each = each;
    this.#say = say;
  }

  answered(): void {
    this.#writes += this.#each;
  }

  async hold(): Promise<void> {
    const [began, before] = [performance.now(), this.#writes];
    let reported = 0;
    do {
      await wait(LOOK_MS);
      const memory = this.#cluster.members.map(
        ({ role, id }) => [`${role} ${id}`, usageOf(this.#cluster.pid(role, id)).anonymousBytes] as const,
      );
      this.#samples.push({ writes: this.#writes, memory: new Map(memory), disk: sizes(this.#cluster) });
      if (this.#writes - reported < this.#to / 10) continue;
      reported = this.#writes;
      this.#say(`  ${reported} of ${this.#to}`);
    } while (this.#writes < this.#to);
    this.perSecond = (1_000 * (this.#writes - before)) / (performance.now() - began);
  }

  rows(from: number): MemoryRow[] {
    const samples = this.#samples;
    // Memory fluctuates with garbage collection, so take the median of the nearby samples.
    const memoryAt = (member: string, writes: number): number => {
      const distance = (sample: Sample): number => Math.abs(sample.writes - writes);
      const reach = Math.max(writes / 10, Math.min(...samples.map(distance)));
      return median(samples.filter((sample) => distance(sample) <= reach).map(({ memory }) => memory.get(member) ?? 0));
    };
    const diskIn = (member: string, quarter: number): number =>
      samples
        .filter(({ writes }) => Math.min(3, Math.floor((4 * writes) / this.#to)) === quarter)
        .reduce((most, { disk }) => Math.max(most, disk.get(member) ?? 0), 0);
    return this.#cluster.members.map(({ role, id, data }) => {
      const member = `${role} ${id}`;
      const [fromBytes, toBytes] = [memoryAt(member, from), memoryAt(member, this.#to)];
      const diskBytes = data === undefined ? [] : [0, 1, 2, 3].map((quarter) => diskIn(member, quarter));
      return { member, fromBytes, toBytes, growth: fromBytes === 0 ? 0 : toBytes / fromBytes - 1, diskBytes };
    });
  }
}
