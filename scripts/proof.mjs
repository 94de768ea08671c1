/**
 * `npm run proof` runs all the long searches for safety violations on the current sources, and prints one verdict. Each
 * part is a command that can also be run by hand. See HELP.
 */
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeDirectory } from '#shared/process/files.ts';
import { ROOT } from './prepare.mjs';

const HELP = `usage: npm run proof -- [--out FILE] [--rehearse]

Runs 10,000 seeds of the simulator, checks that it finds every injected bug, model-checks the small worlds, and injects faults into real processes for
20 minutes. 60 to 90 minutes on two cores. It prints the commit, a line for each part, and at the end how many passed.
  --out FILE   writes the result as JSON, too
  --rehearse   runs each part for seconds, to see whether it works on this machine; this proves nothing

exit: 0 all parts passed, 1 a part failed or the sources changed meanwhile, 2 a wrong flag, 130 or 143 ended by a signal`;

/**
 * The time after which a part counts as hung and is stopped. The simulator's seeds take up to 70 minutes on two cores.
 */
const PART_MS_MAX = 120 * 60_000;
/** How long a part may take to clean up after SIGTERM before it is killed. */
const END_MS_MAX = 120_000;

/** Matches lines that the parts print after their summary line. These are skipped when looking for the summary. */
const AFTERWORD = /^(The result is in |about a minute on this machine: )/;

const CHAOS = 'test/chaos/main.ts';

const say = (line) => process.stdout.write(`${line}\n`);

/**
 * Returns lists of parts. The lists run concurrently, and the parts within a list run in order. The chaos run mostly
 * waits for its processes, so the CPU-bound parts can use the remaining processor time.
 */
function partsOf(rehearse, work) {
  const sim = 'test/sim/main.ts';
  const chaos = [CHAOS, '--seed', '8', '--out', join(work, 'chaos.json')];
  const one = ['--workers', '1'];
  if (rehearse)
    return [
      [{ name: 'chaos on real processes, 5 seconds', args: [...chaos, '--seconds', '5', '--only', 'kill'] }],
      [
        { name: 'every state of one small world', args: ['test/model/main.ts', '--world', 'basic'] },
        { name: '20 seeds', args: [sim, '--seeds', '20', ...one] },
        { name: 'one planted fault', args: [sim, '--planted', '--fault', 'a vote below the promise', ...one] },
      ],
    ];
  return [
    [{ name: 'chaos on real processes, 20 minutes', args: [...chaos, '--seconds', '1200'] }],
    [
      // The simulator runs first because it is the most likely to find a new bug quickly.
      { name: '10,000 seeds', args: [sim, '--seeds', '10000'] },
      { name: 'every planted fault', args: [sim, '--planted'] },
      { name: 'every state of the small worlds', args: ['test/model/main.ts'] },
    ],
  ];
}

function git(...args) {
  return execFileSync('git', args, {
    cwd: ROOT,
    encoding: 'utf8',
    maxBuffer: 2 ** 30,
    stdio: ['ignore', 'pipe', 'ignore'],
  });
}

/** Returns the commit, the uncommitted changes, and a hash of both, which detects edits during the run. */
function sources() {
  try {
    const commit = git('rev-parse', 'HEAD').trim();
    const changed = git('status', '--porcelain').split('\n').filter(Boolean);
    const fingerprint = createHash('sha256')
      .update(`${commit}${changed.join()}${git('diff', 'HEAD')}`)
      .digest('hex');
    return { commit, changed, fingerprint };
  } catch {
    return { commit: null, changed: [], fingerprint: '' };
  }
}

const running = new Set();

/**
 * Gives a child process the lowest priority. A detached child has its own session, and Linux autogroups share the
 * processor equally among sessions regardless of process priority, so the autogroup's priority is lowered too.
 */
function lowerPriority(pid) {
  const low = constants.priority.PRIORITY_LOW;
  setPriority(pid, low);
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(low));
  } catch {
    // This system has no autogroups.
  }
}

/**
 * Runs one part with its output redirected to a file. The last unindented line of the output is reported as its
 * summary.
 */
async function play({ name, args }, work) {
  const output = join(work, `${name.replace(/\W+/g, '-')}.txt`);
  const file = openSync(output, 'w');
  const began = performance.now();
  // Start the part in its own process group, so that all its descendants can be killed. Its temporary files go into
  // `work`.
  const child = spawn(process.execPath, args, {
    cwd: ROOT,
    detached: true,
    stdio: ['ignore', file, file],
    env: { ...process.env, TMPDIR: work },
  });
  closeSync(file);
  running.add(child);
  if (args[0] !== CHAOS && child.pid !== undefined) lowerPriority(child.pid);
  const limit = setTimeout(() => end(child), PART_MS_MAX);
  const code = await new Promise((resolve) => {
    child.on('error', () => resolve(127));
    child.on('exit', (status, signal) => resolve(status ?? signal));
  });
  clearTimeout(limit);
  killGroup(child);
  running.delete(child);
  const seconds = Math.round((performance.now() - began) / 1_000);
  const lines = readFileSync(output, 'utf8').trimEnd().split('\n');
  const said = lines.findLast((line) => /^\S/.test(line) && !AFTERWORD.test(line)) ?? '';
  if (!isEnding) say(`${code === 0 ? 'passed' : 'FAILED'}  ${name}, ${minutes(seconds)}: ${said.slice(0, 200)}`);
  if (code !== 0 && !isEnding) say(`        it ended with ${code}; all that it printed is in ${output}`);
  return { name, command: ['node', ...args].join(' '), passed: code === 0, code, seconds, said };
}

const minutes = (seconds) => (seconds < 100 ? `${seconds} s` : `${Math.round(seconds / 60)} minutes`);

/** Sends SIGTERM so that the part can clean up, and kills its process group if it has not exited in time. */
function end(child) {
  child.kill('SIGTERM');
  setTimeout(() => running.has(child) && killGroup(child), END_MS_MAX).unref();
}

function killGroup({ pid }) {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // The process group has already exited.
  }
}

let isEnding = false;

async function main({ out, rehearse }) {
  const before = sources();
  const work = join(ROOT, 'results', `proof-${new Date().toISOString().replaceAll(/[:.]/g, '-')}`);
  makeDirectory(work, 0o777);
  say(`Commit ${before.commit ?? 'unknown: this is no checkout'}`);
  if (before.changed.length > 0) say(`The tree is dirty: ${before.changed.length} files are not as in this commit.`);
  say(rehearse ? 'A rehearsal, which proves nothing.' : 'This takes 60 to 90 minutes on two cores.');
  const stop = (code) => {
    isEnding = true;
    process.exitCode = code;
    for (const child of running) end(child);
  };
  process.on('SIGINT', () => stop(130));
  process.on('SIGTERM', () => stop(143));
  const lanes = partsOf(rehearse, work).map(async (parts) => {
    const results = [];
    for (const part of parts) if (!isEnding) results.push(await play(part, work));
    return results;
  });
  const parts = (await Promise.all(lanes)).flat();
  if (isEnding) {
    rmSync(work, { recursive: true, force: true });
    return say('Ended before the end: nothing is proved.');
  }
  const isSame = sources().fingerprint === before.fingerprint;
  if (!isSame) say('FAILED  the sources changed while this ran, so it is not known what was tried');
  const passed = parts.filter((part) => part.passed).length;
  const failed = parts.length - passed + (isSame ? 0 : 1);
  if (failed === 0) rmSync(work, { recursive: true, force: true });
  if (out !== undefined) {
    const { commit, changed } = before;
    makeDirectory(dirname(out), 0o777);
    writeFileSync(
      out,
      `${JSON.stringify({ commit, dirty: changed, changedMeanwhile: !isSame, rehearse, passed, failed, parts })}\n`,
    );
  }
  say(`${passed} passed, ${failed} failed`);
  process.exitCode = failed === 0 ? 0 : 1;
}

function flags() {
  try {
    const flag = { type: 'boolean', default: false };
    return parseArgs({ options: { out: { type: 'string' }, rehearse: flag, help: flag } }).values;
  } catch (error) {
    process.stderr.write(`${error.message}\n${HELP}\n`);
    return process.exit(2);
  }
}

const options = flags();
if (options.help) say(HELP);
else await main(options);
