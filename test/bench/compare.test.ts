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

const MAIN = join(ROOT, 'test/bench/main.ts');
const COMPARE = [MAIN, 'compare'];
const SHORT = ['--keys', '2000', '--pairs', '1', '--seconds', '0.1', '--warm-up', '0', '--first-warm-up', '0.1'];

const folder = scratch();
const PLACES = ['--data', folder.path, '--out', join(folder.path, 'result.json')];
beforeAll(built);
afterAll(folder.remove);

/** The first cell of each row that has a ratio. */
function worksIn(out: string) {
  return [...out.matchAll(/^\| (.*?) +\|.*(higher|lower) +\|$/gm)].map(([, work]) => work);
}

describeWith(etcdTools(), 'a comparison with etcd', () => {
  test('counts, has a row for each case that was asked for, and leaves only its results and its plot', async () => {
    const only = ['--only', '^put 1$|^put 100$|^get 1$|^get 1000$|ten puts|txn|pages|delete|propose|steady|idle'];
    const { code, out, err } = await runToEnd([...COMPARE, ...SHORT, ...PLACES, ...only], { msMax: 840_000 });
    expect(code === 0 ? '' : err + out).toBe('');
    expect(out).toMatch(/beside etcd \d+\.\d+\.\d+ /);
    expect(worksIn(out)).toEqual([
      'puts, one client',
      'puts, 100 clients',
      'puts, 100 clients: p99',
      '`Txn` of ten puts, 100 clients',
      '`Txn` on `mod_revision`, 4 KB, 100 clients',
      'linearizable gets, one client',
      'linearizable gets, 1,000 clients',
      'list of 100,000 keys, in pages of 500: speed',
      'delete of 100,000 keys: speed',
      "`Propose`, beside etcd's puts",
      "`ProposeStream`, beside etcd's puts",
      'processor time at 150 puts a second',
      'processor time when idle',
      'memory when idle, proportional',
    ]);
    expect(out).not.toMatch(/must|goal|verdict/);
    expect(readdirSync(folder.path).sort()).toEqual(['result.json', 'result.svg']);
    expect(readFileSync(join(folder.path, 'result.svg'), 'utf8')).toContain('<polyline');
  });

  test("counts with TLS on both sides, and with puts by etcd's benchmark", async () => {
    const only = ['--tls', '--generator', 'etcd', '--only', '^put 10$|ten puts|300KB|^Propose$'];
    const { code, out, err } = await runToEnd([...COMPARE, ...SHORT, ...PLACES, ...only], { msMax: 840_000 });
    expect(code === 0 ? '' : err + out).toBe('');
    expect(worksIn(out)).toEqual([
      'puts, 10 clients †',
      'puts of 300 KB, 10 clients †',
      '`Txn` of ten puts, 100 clients †',
      "`Propose`, beside etcd's puts",
    ]);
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
  ['compare --generator h2load', '--generator must be own or etcd'],
  ['memory --tls', 'flags of compare'],
  ['scale --json', 'leave out --json and --out'],
])('bench %s is refused', async (words, why) => {
  const { code, err } = await runToEnd([MAIN, ...words.split(' '), '--data', folder.path]);
  expect([code, err]).toEqual([1, expect.stringContaining(why)]);
});
