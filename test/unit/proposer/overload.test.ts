/**
 * Goal: a starved or overloaded cluster gets slower and keeps its leaders, and a quiet one replaces a dead leader as
 * fast as ever (R14).
 * Method: three proposers with their default settings and three acceptors, in virtual time, on links that keep their
 * order.
 */
import { describe, expect, test } from '@jest/globals';
import { Batch } from '#shared/base/batch.ts';
import { Delays } from '../../../services/proposer/delays.ts';
import { ProposerNode } from '../../../services/proposer/node.ts';
import { WINDOW_BYTES } from '../../../services/proposer/window.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import type { ToAcceptor } from '#shared/paxos/messages.ts';
import type { Answer } from '#shared/paxos/peers.ts';
import { majority } from '#shared/paxos/quorum/quorum.ts';
import { ManualClock } from '../../support/manual-clock.ts';
import { Prng } from '../../support/prng.ts';
import { silentLog } from '../../support/silent-log.ts';
import { Acceptors } from '../paxos/hearts.ts';
import { owner } from '../../support/paxos.ts';

const MIB = 1024 * 1024;
const LARGE = new Uint8Array(MIB);
const SMALL = new Uint8Array(100);
const PROPOSERS = [1, 2, 3];
const ANYTHING = { bytes: 0, check: () => ({ kind: 'new' }) as const, feed: () => undefined };

interface Link {
  readonly queue: Fifo<{ readonly at: number; readonly bytes: number; readonly deliver: () => void }>;
  busyUntil: number;
  bytes: number;
}

class Cluster {
  readonly clock = new ManualClock();
  readonly nodes = new Map(PROPOSERS.map((id) => [id, this.#node(id)]));
  readonly answers: Answer[] = [];
  campaigns = 0;
  /** The most bytes that waited on one link. */
  queuedBytes = 0;
  latencyMs = (): number => 1;
  bytesAMs = Infinity;
  /** What an acceptor needs for each Prepare and Accept. */
  requestMs = 0;
  readonly #acceptors = new Acceptors();
  readonly #links = new Map<string, Link>();
  readonly #pausedUntil = new Map<string, number>();

  constructor() {
    for (const node of this.nodes.values()) node.start();
    this.clock.advance(1_000);
  }

  propose(at: number, log: string, entry: Uint8Array, timeoutMs = 600_000, then?: () => void): void {
    this.nodes
      .get(at)!
      .intake.submit({ log, entries: Batch.of([entry]), protocol: 'multi', retry: false, timeoutMs }, (answer) => {
        this.answers.push(answer);
        then?.();
      });
  }

  /** A client that writes one value after the other. */
  keepWriting(at: number, entry: Uint8Array): void {
    this.propose(at, 'log', entry, undefined, () => this.keepWriting(at, entry));
  }

  /** Elects the leader of the log, and returns it and another proposer. */
  elect(): { leader: number; follower: number } {
    this.propose(1, 'log', SMALL);
    this.clock.advance(1_000);
    this.answers.length = 0;
    const leader = this.nodes.get(1)!.machine.leaderOf('log')!;
    return { leader, follower: (leader % 3) + 1 };
  }

  get chosen(): number {
    return this.answers.filter(({ kind }) => kind === 'chosen').length;
  }

  /** Milliseconds until so many values are chosen. */
  msUntilChosen(count: number): number {
    const since = this.clock.now();
    while (this.chosen < count && this.clock.now() - since < 120_000) this.clock.advance(25);
    return this.clock.now() - since;
  }

  pause(process: string, ms: number): void {
    this.#pausedUntil.set(process, this.clock.now() + ms);
  }

  /** From now on, the process gets the processor for a moment, and then waits for up to `ms`. */
  starve(process: string, ms: number, prng: Prng): void {
    const waitMs = prng.next() * ms;
    this.pause(process, waitMs);
    this.clock.after(waitMs + 30, () => this.starve(process, ms, prng));
  }

  #run(process: string, ms: number, work: () => void): () => void {
    let cancel = this.clock.after(ms, () => {
      const leftMs = (this.#pausedUntil.get(process) ?? 0) - this.clock.now();
      if (leftMs > 1e-6) cancel = this.#run(process, leftMs, work);
      else work();
    });
    return () => cancel();
  }

  #send(from: string, to: string, bytes: number, workMs: number, deliver: () => void): void {
    const link: Link = this.#links.get(from + to) ?? { queue: new Fifo(), busyUntil: 0, bytes: 0 };
    this.#links.set(from + to, link);
    link.busyUntil = Math.max(link.busyUntil, this.clock.now()) + bytes / this.bytesAMs + workMs;
    link.queue.push({ at: link.busyUntil + this.latencyMs(), bytes, deliver });
    this.queuedBytes = Math.max(this.queuedBytes, (link.bytes += bytes));
    if (link.queue.length === 1) this.#carry(to, link);
  }

  #carry(to: string, link: Link): void {
    const { at, bytes, deliver } = link.queue.peek()!;
    this.#run(to, Math.max(0, at - this.clock.now()), () => {
      link.queue.shift();
      link.bytes -= bytes;
      if (link.queue.length > 0) this.#carry(to, link);
      deliver();
    });
  }

  #toAcceptor(id: number, from: number, message: ToAcceptor): void {
    const bytes = message.kind === 'accept' ? message.batch.bytes.length : 0;
    const workMs = message.kind === 'accept' || message.kind === 'prepare' ? this.requestMs : 0;
    this.#send(`p${id}`, `a${from}`, bytes, workMs, () => {
      this.#acceptors.now = this.clock.now();
      const reply = this.#acceptors.give(from, owner(id), message);
      if (reply !== undefined)
        this.#send(`a${from}`, `p${id}`, 0, 0, () =>
          this.nodes.get(id)!.post({ kind: 'acceptor', from, message: reply }),
        );
    });
  }

  #node(id: number): ProposerNode {
    const now = (): number => this.clock.now();
    const prng = new Prng(id);
    const node: ProposerNode = new ProposerNode(
      {
        self: owner(id),
        quorum: majority(3),
        proposers: PROPOSERS,
        machine: {},
        openMs: 1_000,
        timing: DEFAULT_TIMING,
        proposalsMax: LIMITS.inFlightMax,
        history: { proposalsMax: 0, wallNow: now, steadyNow: now },
      },
      {
        clock: { now, after: (ms, callback) => this.#run(`p${id}`, ms, callback) },
        random: prng,
        log: silentLog,
        soon: (callback) => this.#run(`p${id}`, 0, callback),
        newId: () => '0a'.repeat(16),
        toAcceptor: (to, message) => {
          for (const acceptor of to === undefined ? [0, 1, 2] : [to]) this.#toAcceptor(id, acceptor, message);
        },
        toPeer: (to, message) => {
          // Heartbeats have a connection of their own.
          const [stream, bytes] = message.kind === 'forward' ? ['values', message.entries.first.length] : ['', 0];
          this.#send(`p${id}${stream}`, `p${to}`, bytes, 0, () =>
            this.nodes.get(to)!.post({ kind: 'peer', from: id, message }),
          );
        },
        loadSessions: (log, next) => node.post({ kind: 'sessions', log, next, admission: ANYTHING }),
        readSlot: () => undefined,
        stoppedBecause: () => undefined,
        onTurnEnd: () => undefined,
        note: ({ kind }) => (this.campaigns += Number(kind === 'campaign')),
        onFatal: (error) => {
          throw error;
        },
      },
    );
    return node;
  }
}

describe.each([1, 2, 3])('a starved cluster with values of 1 MiB (seed %i)', (seed) => {
  /** Nobody can tell the beginning of starvation from a death, so the first minute may have a few elections. */
  function expectSlowWithOneLeader(cluster: Cluster, follower: number): void {
    cluster.keepWriting(follower, LARGE);
    cluster.clock.advance(60_000);
    const { campaigns, chosen } = cluster;
    cluster.clock.advance(210_000);
    expect(campaigns).toBeLessThan(15);
    expect(cluster.campaigns).toBe(campaigns);
    expect(cluster.chosen - chosen).toBeGreaterThan(15);
    expect(cluster.answers).toHaveLength(cluster.chosen);
  }

  test('is slow and keeps one leader if every process waits seconds for the processor', () => {
    const cluster = new Cluster();
    const { follower } = cluster.elect();
    const prng = new Prng(seed);
    for (const process of ['p1', 'p2', 'p3', 'a0', 'a1', 'a2']) cluster.starve(process, 3_000, prng);
    expectSlowWithOneLeader(cluster, follower);
  });

  test('is slow and keeps one leader if every message is seconds late', () => {
    const cluster = new Cluster();
    const { follower } = cluster.elect();
    const prng = new Prng(seed);
    cluster.latencyMs = () => 1_000 + 2_000 * prng.next();
    expectSlowWithOneLeader(cluster, follower);
  });
});

test('after a pause of the whole machine, nobody is blamed', () => {
  const cluster = new Cluster();
  const { follower } = cluster.elect();
  cluster.latencyMs = () => 40;
  cluster.keepWriting(follower, SMALL);
  cluster.clock.advance(1_060);
  for (const process of ['p1', 'p2', 'p3']) cluster.pause(process, 5_000);
  for (const process of ['a0', 'a1', 'a2']) cluster.pause(process, 5_200);
  cluster.clock.advance(10_000);
  expect(cluster.campaigns).toBe(1);
});

test('the waits that begin after a pause of an hour do not last for hours', () => {
  const delays = new Delays(DEFAULT_TIMING, 450);
  delays.tick(0);
  expect(delays.tick(3_600_000).roundMs).toBe(DEFAULT_TIMING.stallMs);
});

test.each([
  ['a quiet cluster', 0],
  ['a cluster whose leader stood still ten seconds ago', 5_000],
])('%s replaces a silent leader within 700 ms', (_, pausedMs) => {
  const cluster = new Cluster();
  if (pausedMs > 0) {
    cluster.pause(`p${cluster.elect().leader}`, pausedMs);
    cluster.clock.advance(pausedMs + 10_000);
  }
  const { leader, follower } = cluster.elect();
  cluster.pause(`p${leader}`, 1e9);
  cluster.propose(follower, 'log', SMALL);
  expect(cluster.msUntilChosen(1)).toBeLessThanOrEqual(700);
});

test.each([1, 10])(
  '1,000 new logs whose acceptors need %i ms for each request are led after one campaign each',
  (ms) => {
    const cluster = new Cluster();
    cluster.requestMs = ms;
    for (let i = 0; i < 1_000; i++) cluster.propose(PROPOSERS[i % 3]!, `log-${i}`, SMALL);
    cluster.msUntilChosen(1_000);
    expect([cluster.chosen, cluster.campaigns]).toEqual([1_000, 1_000]);
  },
);

test('values of 1 MiB for many logs pass a link of 5 MB/s at its speed, and never queue on it', () => {
  const cluster = new Cluster();
  cluster.bytesAMs = 5_000;
  for (let i = 0; i < 100; i++) cluster.propose(1, `log-${i % 25}`, LARGE);
  expect(cluster.msUntilChosen(100)).toBeLessThan((1.3 * 100 * MIB) / 5_000);
  expect(cluster.campaigns).toBe(25);
  expect(cluster.queuedBytes).toBeLessThan(2 * WINDOW_BYTES);
});

test('of ten times what a link can carry, the excess is refused with outcome none, and the leader stays', () => {
  const cluster = new Cluster();
  const { follower } = cluster.elect();
  cluster.bytesAMs = 5_000;
  for (let ms = 0; ms < 20_000; ms += 20) {
    cluster.propose(follower, 'log', LARGE, 10_000);
    cluster.clock.advance(20);
  }
  cluster.clock.advance(10_100);
  expect(cluster.answers).toHaveLength(1_000);
  expect(cluster.chosen).toBeGreaterThan(100);
  expect(cluster.answers.filter((answer) => answer.kind === 'refused' && answer.outcome !== 'none')).toEqual([]);
  expect(cluster.campaigns).toBe(1);
});
