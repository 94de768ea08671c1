/**
 * Runs a user's command while a lock is held, and stops it when the lock is lost. A script does its work in
 * subprocesses, so those are stopped too where possible.
 */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { convertProcessSignalToExitCode } from 'node:util';
import { messageOf } from '#shared/base/errors.ts';
import { TIMER_MS_MAX } from '#shared/process/clock.ts';
import { UsageError } from '#shared/base/usage.ts';
import type { Io } from '../io.ts';
import type { HeldLease } from '#shared/client/store/held.ts';

type Lease = Pick<HeldLease, 'lost' | 'endsAt' | 'onEndsAt'>;

/** How long a command may take to exit after SIGTERM, and how often that is polled for. Milliseconds. */
const END_MS = 10_000;
const POLL_MS = 20;

/**
 * Runs the command and resolves to its exit code. On Ctrl-C or the loss of the lease, terminates the command and
 * resolves once its processes are gone.
 */
export async function runCommand(
  program: string,
  args: readonly string[],
  { env, piped, signal }: Pick<Io, 'env' | 'piped' | 'signal'>,
  lease: Lease,
): Promise<number> {
  const { lost } = lease;
  // Use a process group only if stdin is not a terminal. Node can create a group only together with a new session,
  // which has no controlling terminal, so sudo or ssh could not prompt for a password.
  const isGroup = piped && process.platform !== 'win32';
  const guard = process.platform === 'win32' ? undefined : startGuard();
  const child = spawn(program, args, { stdio: 'inherit', env, detached: isGroup });
  const target = isGroup && child.pid !== undefined ? -child.pid : child.pid;
  const updateGuard = (): void => {
    // Send the lease's end as an absolute `hrtime`, which all processes share, so it stays correct if the guard reads
    // it late.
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
    return name === null ? (code as number) : convertProcessSignalToExitCode(name);
  } catch (error) {
    throw new UsageError(`${program} cannot be run: ${messageOf(error)}`);
  } finally {
    for (const each of [signal, lost]) each.removeEventListener('abort', end);
    guard?.kill('SIGKILL');
  }
}

/**
 * Sends SIGTERM, and then SIGKILL after END_MS or when the lease ends, whichever comes first. `target` is a pid, or a
 * negated process group id.
 */
async function endAll(target: number, lease: Lease): Promise<void> {
  const end = performance.now() + END_MS;
  for (let isLeft = send(target, 'SIGTERM'); isLeft; isLeft = send(target, 0)) {
    if (performance.now() >= Math.min(end, lease.endsAt)) {
      // Do not wait after SIGKILL: a zombie stays in its group until it is reaped, so the wait might never end.
      send(target, 'SIGKILL');
      return;
    }
    await sleep(POLL_MS);
  }
}

/** Sends a signal, and returns whether the target still exists. Signal 0 only tests for existence. */
function send(target: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(target, name);
  } catch (error) {
    // EPERM means that the process exists but belongs to another user.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/**
 * The source of the guard process. It reads lines of the form `TARGET LEASE_END` from stdin, and kills the target when
 * the lease ends or stdin closes. It sets its own title so that `killall node` does not kill it together with synodctl.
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
  // setImmediate lets a pending line, which may extend the lease, be read before the deadline is checked.
  timer = setTimeout(() => setImmediate(() => (left() > 0 ? look() : kill())), Math.min(Math.max(0, left()), ${TIMER_MS_MAX}));
};
require('node:readline').createInterface({ input: process.stdin }).on('close', kill).on('line', (line) => {
  [target, endsAt] = line.split(' ').map(Number);
  look();
});`;

/**
 * Starts a process that kills the command if synodctl cannot, because synodctl was killed or suspended (Ctrl-Z). The
 * guard has its own session, so signals from the terminal do not reach it.
 */
function startGuard(): ChildProcess {
  const env = { ...process.env, NODE_OPTIONS: '' };
  const guard = spawn(process.execPath, ['-e', GUARD], { stdio: ['pipe', 'ignore', 'ignore'], detached: true, env });
  // Ignore failures of the guard: the command can run without one.
  guard.stdin.on('error', () => undefined);
  return guard.on('error', () => undefined);
}
