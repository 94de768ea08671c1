/** The load of `npm run bench -- scale`: puts, gets and watches on stores, and what each process uses meanwhile. */
import { readdirSync, readFileSync } from 'node:fs';
import type { Cluster, Member } from '../../deploy/local/cluster.ts';
import { portOf } from '../../deploy/local/layout.ts';
import { framed } from '../../shared/grpc-server/output.ts';
import { connect } from '../../shared/platform/grpc/connection.ts';
import {
  KVService,
  PutRequest,
  RangeRequest,
  WatchCreateRequest,
  WatchService,
} from '../../shared/wire/gen-store/etcd/rpc.ts';
import { LoadConnection } from './load-connection.ts';
import type { Load, Request } from './load-connection.ts';
import { wait } from './workers.ts';

const KEYS = 100;
/** A paced load begins its calls so often. Milliseconds. */
const PACE_MS = 10;
const WATCHERS = 1_000;
const CALL = { timeoutMs: 60_000 };

const keyOf = (number: number): Buffer => Buffer.from(`scale/${String(number).padStart(3, '0')}`);

export interface Calls {
  readonly isPut: boolean;
  /** One for each key. */
  readonly requests: readonly Request[];
}

export function putsOf(valueBytes: number): Calls {
  const { path, requestSerialize } = KVService.put;
  const value = Buffer.alloc(valueBytes, 'a');
  const bytesOf = (key: number): Buffer => requestSerialize(PutRequest.fromPartial({ key: keyOf(key), value }));
  return { isPut: true, requests: Array.from({ length: KEYS }, (_, key) => ({ path, framed: framed(bytesOf(key)) })) };
}

export const PUTS = putsOf(64);
/** Linearizable. */
export const GETS: Calls = {
  isPut: false,
  requests: Array.from({ length: KEYS }, (_, key) => ({
    path: KVService.range.path,
    framed: framed(KVService.range.requestSerialize(RangeRequest.fromPartial({ key: keyOf(key) }))),
  })),
};

/** One store, and how often a put of each key was acknowledged. */
export class Store {
  /** Of its learners. */
  readonly addresses: readonly string[];
  readonly puts = new Array<number>(KEYS).fill(0);

  constructor(addresses: readonly string[]) {
    this.addresses = addresses;
  }

  /** Throws unless every learner has each key in the version that the acknowledged puts give. */
  async verify(): Promise<void> {
    const request = RangeRequest.fromPartial({ key: keyOf(0), rangeEnd: keyOf(KEYS), keysOnly: true });
    for (const address of this.addresses) {
      const control = connect(address);
      const { kvs } = await control.unary(KVService.range, request, CALL).finally(() => control.close());
      const versions = new Map(kvs.map(({ key, version }) => [Buffer.from(key).toString(), Number(version)]));
      const wrong = this.puts.filter((puts, key) => puts !== (versions.get(keyOf(key).toString()) ?? 0)).length;
      if (wrong > 0)
        throw new Error(`the run does not count: at ${address}, ${wrong} keys were not put as often as acknowledged`);
    }
  }
}

/** One connection. */
export interface Caller {
  readonly store: Store;
  readonly address: string;
  readonly pace: { readonly inFlight: number } | { readonly perSecond: number };
}

/** Of a process. A proposer has no disk, so it writes to sockets only. */
export interface Used {
  readonly cpuUs: number;
  /** Calls of the system. One may carry several messages. */
  readonly writes: number;
  readonly bytes: number;
}

export interface Measured {
  readonly perSecond: number;
  /** For each answer, by the members that `isMeant` picks, together. */
  readonly each: (what: keyof Used, isMeant: (member: Member) => boolean) => number;
}

export interface Timing {
  readonly warmUpSeconds: number;
  readonly seconds: number;
}

/** Makes the calls, and checks the stores afterwards. Rejects if a call is refused. */
export async function underCalls(
  cluster: Cluster,
  callers: readonly Caller[],
  { isPut, requests }: Calls,
  timing: Timing,
): Promise<Measured> {
  const loads = callers.map(({ store, address, pace }) => ({
    port: portOf(address),
    isTls: false,
    isStream: false,
    ...('inFlight' in pace ? pace : { inFlight: 0, calls: 0 }),
    request: (number: number) => requests[number % KEYS] as Request,
    onAnswer: (number: number) => {
      if (isPut) store.puts[number % KEYS] = (store.puts[number % KEYS] as number) + 1;
    },
  }));
  const measured = await withConnections(loads, async (all) => {
    const began = performance.now();
    const pacing = setInterval(() => {
      for (const [at, { pace }] of callers.entries())
        if ('perSecond' in pace)
          all[at]?.add(Math.floor((pace.perSecond * (performance.now() - began)) / 1_000) - all[at].begun);
    }, PACE_MS).unref();
    const result = await measure(cluster, all, timing);
    clearInterval(pacing);
    for (const connection of all) connection.stop();
    while (all.some(({ answers, begun }) => answers < begun)) await wait(10);
    return result;
  });
  for (const store of new Set(callers.map((caller) => caller.store))) await store.verify();
  return measured;
}

/** One writer changes a key, and waits until all its watchers have heard of it. An answer is one event at one watcher. */
export function underWatches(cluster: Cluster, { addresses }: Store, timing: Timing): Promise<Measured> {
  const key = Buffer.from('watched');
  const value = WatchCreateRequest.fromPartial({ key });
  const message = WatchService.watch.requestSerialize({ requestUnion: { $case: 'createRequest', value } });
  const request = { path: WatchService.watch.path, framed: framed(message) };
  const state = { answers: 0, isOver: false, onAll: (): void => undefined };
  const heard = (): Promise<void> => new Promise((resolve) => (state.onAll = resolve));
  const loads = Array.from({ length: WATCHERS }, (_, at) => ({
    port: portOf(addresses[at % addresses.length] as string),
    ...{ isTls: false, isStream: true, inFlight: 1, calls: 1 },
    request: () => request,
    onAnswer: () => {
      if (++state.answers % WATCHERS === 0) state.onAll();
    },
  }));
  return withConnections(loads, async (all) => {
    // The first message says that the watch is created.
    await heard();
    const control = connect(addresses[0] as string);
    const put = PutRequest.fromPartial({ key, value: Buffer.alloc(64, 'a') });
    const write = async (): Promise<void> => {
      while (!state.isOver) await Promise.all([heard(), control.unary(KVService.put, put, CALL)]);
    };
    const measuring = measure(cluster, all, timing).finally(() => (state.isOver = true));
    const [measured] = await Promise.all([measuring, write()]).finally(() => control.close());
    if (all.some(({ answers }) => answers !== state.answers / WATCHERS))
      throw new Error('the run does not count: the watchers heard of different numbers of changes');
    return measured;
  });
}

async function withConnections<T>(
  loads: readonly Load[],
  use: (all: readonly LoadConnection[]) => Promise<T>,
): Promise<T> {
  let all: LoadConnection[] = [];
  try {
    return await new Promise((resolve, reject) => {
      all = loads.map((load) => new LoadConnection(load, reject));
      use(all).then(resolve, reject);
    });
  } finally {
    for (const connection of all) connection.close();
  }
}

async function measure(cluster: Cluster, all: readonly LoadConnection[], timing: Timing): Promise<Measured> {
  const look = (): { atMs: number; answers: number; used: Used[] } => ({
    atMs: performance.now(),
    answers: all.reduce((sum, { answers }) => sum + answers, 0),
    used: cluster.members.map(({ role, id }) => usedBy(cluster.pid(role, id))),
  });
  while (all.some(({ answers }) => answers === 0)) await wait(10);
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

/** Needs Linux. `usageOf` counts in ticks of 10 ms, of which a leader uses only a few in a run. */
function usedBy(pid: number | undefined): Used {
  const read = (file: string): string => readFileSync(`/proc/${String(pid)}/${file}`, 'utf8');
  const threads = readdirSync(`/proc/${String(pid)}/task`);
  const io = read('io');
  return {
    cpuUs: threads.reduce((sum, thread) => sum + parseInt(read(`task/${thread}/schedstat`)), 0) / 1_000,
    writes: Number(/^syscw: (\d+)/m.exec(io)?.[1]),
    bytes: Number(/^wchar: (\d+)/m.exec(io)?.[1]),
  };
}
