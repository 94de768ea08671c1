/**
 * The scenes that are counted. Each is one virtual second of one kind of etcd call, sent to one learner of an embedded
 * cluster.
 */
import { startCluster } from '../../services/local/embedded/index.ts';
import { portOf } from '../../services/local/layout.ts';
import { Member } from '../../services/local/embedded/member.ts';
import { MemoryDisk } from '../../services/local/embedded/memory-disk.ts';
import { framed } from '#shared/rpc/server/output.ts';
import { KVService, LeaseService, PutRequest, RangeRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { LoadConnection } from '../bench/load-connection.ts';
import type { Request } from '../bench/load-connection.ts';
import { DELAY_MS, member, sent } from './network.ts';
import type { Sent } from './network.ts';
import { after, schedule } from './time.ts';
import type { Part, Work } from './work.ts';

export interface Counted {
  /** Totals over all members, including heartbeats. */
  readonly counts: Readonly<Record<string, number>>;
  readonly work: Readonly<Record<Part, Work>>;
  /** What each proposer sent. */
  readonly proposers: Readonly<Record<string, Sent>>;
}

/** The duration of every scene. It is fixed so that all scenes include the same number of heartbeats. */
const SCENE_MS = 1_000;
const KEYS = 1_000;
const CONNECTIONS = 10;
const LONE_CALLS = 50;
/** The pause between two sequential calls. */
const PAUSE_MS = 15;

const keyOf = (number: number): Buffer => Buffer.from(`key/${String(number % KEYS).padStart(4, '0')}`);
const put = (number: number): Request => ({
  path: KVService.put.path,
  framed: framed(
    KVService.put.requestSerialize(PutRequest.fromPartial({ key: keyOf(number), value: Buffer.alloc(64, 'a') })),
  ),
});
const get = (number: number): Request => ({
  path: KVService.range.path,
  framed: framed(KVService.range.requestSerialize(RangeRequest.fromPartial({ key: keyOf(number) }))),
});
const list = (): Request => ({
  path: KVService.range.path,
  framed: framed(
    KVService.range.requestSerialize(RangeRequest.fromPartial({ key: keyOf(0), rangeEnd: Buffer.from('key0') })),
  ),
});
const grant = (number: number): Request => ({
  path: LeaseService.leaseGrant.path,
  framed: framed(LeaseService.leaseGrant.requestSerialize({ ID: BigInt(number + 1), TTL: 3_600n })),
});
const renewal = (number: number): Request => ({
  path: LeaseService.leaseKeepAlive.path,
  framed: framed(LeaseService.leaseKeepAlive.requestSerialize({ ID: BigInt(number + 1) })),
});

/** The syncs and bytes written, summed over all acceptors' journals. */
const journals = { syncs: 0, bytes: 0 };

/** Starts a cluster and runs all scenes. Returns the counts by scene name. */
export async function countAll(
  shape: { readonly acceptors: number; readonly learners: number },
  takeWork: () => Promise<Record<Part, Work>>,
): Promise<Record<string, Counted>> {
  nameMembers();
  watchJournals();
  const { stores } = await startCluster(shape);
  const callers = (addresses: readonly string[]): Caller[] =>
    Array.from({ length: CONNECTIONS }, (_, at) => new Caller(addresses[at % addresses.length] as string));
  const [atOne, atAll] = [callers(stores.slice(0, 1)), callers(stores)];
  const renewer = new Caller(stores[0] as string, true);
  await atOnce(atAll, grant);
  // Put every key through all learners, so that the keys exist and every learner has opened its stream to the leader.
  await atOnce(atAll, put);
  // Wait out the work that follows the setup: learners compare the idle log, and acceptors then write its new floor.
  // Starting at 12 s also puts all scenes between two of the checks that roles make on each other every ten seconds.
  await after(12 * SCENE_MS - schedule.now);
  const scenes = {
    idle: async () => 0,
    '50 lone puts': () => alone(atOne[0] as Caller, put),
    '1,000 puts at once': () => atOnce(atOne, put),
    '50 lone gets': () => alone(atOne[0] as Caller, get),
    '1,000 gets at once': () => atOnce(atOne, get),
    'a list of 1,000 keys': () => timed((atOne[0] as Caller).call([list()])),
    '1,000 renewals': () => atOnce([renewer], renewal),
  };
  const counted: Record<string, Counted> = {};
  await takeWork();
  for (const [name, scene] of Object.entries(scenes)) {
    sent.clear();
    Object.assign(journals, { syncs: 0, bytes: 0 });
    const [waitedMs] = await Promise.all([scene(), after(SCENE_MS)]);
    const sum = (of: keyof Sent): number => [...sent.values()].reduce((total, each) => total + each[of], 0);
    counted[name] = {
      counts: {
        'delays waited': Math.round(waitedMs / DELAY_MS),
        messages: sum('messages'),
        bytes: sum('bytes'),
        syncs: journals.syncs,
        'journal bytes': journals.bytes,
      },
      proposers: structuredClone(Object.fromEntries([...sent].filter(([from]) => from.startsWith('proposer')))),
      work: await takeWork(),
    };
  }
  return counted;
}

/** Makes LONE_CALLS calls, one at a time. Returns the sum of their latencies in milliseconds. */
async function alone(caller: Caller, request: (number: number) => Request): Promise<number> {
  let waitedMs = 0;
  for (let number = 0; number < LONE_CALLS; number++) {
    await after(PAUSE_MS);
    waitedMs += await timed(caller.call([request(number)]));
  }
  return waitedMs;
}

/** Makes one call for each key, all at once. Returns the milliseconds until the last response. */
async function atOnce(callers: readonly Caller[], request: (number: number) => Request): Promise<number> {
  const each = KEYS / callers.length;
  const requestsOf = (at: number): Request[] => Array.from({ length: each }, (_, i) => request(at * each + i));
  await after(PAUSE_MS);
  return timed(Promise.all(callers.map((caller, at) => caller.call(requestsOf(at)))));
}

async function timed(work: Promise<unknown>): Promise<number> {
  const began = schedule.now;
  await work;
  return schedule.now - began;
}

/** One client connection to a store. A failed call crashes the process. */
class Caller {
  readonly #connection: LoadConnection;
  #waiting: Request[] = [];
  #onAll = (): void => undefined;

  constructor(address: string, isStream = false) {
    const request = (): Request => this.#waiting.shift() as Request;
    const onAnswer = (): void => {
      if (this.#connection.answers === this.#connection.begun) this.#onAll();
    };
    const load = { port: portOf(address), isTls: false, isStream, inFlight: 0, calls: 0, request, onAnswer };
    this.#connection = new LoadConnection(load, (error) => {
      throw error;
    });
  }

  /** Sends the requests, and resolves when all are answered. */
  call(requests: readonly Request[]): Promise<void> {
    this.#waiting = [...requests];
    this.#connection.add(requests.length);
    return new Promise((resolve) => (this.#onAll = resolve));
  }
}

/** Sets the async-local `member` when a member starts, so that everything it does later is attributed to it. */
function nameMembers(): void {
  const { start } = Member.prototype;
  Member.prototype.start = function (this: Member) {
    return member.run(this.name, () => start.call(this));
  };
}

/** Counts journal writes and syncs, and makes a sync take one network delay. */
function watchJournals(): void {
  const { open } = MemoryDisk.prototype;
  MemoryDisk.prototype.open = async function (this: MemoryDisk, name, mode) {
    const file = await open.call(this, name, mode);
    return {
      ...file,
      write: (offset, bytes) => {
        journals.bytes += bytes.length;
        return file.write(offset, bytes);
      },
      sync: async () => {
        journals.syncs++;
        await after(DELAY_MS);
        await file.sync();
      },
    };
  };
}
