/**
 * Goal: errors that a module leaves behind do not end a learner, and a broken invariant does. Method: the built loader and lifecycle
 * in a process of their own, because Node itself must report the errors.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from '@jest/globals';

const folder = mkdtempSync(join(tmpdir(), 'synod-module-'));
afterAll(() => {
  rmSync(folder, { recursive: true });
});

const MODULE = `
import { createReadStream } from 'node:fs';
import { readFile } from 'node:fs/promises';
const missing = new URL('missing', import.meta.url);
readFile(missing);
WebAssembly.compile(new Uint8Array(1));
queueMicrotask(() => { throw 'a text'; });
setImmediate(() => { const { proxy, revoke } = Proxy.revocable({}, {}); revoke(); throw proxy; });
class Careless {
  #bytes = new Uint8Array(1);
  check() { Promise.reject('a text'); return this.#bytes; }
  read() { createReadStream(missing); return this.#bytes; }
  *apply() { yield; readFile(missing); return this.#bytes; }
}
export const machines = { careless: new Careless() };
`;

/** Calls every method of the module, then runs `afterwards`. It prints a line for each error. */
function run(afterwards: string): { status: number | null; stdout: string } {
  const source = (path: string): string => JSON.stringify(new URL(`../../../${path}`, import.meta.url));
  const file = join(folder, 'module.mjs');
  writeFileSync(file, MODULE);
  const script = `
    import { writeSync } from 'node:fs';
    import { Lifecycle } from ${source('shared/process/lifecycle.ts')};
    import { assert } from ${source('shared/base/assert.ts')};
    import { connect } from ${source('shared/client/index.ts')};
    import { tracked } from ${source('shared/process/lifecycle.ts')};
    import { loadMachines } from ${source('shared/host/own-machines.ts')};
    const log = { error: () => writeSync(1, 'survived\\n'), fatal: () => writeSync(1, 'ended\\n') };
    const lifecycle = new Lifecycle({ log, graceMs: 1, leave: () => undefined });
    lifecycle.install();
    const machine = (await loadMachines(process.argv[1])).machines.get('careless');
    machine.check();
    machine.read();
    for (const _pause of machine.apply()) await null;
    ${afterwards}`;
  return spawnSync(process.execPath, ['--input-type=module', '-e', script, file], { encoding: 'utf8' });
}

test('a learner survives what a module forgets when it is loaded, in each method, and in a later step of a command', () => {
  expect(run('')).toMatchObject({ status: 0, stdout: 'survived\n'.repeat(7) });
});

test('a learner survives a call of the client that a module gets wrong', () => {
  const outcome = run('Promise.resolve({ proposers: 5 }).then(connect)');
  expect(outcome).toMatchObject({ status: 0, stdout: 'survived\n'.repeat(8) });
});

test.each([
  ['in a promise', 'Promise.resolve().then(() => assert(false, "R4", () => "broken"))'],
  [
    'in a callback, without a stack',
    'Error.stackTraceLimit = 0; setImmediate(() => assert(false, "R4", () => "broken"))',
  ],
])('negative control: it ends at a broken invariant %s', (_, afterwards) => {
  expect(run(afterwards)).toMatchObject({ status: 1, stdout: expect.stringMatching(/ended\n$/) as unknown });
});

test('a learner ends although a module’s listener for the exit throws', () => {
  const listens = 'process.on("exit", () => { throw new Error("no stats"); }); setTimeout(() => undefined, 200_000);';
  const outcome = run(`${listens} setImmediate(() => lifecycle.die("a write failed"))`);
  expect(outcome).toMatchObject({ status: 1, stdout: expect.stringMatching(/ended\n$/) as unknown });
});

test.each([
  ['by a signal if it fails', 'lifecycle.die("a write failed")', { signal: 'SIGKILL' }],
  ['with its code if it is refused', 'lifecycle.refuse("a wrong setting")', { status: 78 }],
])('while a lookup hangs, a learner ends %s', (_, end, outcome) => {
  const later = 'const now = performance.now(); performance.now = () => now + 2_000;';
  expect(run(`tracked(new Promise(() => undefined)); ${later} ${end}`)).toMatchObject(outcome);
});
