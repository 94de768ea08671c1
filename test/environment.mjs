/**
 * Jest's Node environment, with two additions that make results independent of the machine:
 * - A test file can raise the `testTimeout` of jest.config.mjs but not lower it. Timeouts exist only to stop hung
 *   tests.
 * - The shell's umask, proxies, colour settings and SYNOD_ variables for a real cluster are overridden or removed.
 */
import { runInContext } from 'node:vm';
import { TestEnvironment } from 'jest-environment-node';

/** Matches the environment variables that configure the tests themselves. These are not removed. */
const OF_TESTS = /^SYNOD_((TEST|SIM|FUZZ|HOSTILE|E2E|CHAOS)_.*|CHROMIUM|CONSOLE_KEYS|ETCD_STEPS|INTEROP|SUITES)$/;
// Remove the user's settings. SYNOD_ENDPOINTS, for example, would send the tests' commands to a real cluster.
for (const name of Object.keys(process.env))
  if (/^(SYNOD|ETCDCTL)_/.test(name) && !OF_TESTS.test(name)) Reflect.deleteProperty(process.env, name);
// Tests compare the output of programs, so it must not contain colour codes.
delete process.env.FORCE_COLOR;
// One test depends on the default size of libuv's thread pool.
delete process.env.UV_THREADPOOL_SIZE;
// Make the tests' gRPC clients bypass a proxy for loopback. The proxy stays set, because compilers may need it to fetch
// packages.
process.env.no_grpc_proxy = 'localhost,127.0.0.1,127.0.0.0/8,::1';
// Roles refuse a data directory that its group can write.
process.umask(0o022);

/**
 * Shadows common globals with constants, for speed: in jest's VM context, every access to a real global goes through a
 * slow interceptor. Tests cannot replace these constants, so clocks and timers are left out.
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
