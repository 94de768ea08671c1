/**
 * Measures how Synod and etcd cope with the same large store: the cost of a put as the store grows, a member's memory,
 * and the time to serve again after a kill. For Synod it also times the start of a learner with an empty disk.
 */
import { hash, randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Cluster } from '../../services/local/cluster.ts';
import { KVService, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import { callAll, putAll } from './loads.ts';
import type { BenchOptions } from './options.ts';
import { cpuUsOf, usageOf } from './resources.ts';
import { at, CALL, etcdProgram, startEtcd, startSynod } from './sides.ts';
import type { Started } from './sides.ts';
import { unlessAborted, wait } from './workers.ts';

/**
 * The keys are written in this many equal parts. The first part is a warm-up, and the second is compared with the last.
 */
const PARTS = 30;
const TXN = { keysMax: 100, bytesMax: 100_000, inFlight: 20 };
const WAIT_MS_MAX = 1_200_000;
const MIB = 2 ** 20;

/** A member that can be killed and started again. */
interface Member {
  readonly address: string;
  readonly kill: () => Promise<void>;
  readonly restart: () => Promise<unknown>;
}

/** Measures each side, and returns one line of results for each. */
export async function measureKeys(
  directory: string,
  options: BenchOptions,
  signal: AbortSignal,
  say: (line: string) => void,
): Promise<string[]> {
  const lines: string[] = [];
  for (const name of ['synod', 'etcd'].filter((each) => options.only?.test(each) ?? true)) {
    const data = mkdtempSync(join(directory, `${name}-`));
    const side: Started<Cluster> = await (name === 'synod'
      ? startSynod(data, false, signal)
      : (startEtcd(etcdProgram(options.etcd, say).path, data, false) as Promise<Started<Cluster>>));
    try {
      say(`Writing ${options.to} keys to ${name} …`);
      lines.push(`${name}: ${await unlessAborted(signal, measure(side, options))}`);
    } finally {
      await side.stop();
      rmSync(data, { recursive: true });
    }
  }
  return lines;
}

async function measure(side: Started<Cluster>, { to: keys, valueBytes }: BenchOptions): Promise<string> {
  const costs: number[] = [];
  const writing = await secondsOf(async () => {
    for (let part = 0; part < PARTS; part++) {
      const [from, below] = [Math.floor((keys * part) / PARTS), Math.floor((keys * (part + 1)) / PARTS)];
      costs.push(await write(side, from, below, valueBytes));
    }
  });
  // Wait until the last writes have been saved, before measuring memory.
  await wait(10_000);
  const memory = Math.max(...side.pids().map((pid) => usageOf(pid).anonymousBytes));
  const member = side.cluster === undefined ? await etcdMember(side) : learnerOf(side.cluster, 1);
  const figures = [
    `${keys} keys with values of ${valueBytes} B were written in ${writing.toFixed(0)} s`,
    `a put took ${costs[1]?.toFixed(0)} µs of all members at first, and ${costs.at(-1)?.toFixed(0)} µs at the end`,
    `the largest member has ${(memory / MIB).toFixed(0)} MiB of anonymous memory`,
    `a killed member serves ${(await secondsToServe(member, keys)).toFixed(1)} s after its start`,
  ];
  if (side.cluster !== undefined) {
    const seconds = await secondsToServe(learnerOf(side.cluster, 2, true), keys);
    figures.push(`one with an empty disk after ${seconds.toFixed(1)} s`);
  }
  return figures.join('; ');
}

/** Writes new keys, and returns all members' CPU time per key, in microseconds. */
async function write(side: Started, from: number, below: number, valueBytes: number): Promise<number> {
  const used = (): number => side.pids().reduce<number>((sum, pid) => sum + cpuUsOf(pid), 0);
  const count = Math.max(1, Math.min(TXN.keysMax, Math.floor(TXN.bytesMax / valueBytes)));
  const value = randomBytes(valueBytes);
  const txns = Array.from({ length: Math.ceil((below - from) / count) }, (_, index) => {
    const first = from + index * count;
    return putAll(
      Array.from({ length: Math.min(count, below - first) }, (_, offset) => keyOf(first + offset)),
      value,
    );
  });
  const before = used();
  await callAll(await side.store(), txns, TXN.inFlight);
  return (used() - before) / (below - from);
}

/**
 * Kills and restarts a member, and returns the time from its start until it answers a linearizable read. Throws if it
 * then lacks any keys.
 */
async function secondsToServe({ address, kill, restart }: Member, keys: number): Promise<number> {
  const count = async (request: Partial<RangeRequest>): Promise<number> => {
    const asked = RangeRequest.fromPartial({ ...request, countOnly: true });
    return Number((await at(address, undefined, (member) => member.unary(KVService.range, asked, CALL))).count);
  };
  await kill();
  // Give the other members time to elect a leader, so that the election does not count as startup time.
  await wait(3_000);
  const seconds = await secondsOf(async () => {
    await restart();
    await eventually('the member answers', () => count({ key: keyOf(0) }).catch(() => undefined), WAIT_MS_MAX);
  });
  const found = await count({ key: Buffer.from('/registry/'), rangeEnd: Buffer.from('/registry0') });
  if (found !== keys) throw new Error(`${address} has ${found} keys of ${keys}`);
  return seconds;
}

function learnerOf(cluster: Cluster, id: number, losesDisk = false): Member {
  const { etcd = '', data = '' } = cluster.members.find((each) => each.role === 'learner' && each.id === id) ?? {};
  const kill = async (): Promise<void> => {
    cluster.kill('learner', id);
    await cluster.ended('learner', id);
    if (losesDisk) rmSync(data, { recursive: true });
  };
  return { address: etcd, kill, restart: () => cluster.restart('learner', id) };
}

async function etcdMember(side: Started): Promise<Member> {
  const { address = '', signal, restart } = await eventually('a member leads', () => side.victim(true), CALL.timeoutMs);
  return { address, kill: async () => signal('SIGKILL'), restart };
}

/** Returns a key of 50 bytes. Keys are hashed, so that they are inserted in random order. */
function keyOf(number: number): Buffer {
  return Buffer.from(`/registry/${hash('sha1', String(number))}`);
}

async function secondsOf(work: () => Promise<void>): Promise<number> {
  const began = performance.now();
  await work();
  return (performance.now() - began) / 1_000;
}
