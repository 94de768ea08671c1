/** The command that runs while a lock is held. A script does its work in other processes, so these must end with it. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/base/errors.ts';
import { TIMER_MS_MAX } from '../../../shared/process/clock.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';
import type { HeldLease } from '../../../shared/client/store/held.ts';

type Lease = Pick<HeldLease, 'lost' | 'endsAt' | 'onEndsAt'>;

/** How long a command may take to end once it was asked to, and how often it is looked for meanwhile. Milliseconds. */
const END_MS = 10_000;
const POLL_MS = 20;

/** Resolves to the exit code. After Ctrl-C or the loss of the lease, it ends the command, and resolves once all of it has ended. */
export async function runCommand(
  program: string,
  args: readonly string[],
  { env, piped, signal }: Pick<Io, 'env' | 'piped' | 'signal'>,
  lease: Lease,
): Promise<number> {
  const { lost } = lease;
  // Node makes a process group only with a new session, which has no terminal: sudo or ssh could not ask for a password.
  const isGroup = piped && process.platform !== 'win32';
  const guard = process.platform === 'win32' ? undefined : startGuard();
  const child = spawn(program, args, { stdio: 'inherit', env, detached: isGroup });
  const target = isGroup && child.pid !== undefined ? -child.pid : child.pid;
  const updateGuard = (): void => {
    // This clock is the same in all processes, so a line may be read late.
    const endsAt = Number(process.hrtime.bigint()) / 1e6 + lease.endsAt - performance.now();
    if (target !== undefined) guard?.stdin?.write(`${target} ${endsAt}\n`);
  };
  updateGuard();
  lease.onEndsAt(updateGuard);
  let ending: Promise<void> | undefined;
  const end = (): void => {
    if (target !== undefined) ending ??= endAll(target, lease);
  };
  for (const each of [signal, lost]) {
    if (each.aborted) end();
    each.addEventListener('abort', end);
  }
  try {
    const [code, name] = (await once(child, 'close')) as [number | null, NodeJS.Signals | null];
    await ending;
    return code ?? 128 + (name === null ? 0 : constants.signals[name]);
  } catch (error) {
    throw new UsageError(`${program} cannot be run: ${messageOf(error)}`);
  } finally {
    for (const each of [signal, lost]) each.removeEventListener('abort', end);
    guard?.kill('SIGKILL');
  }
}

/** `target`: a process, or a group as a negative number. */
async function endAll(target: number, lease: Lease): Promise<void> {
  const end = performance.now() + END_MS;
  for (let isLeft = send(target, 'SIGTERM'); isLeft; isLeft = send(target, 0)) {
    if (performance.now() >= Math.min(end, lease.endsAt)) {
      // No waiting after this: a dead process stays in its group for as long as nobody reaps it.
      send(target, 'SIGKILL');
      return;
    }
    await sleep(POLL_MS);
  }
}

/** Whether any process is left. Signal 0 only asks. */
function send(target: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, name);
  } catch (error) {
    // Processes of another user are still there, although they take no signal from this one.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/**
 * Reads lines with a target and the end of the lease. Kills the target at that time, or when the pipe closes. The title keeps `killall node`
 * from ending the guard together with synodctl.
 */
const GUARD = `
process.title = 'kv-lock-guard';
let target, endsAt, timer;
const left = () => endsAt - Number(process.hrtime.bigint()) / 1e6;
const kill = () => {
  try {
    if (target) process.kill(target, 'SIGKILL');
  } finally {
    process.exit();
  }
};
const look = () => {
  clearTimeout(timer);
  // A line that waits is read first.
  timer = setTimeout(() => setImmediate(() => (left() > 0 ? look() : kill())), Math.min(Math.max(0, left()), ${TIMER_MS_MAX}));
};
require('node:readline').createInterface({ input: process.stdin }).on('close', kill).on('line', (line) => {
  [target, endsAt] = line.split(' ').map(Number);
  look();
});`;

/** A process that acts when this one cannot: it is killed, or stopped (Ctrl-Z). In a session of its own, which such signals do not reach. */
function startGuard(): ChildProcess {
  const env = { ...process.env, NODE_OPTIONS: '' };
  const guard = spawn(process.execPath, ['-e', GUARD], { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env });
  // The command runs without a guard as well.
  guard.stdin.on('error', () => undefined);
  return guard.on('error', () => undefined);
}
