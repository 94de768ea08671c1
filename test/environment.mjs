/**
 * Node as jest gives it to tests, and two things about each file:
 * - Time never decides a test. `testTimeout` of jest.config.mjs ends one that hangs; a file may ask for more time, not for less.
 * - The shell does not decide one either: its umask, its proxies, its colours and its settings for a real cluster do not count.
 */
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';

/** Variables that steer the tests themselves. */
const OF_TESTS = /^SYNOD_((TEST|SIM|FUZZ|HOSTILE|E2E|CHAOS)_.*|CHROMIUM|CONSOLE_KEYS|ETCD_STEPS|INTEROP|SUITES)$/;
// SYNOD_ENDPOINTS, for one, would send the commands of the tests to a real cluster.
for (const name of Object.keys(process.env))
  if (/^(SYNOD|ETCDCTL)_/.test(name) && !OF_TESTS.test(name)) Reflect.deleteProperty(process.env, name);
// Tests read what programs print.
delete process.env.FORCE_COLOR;
// A test counts on the default number of threads.
delete process.env.UV_THREADPOOL_SIZE;
// For the plain gRPC clients of tests. The proxy itself stays set, because compilers may need it to fetch packages.
process.env.no_grpc_proxy = 'localhost,127.0.0.1,127.0.0.0/8,::1';
// Roles refuse a data directory that its group can write.
process.umask(0o022);

/**
 * In jest's context each use of a global calls into Node and through a proxy; a constant of the same name does not.
 * A test cannot replace these, so clocks and timers are not among them.
 */
const FAST_GLOBALS = `const {
  Array, ArrayBuffer, BigInt, Boolean, Buffer, DataView, Error, Float64Array, Int32Array, JSON, Map, Math, Number, Object, Promise,
  Reflect, RegExp, Set, String, Symbol, Uint8Array, Uint16Array, Uint32Array, WeakMap, WeakSet, globalThis,
} = this;`;

export default class Environment extends TestEnvironment {
  #timeoutMs;

  constructor(config, context) {
    super(config, context);
    this.#timeoutMs = config.projectConfig.testTimeout;
  }

  async setup() {
    await super.setup();
    runInContext(FAST_GLOBALS, this.context);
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
}
