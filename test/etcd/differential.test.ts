/**
 * Goal: a store answers what etcd answers, to the letter, and its watches have the same history. Method: random calls from a seed go at
 * once to a real etcd of three members and to a store; the first difference fails, with the call that led to it.
 */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { scratch } from '../support/cluster.ts';
import { describeWith } from '../support/examples.ts';
import { freePorts } from '../support/ports.ts';
import { compare } from './differential.ts';
import type { Side } from './differential.ts';
import { buildEtcd, Etcd, etcdTools } from '../support/etcd.ts';
import type { Programs } from '../support/etcd.ts';
import { realClock } from '#shared/process/clock.ts';
import { StoreLog } from '../support/store-log.ts';
import { LocalStore } from '../support/local-store.ts';
import { Peer } from '../support/etcd-peer.ts';

// Go fetches and builds etcd first.
jest.setTimeout(900_000);

/** A night has more: `SYNOD_ETCD_STEPS=100000`. */
const STEPS = Number(process.env['SYNOD_ETCD_STEPS'] ?? 5_100);
const STEPS_PER_SEED = 850;

describeWith(etcdTools(), 'beside etcd', () => {
  const { path: folder, remove } = scratch();
  let programs: Programs;
  beforeAll(() => {
    programs = buildEtcd(folder);
  });
  afterAll(remove);

  /** Both start empty. */
  async function beside<T>(name: string, use: (peers: readonly [Peer, Peer]) => Promise<T>): Promise<T> {
    const data = join(folder, name);
    mkdirSync(data);
    const etcd = await Etcd.start(programs.etcd, data, await freePorts(6));
    const store = await LocalStore.start({}, new StoreLog(realClock));
    const peers = [new Peer(etcd.address), new Peer(store.address)] as const;
    try {
      return await use(peers);
    } finally {
      for (const peer of peers) peer.close();
      await store.stop();
      await etcd.stop();
    }
  }

  const seeds = Array.from({ length: Math.ceil(STEPS / STEPS_PER_SEED) }, (_, seed) => seed + 1);
  test.each(seeds)('seed %i: the same answers, errors, revisions and watch histories', async (seed) => {
    expect(await beside(`seed-${seed}`, (peers) => compare(peers, seed, STEPS_PER_SEED))).toBeUndefined();
  });

  test('one answer that differs is found (negative control)', async () => {
    const difference = await beside('control', async ([etcd, store]) => {
      const planted: Side = {
        get watched() {
          return store.watched;
        },
        do: async (step) => {
          const answer = await store.do(step);
          const isCounted = typeof answer === 'object' && answer !== null && 'count' in answer;
          return isCounted ? { ...answer, count: '99' } : answer;
        },
      };
      return compare([etcd, planted], 1, STEPS_PER_SEED);
    });
    expect(difference).toMatchObject({ did: { name: 'range' }, answers: [{}, { count: '99' }] });
  });
});
