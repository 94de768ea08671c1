// Goal: `npm run bench -- compare` calls a goal reached only if it is, and misses no lost write. Method: figures whose verdicts are known.
import { describe, expect, test } from '@jest/globals';
import { KVService, LeaseService, RangeResponse, TxnResponse } from '../../shared/wire/gen-store/etcd/rpc.ts';
import { isPage } from './bulk.ts';
import { compareLines, comparePlot, goalRows } from './goals.ts';
import type { CompareResult, Figures, Pairs } from './goals.ts';
import { getOf, KEYS, renewalOf, updateOf } from './loads.ts';
import { isBounded } from './report.ts';
import { differences } from './target.ts';
import { versionFaults } from './versions.ts';
import { unlessAborted } from './workers.ts';

const RUN = { perSecond: 1_000, meanMs: 2, p50Ms: 2, p99Ms: 10, cores: 0.1, bytes: 2 ** 26 };

/** Runs of Synod that differ as given from those of etcd. */
function pairsOf(name: string, runs: readonly Figures[], faults: string[] = []): Pairs {
  return { name, synod: runs.map((run) => ({ ...RUN, ...run })), etcd: runs.map(() => RUN), faults };
}

const puts = (inFlight: number, runs: readonly Figures[]) => pairsOf(`put ${inFlight}`, runs);
const rates = (...all: number[]): Figures[] => all.map((perSecond) => ({ perSecond }));
const resultOf = (cases: Pairs[]): CompareResult => ({
  etcdVersion: '3.7.4',
  seconds: 1,
  pairs: 3,
  tls: false,
  node: false,
  h2load: false,
  cases,
});
const verdicts = (pairs: Pairs): unknown[] => goalRows([pairs]).map((row) => row.at(-1));

describe('the table of goals', () => {
  test('has must and goal, both medians, the median and the range of the ratios, and the verdict', () => {
    expect(compareLines(resultOf([puts(10, rates(1_400, 3_000, 1_500))])).slice(2, 5)).toEqual([
      '| work               | must | goal | Synod   | etcd    | ratio | range       | verdict     |',
      '| ------------------ | ---- | ---- | ------- | ------- | ----- | ----------- | ----------- |',
      '| puts, 10 in flight | ≥ 1  | ≥ 2  | 1,500/s | 1,000/s | 1.50  | 1.40 – 3.00 | goal missed |',
    ]);
  });

  test('judges by the median, however good one pair was', () => {
    expect(verdicts(puts(10, rates(900, 9_000, 999)))).toEqual(['**must missed**']);
  });

  test('compares each run with the one of its pair', () => {
    const pairs = { ...puts(10, rates(200, 600, 700)), etcd: puts(10, rates(100, 1_000, 350)).synod };
    expect(goalRows([pairs])[0]?.slice(5, 7)).toEqual(['2.00', '0.60 – 2.00']);
  });

  test('judges the p99 of 100 puts in flight apart from their rate', () => {
    expect(verdicts(puts(100, [{ perSecond: 2_000, p99Ms: 11 }]))).toEqual(['goal reached', 'goal missed']);
    expect(verdicts(puts(100, [{ p99Ms: 9 }]))).toEqual(['**must missed**', 'goal reached']);
  });

  test('judges one client alone by the mean', () => {
    expect(verdicts(puts(1, [{ meanMs: 2, p50Ms: 3 }]))).toEqual(['goal reached']);
    expect(verdicts(puts(1, [{ meanMs: 2.1, p50Ms: 1 }]))).toEqual(['goal missed']);
  });

  test('takes a list in half the time as twice the speed', () => {
    expect(goalRows([pairsOf('list', [{ meanMs: 1 }])])[0]?.slice(5)).toEqual(['2.00', '2.00 – 2.00', 'goal reached']);
    expect(verdicts(pairsOf('list', [{ meanMs: 4 }]))).toEqual(['**must missed**']);
  });

  test('judges idle processor time by its ratio, and memory by its size', () => {
    expect(verdicts(pairsOf('idle', [{ cores: 0.2, bytes: 228 * 2 ** 20 }]))).toEqual(['goal missed', 'goal reached']);
    expect(verdicts(pairsOf('idle', [{ bytes: 229 * 2 ** 20 }]))).toEqual(['goal reached', 'goal missed']);
  });

  test('reaches nothing with a run that lost a write', () => {
    expect(verdicts(pairsOf('put 10', rates(9_000), ['lost']))).toEqual(['**does not count**']);
  });
});

describe('the plot of a comparison', () => {
  test('has a point for each number in flight, with more calls higher up and more latency further right', () => {
    const cases = [puts(100, [{ perSecond: 2_000, p50Ms: 10 }]), puts(1, [{ perSecond: 500, p50Ms: 1 }])];
    expect(/<polyline[^>]*points="([^"]*)"/.exec(comparePlot(resultOf(cases)) ?? '')?.[1]).toBe('62,222 406,36');
  });

  test('is left out if neither puts nor gets were measured', () => {
    expect(comparePlot(resultOf([]))).toBeUndefined();
  });
});

describe('the check of acknowledged puts', () => {
  const expected = new Array<number>(KEYS).fill(5);

  test('finds nothing if each key has the version that they lead to', () => {
    expect(versionFaults(expected, [...expected], 'a')).toEqual([]);
  });

  test('finds a lost put, also if another one took effect twice', () => {
    expect(versionFaults(expected, expected.with(7, 4).with(8, 6), 'a')).toEqual([
      '1 acknowledged puts are missing at a',
      '1 puts more than were acknowledged took effect at a',
    ]);
  });

  test('finds a lost key, and an empty store', () => {
    expect(versionFaults(expected, expected.with(0, 0), 'a')).toEqual(['5 acknowledged puts are missing at a']);
    expect(versionFaults(expected, [], 'a')).toEqual(['5000 acknowledged puts are missing at a']);
  });
});

describe('the check of answers', () => {
  test('takes from a get only its key with its value', () => {
    const { isRight } = getOf(Buffer.from('k'));
    const right = { key: Buffer.from('k'), value: Buffer.alloc(64, 'a') };
    const answers = [[right], [], [right, right], [{ ...right, key: Buffer.from('l') }], [{ key: right.key }]];
    expect(
      answers.map((kvs) => isRight?.(KVService.range.responseSerialize(RangeResponse.fromPartial({ kvs })))),
    ).toEqual([true, false, false, false, false]);
  });

  test('takes from a list only its keys in order, with their values', () => {
    const [a, b] = ['many/000007', 'many/000008'].map((key) => ({
      key: Buffer.from(key),
      value: Buffer.alloc(64, 'a'),
    }));
    const answers = [[a!, b!], [a!], [b!, a!], [a!, b!, b!], [a!, { key: b!.key }]];
    expect(
      answers.map((kvs) => isPage(KVService.range.responseSerialize(RangeResponse.fromPartial({ kvs })), 7, 2)),
    ).toEqual([true, false, false, false, false]);
  });

  test.each([true, false])('takes from an update only success: %s', (succeeded) => {
    const answer = KVService.txn.responseSerialize(TxnResponse.fromPartial({ succeeded }));
    expect(updateOf(Buffer.from('k')).isRight?.(answer)).toBe(succeeded);
  });

  test('takes from a renewal only its lease with its whole time', () => {
    const judge = (ID: bigint, TTL: bigint): unknown =>
      renewalOf(7n).isRight?.(LeaseService.leaseKeepAlive.responseSerialize({ header: undefined, ID, TTL }));
    expect([judge(7n, 36_000n), judge(7n, 0n), judge(8n, 36_000n)]).toEqual([true, false, false]);
  });
});

test('a wait ends at once if its signal is aborted already', async () => {
  await expect(unlessAborted(AbortSignal.abort(), new Promise(() => undefined))).rejects.toThrow('stopped');
});

describe('the check of acknowledged proposals', () => {
  const claimed = { worker: 0, proposed: 3, failures: [] };

  test('finds nothing if each value is in the log once', () => {
    expect(differences(claimed, Uint8Array.of(1, 1, 1), 'a')).toEqual([]);
  });

  test('finds a lost value, also if another one is there twice', () => {
    expect(differences(claimed, Uint8Array.of(1, 0, 2), 'a')).toEqual([
      expect.stringMatching(/^1 acknowledged values .* are missing$/),
      expect.stringMatching(/^1 values .* took effect twice$/),
    ]);
  });
});

test('a disk that levels off is bounded, and one that grows with the writes is not', () => {
  const mib = (...sizes: number[]): number[] => sizes.map((size) => size * 2 ** 20);
  expect([isBounded(mib(64, 128, 140, 128)), isBounded(mib(64, 128, 192, 256))]).toEqual([true, false]);
});
