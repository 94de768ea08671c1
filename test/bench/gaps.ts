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
import { startCluster } from '../../services/local/cluster.ts';
import { claimPortBase } from '../../services/local/layout.ts';
import { connect } from '../../shared/rpc/connection.ts';
import type { Connection } from '../../shared/rpc/connection.ts';
import { KVService, PutRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import { Etcd } from '../support/etcd.ts';
import { etcdSide, synodSide } from './sides.ts';
import type { Side, Victim } from './sides.ts';
import { checkVersions } from './versions.ts';
import { unlessAborted, wait } from './workers.ts';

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
  /** Ends the measurement, which then throws. */
  readonly signal: AbortSignal;
  readonly say: (line: string) => void;
}

export interface Round {
  readonly death: Death;
  readonly isWholeHost: boolean;
  /** Of the keys that are put; no key has it yet. */
  readonly prefix: string;
  readonly signal: AbortSignal;
}

const SIGNALS = { killed: 'SIGKILL', vanished: 'SIGSTOP' } as const;
const PUT_EVERY_MS = 5;
/** How long puts are answered before the leader dies. A random part is added, so that it dies at any time between two heartbeats. */
const STEADY_MS = { least: 1_000, random: 100 };
/** For a put, and for a leader. It only ends what hangs: a slow answer is an answer. */
const WAIT_MS_MAX = 120_000;
const PUT = { timeoutMs: WAIT_MS_MAX };
const VALUE = new Uint8Array(64).fill(0x61);

/** Starts both clusters, measures them in turn, and stops them. Throws if a side answers no put for 120 s. */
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
    const sides = { synod: synodSide(cluster), synodHost: synodSide(cluster), etcd: etcdSide(etcd) };
    const all: Gaps[] = [];
    for (const death of ['killed', 'vanished'] as const) {
      const gaps = { synod: [] as number[], synodHost: [] as number[], etcd: [] as number[] };
      const faults: string[] = [];
      for (let round = 1; round <= rounds; round++) {
        for (const name of ['synod', 'etcd', 'synodHost'] as const) {
          const prefix = `${death}/${name}/${round}/`;
          const measured = await measureGap(sides[name], { death, isWholeHost: name !== 'synod', prefix, signal });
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

/** One death, after which the cluster is whole again. If it throws, as after an abort, the victim stays dead. */
export async function measureGap(
  side: Side,
  { death, isWholeHost, prefix, signal }: Round,
): Promise<{ ms: number; faults: string[] }> {
  const step = <T>(work: Promise<T>): Promise<T> => unlessAborted(signal, work);
  const addresses = await step(side.addresses());
  const writer = new Writer(addresses, prefix);
  let victim: Victim | undefined;
  let ms: number;
  try {
    await step(writer.answered());
    await step(wait(STEADY_MS.least / 2));
    victim = await step(eventually('a member leads', () => side.victim(isWholeHost), WAIT_MS_MAX));
    writer.avoid(victim.address);
    await step(wait(STEADY_MS.least / 2 + Math.random() * STEADY_MS.random));
    victim.signal(SIGNALS[death]);
    ms = await step(writer.answered());
  } finally {
    writer.stop();
    // A stopped process hears no request to end. And Ctrl-C has ended the other members of etcd, so a new one would find no quorum.
    victim?.signal('SIGKILL');
  }
  await victim.restart();
  const keys = [...writer.acknowledged];
  return {
    ms,
    faults: await step(
      checkVersions(
        addresses,
        keys,
        keys.map(() => 1),
      ),
    ),
  };
}

/** Puts new keys at a steady rate, from its construction until `stop`. */
class Writer {
  readonly acknowledged: string[] = [];
  readonly #all: readonly Connection[];
  #used: readonly Connection[];
  readonly #timer: NodeJS.Timeout;
  #deadline: NodeJS.Timeout | undefined;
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
      this.#deadline = setTimeout(() => {
        const addresses = [...silent].map(({ address }) => address).join(' and ');
        reject(new Error(`${addresses} answered no put within ${WAIT_MS_MAX} ms`));
      }, WAIT_MS_MAX);
      this.#onAnswer = (member, beganAt) => {
        if (beganAt < since) return;
        firstMs ??= performance.now() - since;
        silent.delete(member);
        if (silent.size > 0) return;
        clearTimeout(this.#deadline);
        resolve(firstMs);
      };
    });
  }

  stop(): void {
    clearInterval(this.#timer);
    clearTimeout(this.#deadline);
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
