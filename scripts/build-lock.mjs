/**
 * Lets one process at a time install or build in a checkout. The lock is a directory that holds the pid and the start
 * time of its owner. The start time tells a dead owner from another process that has its pid, as after a reboot.
 */
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';

/** Runs `work` while no other process does so for the checkout `root`. */
export async function locked(root, work) {
  const name = createHash('sha256').update(root).digest('hex').slice(0, 16);
  const lock = join(tmpdir(), `synod-prepare-${name}`);
  for (let attempt = 0; !take(lock); attempt++) {
    if (attempt === 0) process.stderr.write('Another start is installing or building; waiting for it …\n');
    await sleep(200);
  }
  const release = () => rmSync(lock, { recursive: true, force: true });
  process.once('exit', release);
  try {
    await work();
  } finally {
    process.off('exit', release);
    release();
  }
}

function take(lock) {
  try {
    mkdirSync(lock, { mode: 0o700 });
    writeFileSync(join(lock, 'pid'), `${process.pid} ${startTime(process.pid)}`);
    return true;
  } catch (error) {
    if (error.code !== 'EEXIST') throw error;
  }
  if (!isHeld(lock)) rmSync(lock, { recursive: true, force: true });
  return false;
}

/** Whether the process that took a lock still runs. */
export function isHeld(lock) {
  try {
    const [pid, start] = readFileSync(join(lock, 'pid'), 'utf8').split(' ');
    if (Number(pid) > 0) return isAlive(Number(pid)) && startTime(pid) === start;
  } catch (error) {
    if (error.code !== 'ENOENT') throw error;
  }
  // The owner has not written its pid yet, or has just released the lock. After five seconds the lock counts as abandoned.
  return !existsSync(lock) || Date.now() - statSync(lock).mtimeMs < 5_000;
}

function isAlive(pid) {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return error.code === 'EPERM';
  }
}

/** When a process started, in ticks since boot. It is empty for a zombie, and `?` without /proc, where only the pid counts. */
function startTime(pid) {
  const file = `/proc/${pid}/stat`;
  if (!existsSync(file)) return '?';
  const stat = readFileSync(file, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return fields[0] === 'Z' ? '' : (fields[19] ?? '?');
}
