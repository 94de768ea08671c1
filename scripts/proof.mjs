/**
 * `npm run proof`: everything that looks for broken rules at length, on the sources as they are now, and one verdict. The parts are the
 * commands that one can run by hand. See HELP.
 */
import { execFileSync, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { closeSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { constants, setPriority } from 'node:os';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { makeDirectory } from '../shared/process/files.ts';
import { ROOT } from './prepare.mjs';

const HELP = `usage: npm run proof -- [--out FILE] [--rehearse]

Runs 10,000 seeds of the simulator, plants every fault, searches every state of the small worlds, and hurts real processes for
20 minutes. 60 to 90 minutes on two cores. It prints the commit, a line for each part, and at the end how many passed.
  --out FILE   writes the result as JSON, too
  --rehearse   runs each part for seconds, to see whether it works on this machine; this proves nothing

exit: 0 all parts passed, 1 a part failed or the sources changed meanwhile, 2 a wrong flag, 130 or 143 ended by a signal`;

/** Ends a part that hangs; the seeds have taken up to 70 minutes on two cores. */
const PART_MS_MAX = 120 * 60_000;
/** For a part that is told to end and undoes what it did. Only one that hangs is killed. */
const END_MS_MAX = 120_000;

/** What the parts print after their totals. */
const AFTERWORD = /^(The result is in |about a minute on this machine: )/;

const CHAOS = 'test/chaos/main.ts';

const say = (line) => process.stdout.write(`${line}\n`);

/**
 * The parts in a list run one after the other, and the lists beside each other: real processes mostly wait, and the others calculate on
 * what they leave.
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
      // First, because a new bug shows here soonest.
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

/** The commit, what differs from it, and a fingerprint of both, by which a change is seen. */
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

/** A detached child has a session of its own. With autogroups, Linux shares the processor equally among sessions, whatever their processes' priority. */
function lowerPriority(pid) {
  const low = constants.priority.PRIORITY_LOW;
  setPriority(pid, low);
  try {
    writeFileSync(`/proc/${pid}/autogroup`, String(low));
  } catch {
    // This system has no autogroups.
  }
}

/** Runs a part to its end. What it prints goes to a file; the last line that is not a detail stands for it. */
async function play({ name, args }, work) {
  const output = join(work, `${name.replace(/\W+/g, '-')}.txt`);
  const file = openSync(output, 'w');
  const began = performance.now();
  // A group of its own, so that nothing of it stays. Its folders are made in ours.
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

/** Lets a part undo what it did, and kills it if it does not. */
function end(child) {
  child.kill('SIGTERM');
  setTimeout(() => running.has(child) && killGroup(child), END_MS_MAX).unref();
}

function killGroup({ pid }) {
  try {
    if (pid !== undefined) process.kill(-pid, 'SIGKILL');
  } catch {
    // Nothing of it is left.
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
