/**
 * A client with a light load of puts to one key. It runs in its own thread, so that a heavy load generator in the same
 * process does not delay it.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';
import { connect } from '#shared/rpc/connection.ts';
import { KVService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { median } from './histogram.ts';

interface Job {
  readonly address: string;
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

const PAUSE_MS = 10;

/** Runs the client and returns the median latency of its puts, in milliseconds. Rejects if a put fails. */
export async function timeQuietPuts(job: Job): Promise<number> {
  const [ms] = (await once(new Worker(new URL(import.meta.url), { workerData: job }), 'message')) as [number];
  return ms;
}

async function run({ address, warmUpSeconds, seconds }: Job): Promise<number> {
  const connection = connect(address);
  const request = PutRequest.fromPartial({ key: Buffer.from('quiet'), value: Buffer.alloc(256, 'a') });
  const begin = performance.now() + 1_000 * warmUpSeconds;
  const times: number[] = [];
  for (let sent = performance.now(); sent < begin + 1_000 * seconds; sent = performance.now()) {
    await connection.unary(KVService.put, request, { timeoutMs: 60_000 });
    if (sent >= begin) times.push(performance.now() - sent);
    await sleep(PAUSE_MS);
  }
  connection.close();
  return median(times);
}

if (!isMainThread) parentPort?.postMessage(await run(workerData as Job));
