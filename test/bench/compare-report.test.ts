// Goal: `npm run bench -- compare` reports the ratios that it measured, and misses no lost write. Method: known figures.
import { describe, expect, test } from '@jest/globals';
import { KVService, LeaseService, RangeResponse, TxnResponse } from '#shared/wire/gen-store/etcd/rpc.ts';
import { isPage } from './bulk.ts';
import { compareLines, comparePlot, compareRows } from './compare-report.ts';
import type { CompareResult, Figures, Pairs } from './compare-report.ts';
import { parseReport } from './etcd-benchmark.ts';
import { keyOf, KeySpace } from './key-space.ts';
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
  keys: 200_000,
  cases,
});
const ratios = (pairs: Pairs): string[] => compareRows([pairs]).map((row) => `${row[3]} ${row[5]}`);

describe('the table', () => {
  test('has both medians, and the median and the range of the ratios', () => {
    expect(compareLines(resultOf([puts(10, rates(1_400, 3_000, 1_500))])).slice(2, 5)).toEqual([
      '| work             | Synod   | etcd    | ratio | range       | better is |',
      '| ---------------- | ------- | ------- | ----- | ----------- | --------- |',
      '| puts, 10 clients | 1,500/s | 1,000/s | 1.50  | 1.40 – 3.00 | higher    |',
    ]);
  });

  test('compares each run with the one of its pair', () => {
    const pairs = { ...puts(10, rates(200, 600, 700)), etcd: puts(10, rates(100, 1_000, 350)).synod };
    expect(compareRows([pairs])[0]?.slice(3, 5)).toEqual(['2.00', '0.60 – 2.00']);
  });

  test('has the p99 of 100 clients apart from their rate', () => {
    expect(ratios(puts(100, [{ perSecond: 2_000, p99Ms: 11 }]))).toEqual(['2.00 higher', '1.10 lower']);
  });

  test('takes a list in half the time as twice the speed', () => {
    expect(ratios(pairsOf('list', [{ meanMs: 1 }]))).toEqual(['2.00 higher']);
  });

  test('has no ratio for a run that lost a write', () => {
    expect(ratios(pairsOf('put 10', rates(9_000), ['lost']))).toEqual(['**does not count** higher']);
  });
});

describe('the keys', () => {
  test("are those of etcd's benchmark, which writes their numbers with Go's binary.PutVarint", () => {
    expect([0, 63, 64, 199_999].map((number) => keyOf(number).toString('hex'))).toEqual(
      ['00', '7e', '8001', 'feb418'].map((hex) => hex.padEnd(80, '0')),
    );
  });

  test('of a transaction differ, and those that are checked are counted', () => {
    const { next, checked } = new KeySpace(65).puts(256, 65);
    const { framed, puts: counted } = next(0, 0);
    const keys = KVService.txn
      .requestDeserialize(framed.subarray(5))
      .success.map(({ request }) => (request?.$case === 'requestPut' ? Buffer.from(request.value.key) : Buffer.of()));
    const all = Array.from({ length: 65 }, (_, number) => keyOf(number));
    expect(new Set(keys)).toEqual(new Set(all));
    expect([checked, counted]).toEqual([[keyOf(64).toString('latin1')], [0]]);
  });
});

describe("the report of etcd's benchmark", () => {
  const summary = '\nSummary:\n  Total:\t5.25 secs.\n  Average:\t0.002 secs.\n  Requests/sec:\t1.2e+06\n';

  test('gives the rate and the latencies', () => {
    const latencies = '\nLatency distribution:\n  50% in 5e-04 secs.\n  99% in 0.01 secs.\n  99.9% in 0.5 secs.\n';
    expect(parseReport(summary + latencies)).toEqual({
      seconds: 5.25,
      perSecond: 1_200_000,
      meanMs: 2,
      p50Ms: 0.5,
      p99Ms: 10,
      faults: [],
    });
  });

  test('has a fault for failed calls, although the tool exits with 0', () => {
    const errors = '\nError distribution:\n  [7]\tetcdserver: too many requests\n';
    for (const text of [summary + errors, errors])
      expect(parseReport(text).faults).toEqual(['7 calls failed: etcdserver: too many requests']);
  });

  test('is refused if it has no figures', () => {
    expect(() => parseReport('Usage:')).toThrow('no summary');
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
      key: Buffer.from(key.padEnd(40, '.')),
      value: Buffer.alloc(256, 'a'),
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
