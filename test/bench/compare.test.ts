/**
 * Goal: `npm run bench -- compare` builds etcd, loads both sides, finds every acknowledged write, and prints and draws what it measured.
 * Method: the command itself, with runs so short that their figures mean nothing. None of them is looked at.
 */
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { ROOT, built, runToEnd, scratch } from '../support/cluster.ts';
import { etcdTools } from '../support/etcd.ts';
import { describeWith } from '../support/examples.ts';

// Go may fetch and build etcd first.
jest.setTimeout(900_000);

const MAIN = join(ROOT, 'dist', 'test', 'bench', 'main.js');
const COMPARE = [MAIN, 'compare'];
const SHORT = ['--pairs', '1', '--seconds', '0.1', '--warm-up', '0', '--first-warm-up', '0.1'];

const folder = scratch();
const PLACES = ['--data', folder.path, '--out', join(folder.path, 'result.json')];
beforeAll(built);
afterAll(folder.remove);

/** The first cell of each row that has a verdict. */
function worksIn(out: string) {
  return [...out.matchAll(/^\| (.*?) +\|.*(reached|missed).*\|$/gm)].map(([, work]) => work);
}

describeWith(etcdTools(), 'a comparison with etcd', () => {
  test('counts, has a row for each goal that was asked for, and leaves only its results and its plot', async () => {
    const only = ['--only', '^put 100$|^get 1000$|txn|pages|delete|propose|steady|idle'];
    const { code, out, err } = await runToEnd([...COMPARE, ...SHORT, ...PLACES, ...only], { msMax: 840_000 });
    expect(code === 0 ? '' : err + out).toBe('');
    expect(out).toMatch(/beside etcd \d+\.\d+\.\d+ /);
    expect(worksIn(out)).toEqual([
      'puts, 100 in flight',
      'puts, 100 in flight: p99',
      '`Txn` on `mod_revision`, 4 KB, 100 in flight',
      'linearizable gets, 1,000 in flight',
      'list of 100,000 keys, in pages of 500: speed',
      'delete of 100,000 keys: speed',
      "`Propose`, beside etcd's puts",
      "`ProposeStream`, beside etcd's puts",
      'processor time at 150 puts a second',
      'processor time when idle',
      'memory when idle, proportional',
    ]);
    expect(readdirSync(folder.path).sort()).toEqual(['result.json', 'result.svg']);
    expect(readFileSync(join(folder.path, 'result.svg'), 'utf8')).toContain('<polyline');
  });

  test('counts with TLS on both sides', async () => {
    const only = ['--tls', '--only', '^put 10$|^Propose$'];
    const { code, out, err } = await runToEnd([...COMPARE, ...SHORT, ...PLACES, ...only], { msMax: 840_000 });
    expect(code === 0 ? '' : err + out).toBe('');
    expect(worksIn(out)).toEqual(['puts, 10 in flight', "`Propose`, beside etcd's puts"]);
  });

  test('counts with three nodes, and has the memory of one', async () => {
    const only = ['--node', '--only', 'idle'];
    const { code, out, err } = await runToEnd([...COMPARE, ...SHORT, ...PLACES, ...only], { msMax: 840_000 });
    expect(code === 0 ? '' : err + out).toBe('');
    expect(worksIn(out)).toEqual([
      'processor time when idle',
      'memory when idle, proportional',
      'memory of a host when idle, proportional',
    ]);
  });
});

test('without Go, a comparison says what to install, and how to name an installed etcd', async () => {
  const { code, err } = await runToEnd([...COMPARE, ...PLACES], { env: { PATH: folder.path } });
  expect([code, err]).toEqual([1, expect.stringMatching(/Install Go .* --etcd PROGRAM\.\n$/)]);
});

test('a comparison refuses a program that is no etcd', async () => {
  const { code, err } = await runToEnd([...COMPARE, ...PLACES, '--etcd', process.execPath]);
  expect([code, err]).toEqual([1, expect.stringContaining('names no version of etcd')]);
});

test.each([
  ['memory --only nothing', '--only nothing matches no case'],
  ['scale --only nothing', '--only nothing matches no case'],
  ['tls --only nothing', '--only nothing matches no case'],
  ['memory --batch 129', '--batch must be a number from 1 to 128'],
  ['memory --to 20000', '--from must be lower'],
  ['compare --secs 1', "Unknown option '--secs'"],
  ['compare --only nothing', '--only nothing matches no case'],
  ['compare --tls --h2load', 'leave out --tls'],
  ['memory --tls', 'flags of compare'],
  ['scale --json', 'leave out --json and --out'],
])('bench %s is refused', async (words, why) => {
  const { code, err } = await runToEnd([MAIN, ...words.split(' '), '--data', folder.path]);
  expect([code, err]).toEqual([1, expect.stringContaining(why)]);
});
