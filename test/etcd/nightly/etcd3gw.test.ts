/** Goal: Python's etcd3gw works, which parses each chunk of a watch as one answer. Method: a program of it, on a store on a log in memory. */
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, expect, test } from '@jest/globals';
import { scratch } from '../../support/cluster.ts';
import { describeWith, installPython } from '../../support/examples.ts';
import { LocalStore } from '../../support/local-store.ts';
import { tools } from '../../support/tools.ts';

const SOURCE = join(import.meta.dirname, '../clients/etcd3gw');

describeWith(tools('python3'), 'etcd3gw for Python', () => {
  const { path: folder, remove } = scratch();
  afterAll(remove);

  test('gets long histories and large values from a watch, and has transactions, leases and locks', async () => {
    const python = installPython(folder, SOURCE);
    const store = await LocalStore.start();
    // The program waits for ever for an event that it cannot parse.
    const running = promisify(execFile)(python, [join(SOURCE, 'client.py'), store.address], { timeout: 300_000 });
    const { stdout } = await running.finally(() => store.stop());
    expect(JSON.parse(stdout)).toEqual({
      small: Array.from({ length: 1_000 }, (_, number) => number),
      large: [1_000_000],
      listed: 1_000,
      created: [true, false],
      replaced: [false, true],
      lease: [60, []],
      lock: [true, false, true, true],
    });
  });
});
