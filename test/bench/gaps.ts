/**
 * Measures the gap in acknowledged writes after the leader dies, for Synod and for etcd. Both use default settings and
 * sync their disks.
 *
 * The client sends a put every 5 ms, rotating through the surviving members, without waiting for earlier puts. A put
 * that is lost with the leader therefore delays no other, and the gap reflects the cluster rather than a client
 * timeout. The gap lasts from the signal to the first response to a put that was sent after it.
 *
 * A leader is `killed` with SIGKILL: the kernel closes its connections and refuses new ones. A leader has `vanished`
 * after SIGSTOP, which needs no root: its connections stay open but silent. Unlike with a dead host, the kernel still
 * acknowledges packets and accepts connections. That does not matter, because both systems detect a dead leader by
 * missing heartbeats.
 *
 * etcd loses its leading member. Synod loses either the leading proposer alone, or one of three hosts: that proposer, a
 * learner and an acceptor.
 */
import { securedBy } from '#shared/client/tls.ts';
import { connect } from '#shared/rpc/connection.ts';
import type { Connection } from '#shared/rpc/connection.ts';
import { KVService, PutRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import { eventually } from '../support/cluster.ts';
import type { Side, Store, Victim } from './sides.ts';
import { checkVersions } from './versions.ts';
import { unlessAborted, wait } from './workers.ts';

export type Death = 'killed' | 'vanished';

export interface Round {
  readonly death: Death;
  readonly isWholeHost: boolean;
  /** The prefix of the keys to put. No existing key may have it. */
  readonly prefix: string;
  readonly signal: AbortSignal;
}

const SIGNALS = { killed: 'SIGKILL', vanished: 'SIGSTOP' } as const;
const PUT_EVERY_MS = 5;
/**
 * How long the load runs before the leader dies. The random part makes the death fall anywhere between two heartbeats.
 */
const STEADY_MS = { least: 1_000, random: 100 };
/**
 * The timeout for a put and for finding a leader. It is long so that slow responses are measured rather than dropped.
 */
const WAIT_MS_MAX = 120_000;
const PUT = { timeoutMs: WAIT_MS_MAX };
const VALUE = new Uint8Array(64).fill(0x61);

/**
 * Kills the leader once, measures the gap, and restarts the victim. If this throws, for example after an abort, the
 * victim is not restarted.
 */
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
    // Use SIGKILL, because a stopped process does not react to SIGTERM. Do not restart here: after Ctrl-C the other
    // etcd members have exited, so a restarted one would wait for a quorum.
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

  /** Stops sending puts to this member. */
  avoid(address: string | undefined): void {
    this.#used = this.#all.filter((member) => member.address !== address);
  }

  /**
   * Waits until every member in use has answered a put sent after this call. Returns the milliseconds until the first
   * such response.
   */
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
      // Ignore a failed put. Its outcome is unknown, so its key is not checked, and later puts continue.
      () => undefined,
    );
  }
}
