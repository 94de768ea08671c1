/**
 * How long Synod and etcd acknowledge no write after their leader has died. Both run with default settings and sync their disks.
 *
 * The client begins a put every 5 ms, at the surviving members in turn, and does not wait for the one before. So a put that is lost with
 * the leader delays no other, and the gap is the cluster's, not a time-out of the client. The gap lasts from the signal to the first answer to
 * a put that was begun after it.
 *
 * A leader is `killed` with SIGKILL: its kernel closes its connections and refuses new ones. It has `vanished` after SIGSTOP, which needs no
 * root: its connections stay open, and nothing more comes over them. Unlike a host that is gone, its kernel still acknowledges packets and
 * accepts connections. Both sides detect a dead leader by missing heartbeats, which are missing either way.
 *
 * etcd loses its leading member. Synod is measured twice: it loses the leading proposer, and it loses all that one of three hosts holds,
 * which is that proposer, a learner and an acceptor (another acceptor in each round).
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { startCluster } from '../../deploy/local/cluster.ts';
import type { Cluster, Member } from '../../deploy/local/cluster.ts';
import { claimPortBase } from '../../deploy/local/layout.ts';
import { DEFAULT_STORE } from '../../shared/machine/stores.ts';
import { connect } from '../../shared/platform/grpc/connection.ts';
import type { Connection } from '../../shared/platform/grpc/connection.ts';
import { storeLog } from '../../shared/store/log.ts';
import { KVService, MaintenanceService, PutRequest, RangeRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { Etcd } from '../etcd/etcd.ts';
import { Target } from './target.ts';
import { wait } from './workers.ts';

export type Death = 'killed' | 'vanished';

/** The gaps after one kind of death, in milliseconds, round by round. */
export interface Gaps {
  readonly death: Death;
  /** Synod loses the leading proposer. */
  readonly synod: readonly number[];
  /** Synod loses the leading proposer, an acceptor and a learner. */
  readonly synodHost: readonly number[];
  readonly etcd: readonly number[];
  /** Acknowledged writes that are not there, or there twice. */
  readonly faults: readonly string[];
}

export interface GapOptions {
  /** An empty folder, on the disk that is measured. */
  readonly folder: string;
  /** The path of etcd's program. */
  readonly etcd: string;
  /** Deaths of each kind on each side. */
  readonly rounds: number;
  /** Ends the measurement after the present round. */
  readonly signal: AbortSignal;
  readonly say: (line: string) => void;
}

export interface Side {
  /** Where the API of etcd is served. */
  readonly addresses: readonly string[];
  /** What dies with the present leader; undefined while nobody leads. */
  readonly victim: () => Promise<Victim | undefined>;
}

interface Victim {
  readonly pids: readonly (number | undefined)[];
  /** The one among `addresses` that dies. */
  readonly address: string | undefined;
  /** Starts the processes again, and resolves when they are ready. */
  readonly restart: () => Promise<void>;
}

const SIGNALS = { killed: 'SIGKILL', vanished: 'SIGSTOP' } as const;
const PUT_EVERY_MS = 5;
const PUT = { timeoutMs: 1_000 };
const CALL = { timeoutMs: 10_000 };
/** How long puts are answered before the leader dies. A random part is added, so that it dies at any time between two heartbeats. */
const STEADY_MS = { least: 1_000, random: 100 };
const WAIT_MS_MAX = 30_000;
const VALUE = new Uint8Array(64).fill(0x61);

/** Starts both clusters, measures them in turn, and stops them. Throws if a side answers no put for 30 s. */
export async function measureGaps({ folder, etcd: program, rounds, signal, say }: GapOptions): Promise<Gaps[]> {
  const stops: (() => Promise<void>)[] = [];
  try {
    const ports = await claimPortBase();
    stops.push(() => ports.release());
    const cluster = await startCluster({ data: join(folder, 'gaps-synod'), portBase: 'free', restart: false, signal });
    stops.push(() => cluster.stop());
    mkdirSync(join(folder, 'gaps-etcd'));
    const etcd = await Etcd.start(program, join(folder, 'gaps-etcd'), ports.ports.slice(0, 6), true);
    stops.push(() => etcd.stop());
    const sides = { synod: synodSide(cluster, false), synodHost: synodSide(cluster, true), etcd: etcdSide(etcd) };
    const all: Gaps[] = [];
    for (const death of ['killed', 'vanished'] as const) {
      const gaps = { synod: [] as number[], synodHost: [] as number[], etcd: [] as number[] };
      const faults: string[] = [];
      for (let round = 1; round <= rounds; round++) {
        for (const name of ['synod', 'etcd', 'synodHost'] as const) {
          signal.throwIfAborted();
          const measured = await measureGap(sides[name], death, `${death}/${name}/${round}/`);
          gaps[name].push(measured.ms);
          faults.push(...measured.faults.map((fault) => `${name}: ${fault}`));
        }
        const [alone, host, theirs] = [gaps.synod, gaps.synodHost, gaps.etcd].map((each) => each.at(-1)?.toFixed(0));
        say(`  leader ${death}, ${round} of ${rounds}: ${alone} ms, with its whole host ${host} ms, etcd ${theirs} ms`);
      }
      all.push({ death, ...gaps, faults });
    }
    return all;
  } finally {
    for (const stop of stops.toReversed()) await stop();
  }
}

/** `cluster` must not restart its members by itself. */
export function synodSide(cluster: Cluster, isWholeHost: boolean): Side {
  let deaths = 0;
  const victim = async (): Promise<Victim | undefined> => {
    const target = new Target(cluster);
    const leader = await target.leader(storeLog(DEFAULT_STORE.number));
    target.close();
    if (leader === undefined) return undefined;
    const ids = { proposer: leader, learner: leader, acceptor: 1 + (deaths++ % 3) };
    const dies = ({ role, id }: Member): boolean => id === ids[role] && (isWholeHost || role === 'proposer');
    const members = cluster.members.filter(dies);
    return {
      pids: members.map(({ role, id }) => cluster.pid(role, id)),
      address: members.find(({ role }) => role === 'learner')?.etcd,
      restart: async () => {
        await Promise.all(members.map(({ role, id }) => cluster.restart(role, id)));
        await cluster.ready();
      },
    };
  };
  return { addresses: cluster.members.flatMap(({ etcd }) => etcd ?? []), victim };
}

export function etcdSide(etcd: Etcd): Side {
  const victim = async (): Promise<Victim | undefined> => {
    for (const [at, address] of etcd.addresses.entries()) {
      const { header, leader } = await ask(address, (member) => member.unary(MaintenanceService.status, {}, CALL));
      if (header?.memberId === leader) return { pids: [etcd.pids[at]], address, restart: () => etcd.restart(at) };
    }
    return undefined;
  };
  return { addresses: etcd.addresses, victim };
}

/** One death, after which the cluster is whole again. `prefix`: of the keys that are put; no key has it yet. */
export async function measureGap(side: Side, death: Death, prefix: string): Promise<{ ms: number; faults: string[] }> {
  const writer = new Writer(side.addresses, prefix);
  let victim: Victim | undefined;
  let ms: number;
  try {
    await writer.answered();
    await wait(STEADY_MS.least / 2);
    victim = await side.victim();
    if (victim === undefined) throw new Error('nobody leads, although puts are answered');
    writer.avoid(victim.address);
    await wait(STEADY_MS.least / 2 + Math.random() * STEADY_MS.random);
    for (const pid of victim.pids) process.kill(pid as number, SIGNALS[death]);
    ms = await writer.answered();
  } finally {
    writer.stop();
    await victim?.restart();
  }
  const faults = await Promise.all(side.addresses.map((address) => check(address, prefix, writer.acknowledged)));
  return { ms, faults: faults.flat() };
}

/** What is wrong at a member with the keys that were acknowledged: each must be there, and have been put once. */
export async function check(address: string, prefix: string, acknowledged: readonly string[]): Promise<string[]> {
  const request = RangeRequest.fromPartial({ key: Buffer.from(prefix), rangeEnd: Buffer.from(`${prefix}~`) });
  const { kvs } = await ask(address, (member) => member.unary(KVService.range, request, CALL));
  const versions = new Map(kvs.map(({ key, version }) => [Buffer.from(key).toString(), version]));
  const wrong = acknowledged.filter((key) => versions.get(key) !== 1n).length;
  return wrong === 0 ? [] : [`${wrong} of ${acknowledged.length} acknowledged keys were not put once at ${address}`];
}

async function ask<T>(address: string, call: (member: Connection) => Promise<T>): Promise<T> {
  const member = connect(address);
  try {
    return await call(member);
  } finally {
    member.close();
  }
}

/** Puts new keys at a steady rate, from its construction until `stop`. */
class Writer {
  readonly acknowledged: string[] = [];
  readonly #all: readonly Connection[];
  #used: readonly Connection[];
  readonly #timer: NodeJS.Timeout;
  #onAnswer: (member: Connection, beganAt: number) => void = () => undefined;

  constructor(addresses: readonly string[], prefix: string) {
    this.#all = this.#used = addresses.map((address) => connect(address));
    let count = 0;
    this.#timer = setInterval(() => {
      count++;
      this.#put(this.#used[count % this.#used.length] as Connection, `${prefix}${count}`);
    }, PUT_EVERY_MS);
  }

  /** No more puts go to this member. */
  avoid(address: string | undefined): void {
    this.#used = this.#all.filter((member) => member.address !== address);
  }

  /** Waits until every member has answered a put that was begun from now on. Resolves with the milliseconds until the first one did. */
  answered(): Promise<number> {
    const since = performance.now();
    const silent = new Set(this.#used);
    let firstMs: number | undefined;
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => {
        const addresses = [...silent].map(({ address }) => address).join(' and ');
        reject(new Error(`${addresses} answered no put within ${WAIT_MS_MAX} ms`));
      }, WAIT_MS_MAX);
      this.#onAnswer = (member, beganAt) => {
        if (beganAt < since) return;
        firstMs ??= performance.now() - since;
        silent.delete(member);
        if (silent.size > 0) return;
        clearTimeout(timer);
        resolve(firstMs);
      };
    });
  }

  stop(): void {
    clearInterval(this.#timer);
    for (const member of this.#all) member.close();
  }

  #put(member: Connection, key: string): void {
    const beganAt = performance.now();
    member.unary(KVService.put, PutRequest.fromPartial({ key: Buffer.from(key), value: VALUE }), PUT).then(
      () => {
        this.acknowledged.push(key);
        this.#onAnswer(member, beganAt);
      },
      // Its outcome is unknown, and the next put is on its way already.
      () => undefined,
    );
  }
}
