/**
 * Node as jest gives it to tests, and four things about each file:
 * - Time never decides a test. `testTimeout` of jest.config.mjs ends one that hangs; a file may ask for more time, not for less.
 * - The shell does not decide one either: its umask, its proxies, its colours and its settings for a real cluster do not count.
 * - It counts the processes that a file starts, of which its kind allows so many (files.mjs).
 * - Where SYNOD_TEST_SECONDS names a file, it writes there what each took: processor time, children included.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { ChildProcess } from 'node:child_process';
import { appendFileSync, readFileSync } from 'node:fs';
import { relative } from 'node:path';
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';
import { processesMax } from './files.mjs';

/** Processor time of this process and of its children that have ended, in seconds. Linux counts in hundredths. */
function processorSeconds() {
  const text = readFileSync('/proc/self/stat', 'utf8');
  // Counted from behind the name, which may hold spaces: utime, stime, cutime and cstime.
  const fields = text.slice(text.lastIndexOf(')') + 2).split(' ');
  return fields.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks) / 100, 0);
}

/** Variables that steer the tests themselves. */
const OF_TESTS =
  /^SYNOD_((TEST|SIM|FUZZ|HOSTILE|E2E|CHAOS)_.*|CHROMIUM|CONSOLE_KEYS|CONTROL_PLANE|ETCD_STEPS|GRPC_SERVER|INTEROP|PYTHON)$/;
// SYNOD_ENDPOINTS, for one, would send the commands of the tests to a real cluster.
for (const name of Object.keys(process.env))
  if (/^(SYNOD|ETCDCTL)_/.test(name) && !OF_TESTS.test(name)) Reflect.deleteProperty(process.env, name);
// Tests read what programs print.
delete process.env.FORCE_COLOR;
// A test counts on the default number of threads.
delete process.env.UV_THREADPOOL_SIZE;
// For the plain gRPC clients of tests. The proxy itself stays set, because compilers may need it to fetch packages.
process.env.no_grpc_proxy = 'localhost,127.0.0.1,127.0.0.0/8,::1';
// Roles refuse a data folder that its group can write.
process.umask(0o022);

/**
 * In jest's context each use of a global calls into Node and through a proxy; a constant of the same name does not.
 * A test cannot replace these, so clocks and timers are not among them.
 */
const FAST_GLOBALS = `const {
  Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math, Number, Object, Promise,
  Reflect, RegExp, Set, String, Symbol, Uint8Array, Uint16Array, Uint32Array, WeakMap, WeakSet, globalThis,
} = this;`;

const SECONDS_FILE = process.env.SYNOD_TEST_SECONDS;
const spawn = ChildProcess.prototype.spawn;

/**
 * Jest makes an AsyncLocalStorage for each file and never disables it. Node 20 visits all that are enabled for every promise, so
 * each file would slow down those after it. They are noted here, and disabled when their file ends.
 */
const storages = new Set();
const run = AsyncLocalStorage.prototype.run;
AsyncLocalStorage.prototype.run = function (...args) {
  storages.add(this);
  return run.apply(this, args);
};

export default class CountingEnvironment extends TestEnvironment {
  #file;
  #began = SECONDS_FILE === undefined ? 0 : processorSeconds();
  #processes = 0;
  #timeoutMs;

  constructor(config, context) {
    super(config, context);
    this.#timeoutMs = config.projectConfig.testTimeout;
    this.#file = relative(config.projectConfig.rootDir, context.testPath).replaceAll('\\', '/');
  }

  async setup() {
    await super.setup();
    runInContext(FAST_GLOBALS, this.context);
    const count = () => this.#processes++;
    ChildProcess.prototype.spawn = function (...args) {
      count();
      return spawn.apply(this, args);
    };
  }

  handleTestEvent({ name }, state) {
    if (name !== 'run_start') return;
    const patient = (each) => {
      if (each.timeout !== undefined) each.timeout = Math.max(each.timeout, this.#timeoutMs);
      for (const inner of [...(each.hooks ?? []), ...(each.children ?? [])]) patient(inner);
    };
    patient(state.rootDescribeBlock);
    state.testTimeout = Math.max(state.testTimeout, this.#timeoutMs);
  }

  async teardown() {
    ChildProcess.prototype.spawn = spawn;
    await super.teardown();
    for (const storage of storages) storage.disable();
    storages.clear();
    if (SECONDS_FILE !== undefined) {
      const seconds = (processorSeconds() - this.#began).toFixed(1);
      appendFileSync(SECONDS_FILE, `  '${this.#file}': ${seconds}, // ${this.#processes} processes\n`);
    }
    const max = processesMax(this.#file);
    if (this.#processes > max)
      throw new Error(
        `${this.#file} started ${this.#processes} processes, and a file of its kind starts at most ${max}. ` +
          'Share a cluster between its tests, or list it in test/files.mjs as a long one.',
      );
  }
}
