/**
 * Goal: honest overload ends in waiting and refusals (R14). No role ends, memory stays within the budget, a lease that
 * is renewed lives, the leaders stay, a refusal has no effect, and the cluster serves afterwards. Method: real processes
 * with a heap of 512 MiB get bursts far beyond what they can hold. The test runs alone, because its bursts
 * take every core, and would make the tests beside it miss their time limits.
 *
 * A saturated machine may give a proposer no processor for 300 ms, and by default it is then rightly replaced. So the
 * proposers here wait longer for each other, and the default is checked against processor time: no turn of a proposer's
 * event loop may work for so long that its next heartbeat would come too late. A heartbeat that is held up for
 * less than three seconds without such work goes unnoticed.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import type { ClientHttp2Session } from 'node:http2';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, expect, test } from '@jest/globals';
import type { Member } from '../../../services/local/cluster.ts';
import { clientHeader } from '#shared/client/client.ts';
import { connect } from '#shared/client/index.ts';
import type { SynodClient } from '#shared/client/index.ts';
import { PROPOSER_DEFAULTS } from '#shared/paxos/proposer/context.ts';
import { framed } from '#shared/rpc/server/output.ts';
import * as etcd from '#shared/wire/gen-store/etcd/rpc.ts';
import { LearnerServiceService } from '#shared/wire/gen/synod/v1/learner_service.ts';
import { Protocol } from '#shared/wire/gen/synod/v1/proposer.ts';
import { ProposeRequest, ProposerServiceService } from '#shared/wire/gen/synod/v1/proposer_service.ts';
import { codeNumber } from '#shared/wire/status.ts';
import { LoadConnection } from '../../bench/load-connection.ts';
import type { Failure, Request } from '../../bench/load-connection.ts';
import { usageOf } from '../../bench/resources.ts';
import { Harness, ROOT, built, eventually, main, scratch } from '../../support/cluster.ts';

const MIB = 1024 * 1024;
const HEAP_MIB = 512;
/** The setting `memory` is half of the heap. The other half is for Node, garbage and decoded copies. */
const MEMORY_BYTES = (HEAP_MIB / 2) * MIB;
const ANONYMOUS_BYTES_MAX = 2 * MEMORY_BYTES;
/** What is in work when a share gets full is still counted. For answers, that is a piece for each long read. */
const overdraftOf = (share: string): number => (share === 'answers' ? 4 : 1.1);
const LEASE_SECONDS = 20;
const PATIENT = { timeoutMs: 300_000 };
const REFUSED = codeNumber('RESOURCE_EXHAUSTED');
/** A call whose time is over may have had its effect. */
const LATE = [codeNumber('DEADLINE_EXCEEDED'), codeNumber('UNAVAILABLE')];
const LOG = 'bulk';
const LARGE = Buffer.alloc(MIB, 1);
const TURN_MS_MAX = PROPOSER_DEFAULTS.silenceMsMin - PROPOSER_DEFAULTS.heartbeatMs;
const PROPOSER_ARGUMENTS = [
  '--import',
  join(ROOT, 'test/support/long-turns.mjs'),
  main('proposer'),
  '--peer-silence-min',
  '3s',
];

let harness: Harness;
let client: SynodClient;
let store: string;
let leader: string;
let leaders: unknown;
let lease: RenewedLease;
let gauges: Gauges;
const folder = scratch();
const longTurnsFile = join(folder.path, 'long-turns');
const sessions: ClientHttp2Session[] = [];

function requestOf<Req>(method: { path: string; requestSerialize: (request: Req) => Buffer }, request: Req): Request {
  return { path: method.path, framed: framed(method.requestSerialize(request)) };
}

const put = (key: string, value: Uint8Array): Request =>
  requestOf(etcd.KVService.put, etcd.PutRequest.fromPartial({ key: Buffer.from(key), value }));

const prefixed = (prefix: string) => ({ key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) });

const list = (prefix: string, limit: number): Request =>
  requestOf(etcd.KVService.range, etcd.RangeRequest.fromPartial({ ...prefixed(prefix), limit: BigInt(limit) }));

const propose = (log: string, payload: Uint8Array): Request =>
  requestOf(ProposerServiceService.propose, {
    ...ProposeRequest.decode(Buffer.alloc(0)),
    header: clientHeader(),
    log,
    protocol: Protocol.PROTOCOL_MULTI,
    payload,
  });

interface Refusal extends Failure {
  /** Since the burst began. */
  readonly afterMs: number;
}

/**
 * Makes so many calls on each connection at once, and waits until all have ended. After `patienceMs`, the clients leave
 * as soon as one call has ended: so a slow machine gets the same overload, and needs little more time.
 */
async function burst(
  address: string,
  [connections, calls]: readonly [number, number],
  request: Request | ((number: number) => Request),
  patienceMs = 8_000,
): Promise<Refusal[]> {
  const began = performance.now();
  const failures: Refusal[] = [];
  const errors: string[] = [];
  const load = {
    port: Number(address.split(':')[1]),
    isTls: false,
    isStream: false,
    inFlight: calls,
    calls,
    request: typeof request === 'function' ? request : () => request,
    onFailure: (failure: Failure) => failures.push({ ...failure, afterMs: performance.now() - began }),
  };
  const all = Array.from(
    { length: connections },
    () => new LoadConnection(load, (error) => errors.push(error.message)),
  );
  const isOver = (): boolean => {
    const ended = all.reduce((sum, { answers }) => sum + answers, 0);
    return ended === connections * calls || (ended > 0 && performance.now() - began > patienceMs);
  };
  await eventually('the burst is over', () => errors.length > 0 || isOver());
  for (const each of all) each.close();
  const refused = failures.filter(({ code }) => code === REFUSED);
  const wrong = failures.filter(({ code, outcome }) => (code === REFUSED ? outcome !== 'none' : !LATE.includes(code)));
  expect([...errors, ...new Set(wrong.map(({ trailers }) => trailers))]).toEqual([]);
  return refused;
}

function sessionTo(address: string): ClientHttp2Session {
  const session = connectHttp2(`http://${address}`, { maxSessionMemory: 1_000 }).on('error', () => undefined);
  sessions.push(session);
  return session;
}

const headersOf = (path: string) => ({ ':method': 'POST', ':path': path, 'content-type': 'application/grpc' });

/** Makes calls, and takes no more of their answers than fits into their windows. */
function stall(address: string, calls: number, { path, framed: body }: Request): void {
  const session = sessionTo(address);
  for (let i = 0; i < calls; i++)
    session
      .request(headersOf(path))
      .on('error', () => undefined)
      .end(body);
}

/** Renewed as etcd's clients do it, on one stream. */
class RenewedLease {
  readonly #id: bigint;
  readonly #session = connectHttp2(`http://${store}`).on('error', () => undefined);
  readonly #timer: NodeJS.Timeout;

  constructor(id: bigint) {
    this.#id = id;
    const { path, framed: body } = requestOf(etcd.LeaseService.leaseKeepAlive, { ID: id });
    const open = () =>
      this.#session
        .request(headersOf(path))
        .on('error', () => undefined)
        .resume();
    let stream = open();
    this.#timer = setInterval(() => {
      if (stream.closed && !this.#session.destroyed) stream = open();
      stream.write(body);
    }, 1_000);
  }

  async isAlive(): Promise<boolean> {
    const { TTL } = await askStore(() =>
      harness.at(store).unary(etcd.LeaseService.leaseTimeToLive, { ID: this.#id, keys: false }, PATIENT),
    );
    return TTL >= 0n;
  }

  close(): void {
    clearInterval(this.#timer);
    this.#session.destroy();
  }
}

/** The store gives up on a call after some seconds, and may still be at work on a burst. */
function askStore<T>(ask: () => Promise<T>): Promise<T> {
  return eventually('the store answers', () => ask().catch(() => undefined));
}

async function metricsOf({ http }: Member): Promise<string> {
  return (await fetch(`http://${http}/metrics`)).text();
}

/** The peaks of every role's memory, as parts of what is allowed. */
class Gauges {
  readonly peaks = new Map<string, number>();
  readonly #asked = new Set<Member>();
  readonly #timer = setInterval(() => {
    for (const member of harness.cluster.members) this.#look(member);
  }, 500);

  #look(member: Member): void {
    const { role, id } = member;
    this.#note(`${role} ${id}: anonymous`, usageOf(harness.cluster.pid(role, id)).anonymousBytes / ANONYMOUS_BYTES_MAX);
    if (this.#asked.has(member)) return;
    this.#asked.add(member);
    void metricsOf(member)
      .then((text) => {
        const max = sharesIn(text, 'max');
        for (const [share, used] of sharesIn(text, 'used'))
          this.#note(`${role} ${id}: ${share}`, used / (overdraftOf(share) * (max.get(share) ?? 0)));
      })
      .catch(() => undefined)
      .finally(() => this.#asked.delete(member));
  }

  #note(name: string, part: number): void {
    this.peaks.set(name, Math.max(part, this.peaks.get(name) ?? 0));
  }

  close(): void {
    clearInterval(this.#timer);
  }
}

function sharesIn(metrics: string, of: 'used' | 'max'): Map<string, number> {
  const lines = metrics.matchAll(new RegExp(`_memory_${of}_bytes\\{.*share="([^"]+)".*\\} (\\S+)`, 'g'));
  return new Map([...lines].map(([, share = '', bytes]) => [share, Number(bytes)]));
}

/** Writes to the log and to the store, and returns the ballots under which that was done. */
async function serve(): Promise<unknown> {
  const request = etcd.PutRequest.fromPartial({ key: Buffer.from('probe') });
  const { ballot } = await client.propose(LOG, 'probe');
  const { header } = await askStore(() => harness.at(store).unary(etcd.KVService.put, request, PATIENT));
  return { log: ballot, store: header?.raftTerm.toString() };
}

beforeAll(async () => {
  await built();
  harness = await Harness.start({
    roleCommand: (role) => ({
      command: process.execPath,
      arguments: role === 'proposer' ? PROPOSER_ARGUMENTS : [main(role)],
    }),
    env: {
      NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB} --max-semi-space-size=16`,
      LONG_TURNS_FILE: longTurnsFile,
      LONG_TURNS_MS: String(TURN_MS_MAX),
    },
  });
  const { cluster } = harness;
  store = harness.member('learner', 1).etcd as string;
  const members = { proposers: cluster.addresses('proposer'), learners: cluster.addresses('learner') };
  client = connect({ ...members, stores: [store], ...PATIENT });
  for (let at = 0; at < 4; at++) {
    await client.propose(LOG, LARGE);
    await client.store.put(`large/${at}`, LARGE);
  }
  await Promise.all(Array.from({ length: 60 }, (_, at) => client.store.put(`pods/${at}`, LARGE.subarray(0, 10_000))));
  leaders = await serve();
  leader = harness.member('proposer', await harness.leads(LOG)).grpc;
  const grant = { ID: 0n, TTL: BigInt(LEASE_SECONDS) };
  lease = new RenewedLease((await harness.at(store).unary(etcd.LeaseService.leaseGrant, grant, PATIENT)).ID);
  gauges = new Gauges();
  // Loading the program is one long turn, before the proposer leads anything.
  writeFileSync(longTurnsFile, '');
});

afterEach(async () => {
  for (const session of sessions.splice(0)) session.destroy();
  const { cluster } = harness;
  const ended = cluster.members.filter(({ role, id }) => cluster.pid(role, id) === undefined);
  expect(ended.map(({ role, id }) => cluster.lastEnd(role, id))).toEqual([]);
  const before = leaders;
  leaders = await serve();
  const beyondBudget = [...gauges.peaks].filter(([, part]) => part > 1);
  gauges.peaks.clear();
  const longTurns = readFileSync(longTurnsFile, 'utf8');
  writeFileSync(longTurnsFile, '');
  expect({ beyondBudget, longTurns, leaders, isLeaseAlive: await lease.isAlive() }).toEqual({
    beyondBudget: [],
    longTurns: '',
    leaders: before,
    isLeaseAlive: true,
  });
});

afterAll(async () => {
  for (const each of [gauges, lease, client]) (each as typeof each | undefined)?.close();
  await (harness as Harness | undefined)?.stop();
  folder.remove();
});

test('the shares of each role add up to its budget', async () => {
  for (const member of harness.cluster.members) {
    const sum = [...sharesIn(await metricsOf(member), 'max').values()].reduce((total, bytes) => total + bytes, 0);
    expect([member.role, sum]).toEqual([member.role, MEMORY_BYTES]);
  }
});

test('64 writers of 1 MiB on one connection wait', async () => {
  const refused = await burst(store, [1, 64], put('blob', LARGE), Infinity);
  // Only on a machine that is too slow for half of their deadline is any of them refused.
  expect(refused.filter(({ afterMs }) => afterMs < 14_000)).toEqual([]);
});

test('small values', async () => {
  const value = Buffer.alloc(100);
  await Promise.all([burst(store, [30, 1_000], put('small', value)), burst(leader, [30, 1_000], propose(LOG, value))]);
});

test('values of 1 MiB', async () => {
  const bursts = await Promise.all([
    burst(store, [4, 100], put('blob', LARGE)),
    burst(leader, [4, 100], propose(LOG, LARGE)),
  ]);
  for (const refused of bursts) expect(refused.length).toBeGreaterThan(0);
});

test('the client gets all of its large values through', async () => {
  const answers = await Promise.all(Array.from({ length: 40 }, () => client.propose(LOG, LARGE)));
  expect(new Set(answers.map(({ slot }) => slot)).size).toBe(40);
});

test('1,000 logs', async () => {
  const value = Buffer.alloc(1_000);
  await burst(leader, [20, 1_000], (number) => propose(`log-${number}`, value));
});

test('large lists', async () => {
  await Promise.all([burst(store, [4, 25], list('pods', 60)), burst(store, [4, 1_000], list('pods', 20))]);
});

test('stalled readers are evicted', async () => {
  const member = harness.member('learner', 1);
  const evicted = async (): Promise<number> =>
    Number(/_grpc_refused_total\{.*limit="stall\.time".*\} (\d+)/.exec(await metricsOf(member))?.[1]);
  const before = await evicted();
  const history = {
    requestUnion: { $case: 'createRequest', value: { ...prefixed('large'), startRevision: 1n } },
  } as const;
  const page = { header: clientHeader(), log: LOG, from: 0, all: false };
  const { subscribe, read } = LearnerServiceService;
  stall(store, 200, requestOf(etcd.WatchService.watch, etcd.WatchRequest.fromPartial(history)));
  stall(store, 200, list('large', 4));
  stall(store, 1_000, list('pods', 20));
  stall(member.grpc, 500, requestOf(subscribe, page));
  stall(member.grpc, 500, requestOf(read, { ...page, limit: 0, linearizable: false }));
  await eventually('readers are evicted', async () => (await evicted()) > before + 100);
  const { entries } = await client.read(LOG, { limit: 1 });
  expect(entries).toHaveLength(1);
});
