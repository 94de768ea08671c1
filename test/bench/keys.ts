/**
 * How a learner carries a large store: its memory, how long it takes to serve again after a kill, and how long a learner with an empty disk
 * takes to have everything.
 */
import { rmSync } from 'node:fs';
import type { Cluster } from '../../services/local/cluster.ts';
import { SynodError } from '../../shared/base/errors.ts';
import { connect } from '../../shared/rpc/connection.ts';
import type { Connection } from '../../shared/rpc/connection.ts';
import { KVService, PutRequest, RangeRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import type { TxnRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { usageOf } from './resources.ts';
import { wait } from './workers.ts';

export interface KeysResult {
  readonly keys: number;
  readonly loadSeconds: number;
  /** Of learner 1, with all keys and nothing to do. */
  readonly anonymousBytes: number;
  /** From the kill until a linearizable read of the last key is answered. */
  readonly restartSeconds: number;
  /** From a start with an empty disk until learner 2 is ready, and has all keys. */
  readonly copySeconds: number;
  readonly faults: readonly string[];
}

const VALUE = new Uint8Array(100).fill(120);
const AT_ONCE = 100;
const LANES = 32;
const CALL = { timeoutMs: 10_000 };

export async function measureKeys(cluster: Cluster, keys: number, say: (line: string) => void): Promise<KeysResult> {
  say(`Writing ${keys} keys …`);
  const loadSeconds = await timed(() => load(cluster, keys, say));
  // What was written last is still being saved.
  await wait(5_000);
  const { anonymousBytes } = usageOf(cluster.pid('learner', 1));
  say('Killing a learner …');
  const restartSeconds = await timed(async () => {
    cluster.kill('learner', 1);
    await cluster.ended('learner', 1);
    await cluster.restart('learner', 1);
    // One key only: to count millions takes seconds of its own.
    await count(cluster, 1, keys - 1);
  });
  say('Starting a learner with an empty disk …');
  cluster.kill('learner', 2);
  await cluster.ended('learner', 2);
  rmSync(cluster.members.find(({ role, id }) => role === 'learner' && id === 2)?.data ?? '', { recursive: true });
  const copySeconds = await timed(async () => {
    await cluster.restart('learner', 2);
    await cluster.ready([{ role: 'learner', id: 2 }]);
    await count(cluster, 2);
  });
  const faults: string[] = [];
  for (const learner of [1, 2]) {
    const found = await count(cluster, learner);
    if (found !== keys) faults.push(`learner ${learner} has ${found} keys of ${keys}`);
  }
  return { keys, loadSeconds, anonymousBytes, restartSeconds, copySeconds, faults };
}

async function load(cluster: Cluster, keys: number, say: (line: string) => void): Promise<void> {
  const store = open(cluster, 1);
  let next = 0;
  const lane = async (): Promise<void> => {
    while (next < keys) {
      const first = next;
      next = Math.min(keys, first + AT_ONCE);
      if (first % 500_000 === 0) say(`${first} of ${keys} keys`);
      const success = Array.from({ length: next - first }, (_, at) => ({
        request: { $case: 'requestPut', value: PutRequest.fromPartial({ key: keyOf(first + at), value: VALUE }) },
      })) as TxnRequest['success'];
      await store.unary(KVService.txn, { compare: [], success, failure: [] }, CALL);
    }
  };
  try {
    await Promise.all(Array.from({ length: LANES }, lane));
  } finally {
    store.close();
  }
}

/** How many keys a linearizable read finds, from the `first` on; asked until it is answered. */
async function count(cluster: Cluster, learner: number, first = 0): Promise<number> {
  const store = open(cluster, learner);
  const request = RangeRequest.fromPartial({ key: keyOf(first), rangeEnd: Uint8Array.of(255), countOnly: true });
  try {
    for (;;)
      try {
        return Number((await store.unary(KVService.range, request, CALL)).count);
      } catch (error) {
        if (!(error instanceof SynodError)) throw error;
        await wait(20);
      }
  } finally {
    store.close();
  }
}

function open(cluster: Cluster, learner: number): Connection {
  const member = cluster.members.find(({ role, id }) => role === 'learner' && id === learner);
  return connect(member?.etcd ?? '', { fromStatus: ({ details }) => new SynodError('UNAVAILABLE', details) });
}

function keyOf(number: number): Uint8Array {
  return new TextEncoder().encode(`registry/items/${String(number).padStart(10, '0')}`);
}

async function timed(work: () => Promise<void>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}
