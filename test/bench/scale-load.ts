/** The loads of `npm run bench -- scale`: puts, gets and watches on stores, with each process's resource usage. */
import { readFileSync } from 'node:fs';
import type { Cluster, Member } from '../../services/local/cluster.ts';
import { portOf } from '../../services/local/layout.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { KVService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { allWork, drain, LoadConnection } from './load-connection.ts';
import type { Load } from './load-connection.ts';
import { getOf, WATCHERS, watchersLoad } from './loads.ts';
import type { Call } from './loads.ts';
import { cpuUsOf } from './resources.ts';
import { checkVersions } from './versions.ts';
import { wait } from './workers.ts';

const KEYS = 100;
/** How often a load with a fixed rate sends the calls that are due. */
const PACE_MS = 10;

const NAMES = Array.from({ length: KEYS }, (_, key) => `scale/${String(key).padStart(3, '0')}`);
const keyOf = (number: number): Buffer => Buffer.from(NAMES[number] as string);

export interface Calls {
  readonly isPut: boolean;
  /** One request for each key. */
  readonly requests: readonly Call[];
}

export function putsOf(valueBytes: number): Calls {
  const { path, requestSerialize } = KVService.put;
  const value = Buffer.alloc(valueBytes, 'a');
  const bytesOf = (key: number): Buffer => requestSerialize(PutRequest.fromPartial({ key: keyOf(key), value }));
  return { isPut: true, requests: Array.from({ length: KEYS }, (_, key) => ({ path, framed: framed(bytesOf(key)) })) };
}

export const PUTS = putsOf(64);
/** Linearizable gets of the keys that PUTS writes. */
export const GETS: Calls = { isPut: false, requests: NAMES.map((_, key) => getOf(keyOf(key))) };

/** A store under load, with the number of acknowledged puts of each key. */
export class Store {
  /** The store's address at each of its learners. */
  readonly addresses: readonly string[];
  readonly puts = new Array<number>(KEYS).fill(0);

  constructor(addresses: readonly string[]) {
    this.addresses = addresses;
  }
}

function refuse(faults: readonly string[]): void {
  if (faults.length > 0) throw new Error(`the run does not count: ${faults.join('; ')}`);
}

/** One connection of the load: its target and its pace. */
export interface Caller {
  readonly store: Store;
  readonly address: string;
  readonly pace: { readonly inFlight: number } | { readonly perSecond: number };
}

/** The resources that one process has used. For a proposer, which has no disk, all writes go to sockets. */
export interface Used {
  readonly cpuUs: number;
  /** The number of write system calls. One write may carry several messages. */
  readonly writes: number;
  readonly bytes: number;
}

export interface Measured {
  readonly perSecond: number;
  /** Returns the usage per response, summed over the members that `isMeant` selects. */
  readonly each: (what: keyof Used, isMeant: (member: Member) => boolean) => number;
}

export interface Timing {
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

/**
 * Measures a load, then verifies the stores. Rejects if a call fails, a response is wrong, or a put did not take effect
 * exactly once.
 */
export async function underCalls(
  cluster: Cluster,
  callers: readonly Caller[],
  { isPut, requests }: Calls,
  timing: Timing,
): Promise<Measured> {
  let wrong = 0;
  const loads = callers.map(({ store, address, pace }) => ({
    port: portOf(address),
    isTls: false,
    isStream: false,
    ...('inFlight' in pace ? pace : { inFlight: 0, calls: 0 }),
    request: (number: number) => requests[number % KEYS] as Call,
    onAnswer: (number: number) => {
      if (isPut) store.puts[number % KEYS] = (store.puts[number % KEYS] as number) + 1;
    },
    onSample: (number: number, answer: Buffer) => {
      if (requests[number % KEYS]?.isRight?.(answer) === false) wrong++;
    },
  }));
  const measured = await withConnections(loads, async (all) => {
    const began = performance.now();
    const pacing = setInterval(() => {
      for (const [at, { pace }] of callers.entries())
        if ('perSecond' in pace)
          all[at]?.add(Math.floor((pace.perSecond * (performance.now() - began)) / 1_000) - all[at].begun);
    }, PACE_MS).unref();
    try {
      await allWork(all);
      return await measure(cluster, () => all.reduce((sum, { answers }) => sum + answers, 0), timing);
    } finally {
      clearInterval(pacing);
    }
  });
  if (wrong > 0) refuse([`${wrong} sampled answers are wrong`]);
  for (const { addresses, puts } of new Set(callers.map(({ store }) => store)))
    refuse(await checkVersions({ addresses }, NAMES, puts));
  return measured;
}

/** Measures `watchersLoad`. Each event delivered to one watcher counts as a response. */
export async function underWatches(cluster: Cluster, store: Store, timing: Timing): Promise<Measured> {
  let events = 0;
  let measuring: Promise<Measured> | undefined;
  const faults = await watchersLoad(store, {
    answered: () => (events += WATCHERS),
    hold: async () => {
      measuring = measure(cluster, () => events, timing);
      // Defer this error. If it was caused by a lost event, that failure is more informative and is thrown first.
      await measuring.catch(() => undefined);
    },
  });
  refuse(faults);
  return measuring as Promise<Measured>;
}

/** Opens the connections and calls `use`, then waits for outstanding responses and closes them. */
async function withConnections<T>(
  loads: readonly Load[],
  use: (all: readonly LoadConnection[]) => Promise<T>,
): Promise<T> {
  let all: LoadConnection[] = [];
  try {
    return await new Promise((resolve, reject) => {
      all = loads.map((load) => new LoadConnection(load, reject));
      use(all)
        .then((result) => drain(all).then(() => resolve(result)))
        .catch(reject);
    });
  } finally {
    for (const connection of all) connection.close();
  }
}

async function measure(cluster: Cluster, answersSoFar: () => number, timing: Timing): Promise<Measured> {
  const look = (): { atMs: number; answers: number; used: Used[] } => ({
    atMs: performance.now(),
    answers: answersSoFar(),
    used: cluster.members.map(({ role, id }) => usedBy(cluster.pid(role, id))),
  });
  await wait(1_000 * timing.warmUpSeconds);
  const before = look();
  await wait(1_000 * timing.seconds);
  const after = look();
  const answers = after.answers - before.answers;
  if (answers === 0) throw new Error('nothing was answered while it was measured: the machine is too busy');
  const sum = (used: readonly Used[], what: keyof Used, isMeant: (member: Member) => boolean): number =>
    cluster.members.reduce((total, member, at) => total + (isMeant(member) ? (used[at] as Used)[what] : 0), 0);
  return {
    perSecond: (1_000 * answers) / (after.atMs - before.atMs),
    each: (what, isMeant) => (sum(after.used, what, isMeant) - sum(before.used, what, isMeant)) / answers,
  };
}

/** Reads a process's usage from /proc, so this works only on Linux. */
function usedBy(pid: number | undefined): Used {
  const io = readFileSync(`/proc/${String(pid)}/io`, 'utf8');
  return {
    cpuUs: cpuUsOf(pid),
    writes: Number(/^syscw: (\d+)/m.exec(io)?.[1]),
    bytes: Number(/^wchar: (\d+)/m.exec(io)?.[1]),
  };
}
