/**
 * A Stryker test runner that runs the unit tests in one long-lived process, using jest's engine and `expect`. Node
 * imports each test file once, with all mutants compiled in. A mutant is activated by its id, and only the tests that
 * cover it run, until one fails. That takes milliseconds per mutant, where starting jest would take seconds.
 */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { PluginKind, commonTokens, declareClassPlugin, tokens } from '@stryker-mutator/api/plugin';
import {
  DryRunStatus,
  TestStatus,
  determineHitLimitReached,
  toMutantRunResult,
} from '@stryker-mutator/api/test-runner';
import { addEventHandler, getState, resetState, run, setState } from 'jest-circus';

/** The timeout of a test, in milliseconds. Stryker's own timeout also stops a test that hangs. */
const TEST_TIMEOUT = 60_000;

export const strykerValidationSchema = {
  properties: {
    unit: {
      type: 'object',
      properties: {
        folders: { description: 'Directories of tests.', type: 'array', items: { type: 'string' } },
        last: {
          description: 'Test files that are slow, and run after all others.',
          type: 'array',
          items: { type: 'string' },
        },
        without: { description: 'Test files that are left out.', type: 'array', items: { type: 'string' } },
      },
    },
  },
};

/** Stryker's global state. Instrumented code reads the active mutant from it, and records coverage in it. */
const stryker = (globalThis.__stryker__ ??= {});

/** The tests of one file, with their jest-circus state. */
class Suite {
  constructor(file, state) {
    this.file = file;
    this.state = state;
    /**
     * The id under which coverage of `beforeAll` hooks is recorded. That coverage is later added to every test of the
     * file.
     */
    this.shared = `${file} beforeAll`;
    this.tests = testsOf(state.rootDescribeBlock);
    for (const test of this.tests) test.id = `${file} ${nameOf(test)}`;
    this.names = new Set(this.tests.map(nameOf));
    if (this.names.size !== this.tests.length) throw new Error(`${file}: two tests have one name`);
  }
}

export class UnitRunner {
  static inject = tokens(commonTokens.options);
  #options;
  #suites;
  /**
   * The names of the tests to run in the current suite. The set is cleared after a failure when bailing, which skips
   * the rest.
   */
  #wanted = new Set();
  #bail = false;
  #results = [];
  /** Uncaught errors and unhandled rejections. As in jest, they fail the test during which they occur. */
  #stray = [];
  #suite;

  constructor(options) {
    this.#options = options.unit;
  }

  capabilities() {
    return { reloadEnvironment: false };
  }

  async init() {
    await import('./hooks.mjs');
    process.on('unhandledRejection', (error) => this.#stray.push(error));
    process.on('uncaughtException', (error) => this.#stray.push(error));
    addEventHandler((event) => this.#on(event));
  }

  async dryRun() {
    await this.#load();
    const tests = await this.#run(undefined, false);
    const { mutantCoverage } = stryker;
    for (const { shared, tests: own } of this.#suites) {
      const reached = mutantCoverage?.perTest[shared];
      if (reached === undefined) continue;
      delete mutantCoverage.perTest[shared];
      for (const { id } of own) add((mutantCoverage.perTest[id] ??= {}), reached);
    }
    return { status: DryRunStatus.Complete, tests, mutantCoverage };
  }

  /**
   * Runs the tests with one mutant active. A static mutant acts at import time, so Stryker starts a new process for it,
   * and the files are imported only after its activation.
   */
  async mutantRun({ activeMutant, testFilter, hitLimit, mutantActivation, disableBail }) {
    if (mutantActivation === 'runtime') await this.#load();
    stryker.hitCount = hitLimit === undefined ? undefined : 0;
    stryker.hitLimit = hitLimit;
    stryker.activeMutant = activeMutant.id;
    try {
      await this.#load();
      const tests = await this.#run(testFilter && new Set(testFilter), !disableBail);
      const timeout = determineHitLimitReached(stryker.hitCount, stryker.hitLimit);
      return toMutantRunResult(timeout ?? { status: DryRunStatus.Complete, tests }, disableBail);
    } catch (error) {
      return toMutantRunResult({ status: DryRunStatus.Error, errorMessage: String(error?.stack ?? error) });
    } finally {
      stryker.activeMutant = undefined;
      stryker.hitCount = undefined;
    }
  }

  async #load() {
    if (this.#suites !== undefined) return;
    const { folders: directories, last, without } = this.#options;
    const files = directories
      .flatMap((directory) => readdirSync(directory).map((name) => join(directory, name)))
      .filter((file) => file.endsWith('.test.ts') && !without.includes(file))
      .sort((a, b) => last.indexOf(a) - last.indexOf(b) || (a < b ? -1 : 1));
    const suites = [];
    for (const file of files) {
      resetState();
      await import(pathToFileURL(resolve(file)).href);
      suites.push(new Suite(file, getState()));
    }
    this.#suites = suites;
  }

  /** Runs the tests with these ids, or all. */
  async #run(ids, bail) {
    this.#results = [];
    this.#bail = bail;
    for (const suite of this.#suites) {
      const chosen = suite.tests.filter(({ id }) => ids === undefined || ids.has(id));
      if (chosen.length === 0) continue;
      this.#wanted = new Set(chosen.map(nameOf));
      this.#suite = suite;
      this.#stray = [];
      for (const test of suite.tests) Object.assign(test, { errors: [], status: null });
      Object.assign(suite.state, {
        hasStarted: false,
        unhandledErrors: [],
        testTimeout: TEST_TIMEOUT,
        testNamePattern: { test: (name) => this.#wanted.has(name) },
      });
      setState(suite.state);
      await run();
      if (bail && this.#results.some(({ status }) => status === TestStatus.Failed)) break;
    }
    // Let the pending callbacks of a failed test run before the next mutant is activated.
    await new Promise((done) => setImmediate(done));
    return this.#results;
  }

  async #on(event) {
    switch (event.name) {
      case 'hook_start':
        if (event.hook.type === 'beforeAll') stryker.currentTestId = this.#suite.shared;
        break;
      case 'hook_success':
      case 'hook_failure':
        if (event.hook.type === 'beforeAll') stryker.currentTestId = undefined;
        break;
      case 'test_started':
        stryker.currentTestId = event.test.id;
        break;
      case 'test_done':
        // Wait one turn, because Node reports unhandled rejections only after the microtask queue has drained.
        await new Promise((done) => setImmediate(done));
        stryker.currentTestId = undefined;
        this.#done(event.test);
        break;
      default:
    }
  }

  #done(test) {
    const errors = [
      ...test.errors.map((error) => (Array.isArray(error) ? (error[0] ?? error[1]) : error)),
      ...this.#stray,
    ];
    this.#stray = [];
    this.#results.push({
      id: test.id,
      name: test.id,
      fileName: resolve(this.#suite.file),
      timeSpentMs: test.duration ?? 0,
      ...(errors.length === 0
        ? { status: TestStatus.Success }
        : { status: TestStatus.Failed, failureMessage: errors.map((e) => String(e?.message ?? e)).join('\n') }),
    });
    if (errors.length > 0 && this.#bail) this.#wanted.clear();
  }
}

function testsOf(block) {
  return block.children.flatMap((child) => (child.type === 'test' ? [child] : testsOf(child)));
}

/** Returns a test's full name, including its enclosing `describe` blocks, as jest-circus forms it. */
function nameOf(test) {
  const names = [];
  for (let at = test; at.parent !== undefined && at.name !== 'ROOT_DESCRIBE_BLOCK'; at = at.parent)
    names.unshift(at.name);
  return names.join(' ');
}

function add(counts, more) {
  for (const [mutant, count] of Object.entries(more)) counts[mutant] = (counts[mutant] ?? 0) + count;
}

export const strykerPlugins = [declareClassPlugin(PluginKind.TestRunner, 'unit', UnitRunner)];
