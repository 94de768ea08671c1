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
 * etcd loses its leading member. Synod loses the leading proposer, or all that one of three hosts holds, which is that
 * proposer, a learner and an acceptor.
 */
import { securedBy } from '../../shared/client/tls.ts';
import { connect } from '../../shared/rpc/connection.ts';
import type { Connection } from '../../shared/rpc/connection.ts';
import { KVService, PutRequest } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import type { Side, Store, Victim } from './sides.ts';
import { checkVersions } from './versions.ts';
import { unlessAborted, wait } from './workers.ts';

export type Death = 'killed' | 'vanished';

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

/** One death, after which the cluster is whole again. If it throws, as after an abort, the victim stays dead. */
export async function measureGap(
  side: Side,
  { death, isWholeHost, prefix, signal }: Round,
): Promise<{ ms: number; faults: string[] }> {
  const step = <T>(work: Promise<T>): Promise<T> => unlessAborted(signal, work);
  const store = await step(side.store());
  const writer = new Writer(store, prefix);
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
        store,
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

  constructor({ addresses, tls }: Store, prefix: string) {
    this.#all = this.#used = addresses.map((address) => connect(address, { secured: securedBy(tls) }));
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
