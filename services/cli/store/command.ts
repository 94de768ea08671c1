/** The command that runs while a lock is held. A script does its work in other processes, so these must end with it. */
import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { constants } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { messageOf } from '../../../shared/base/errors.ts';
import { UsageError } from '../exit.ts';
import type { Io } from '../io.ts';

/** How long a command may take to end once it was asked to, and how often it is looked for meanwhile. Milliseconds. */
const END_MS = 10_000;
const LOOK_MS = 20;

/** Resolves to the exit code. After Ctrl-C or `lost`, it ends the command, and resolves once all of it has ended. */
export async function runCommand(
  program: string,
  args: readonly string[],
  { env, piped, signal }: Pick<Io, 'env' | 'piped' | 'signal'>,
  lost: AbortSignal,
): Promise<number> {
  // Node makes a process group only with a new session, which has no terminal: sudo or ssh could not ask for a password.
  const isGroup = piped && process.platform !== 'win32';
  const guard = isGroup ? startGuard() : undefined;
  const child = spawn(program, args, { stdio: 'inherit', env, detached: isGroup });
  const { pid } = child;
  if (pid !== undefined) guard?.stdin?.write(`${String(pid)}\n`);
  let ending: Promise<void> | undefined;
  const end = (): void => {
    if (pid !== undefined) ending ??= endAll(isGroup ? -pid : pid);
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
async function endAll(target: number): Promise<void> {
  const end = performance.now() + END_MS;
  for (let isLeft = send(target, 'SIGTERM'); isLeft; isLeft = send(target, 0)) {
    if (performance.now() >= end) {
      // No waiting after this: a dead process stays in its group for as long as nobody reaps it.
      send(target, 'SIGKILL');
      return;
    }
    await sleep(LOOK_MS);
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

/** Reads the id of a group, and kills the group if this process dies, which closes the pipe. A SIGKILL to the group of this process would not reach the other one. */
function startGuard(): ChildProcess {
  const script = 'read group || exit; read end; kill -s KILL -- "-$group"';
  const guard = spawn('/bin/sh', ['-c', script], { stdio: ['pipe', 'ignore', 'ignore'], detached: true });
  // An image without a shell still runs the command.
  guard.stdin.on('error', () => undefined);
  return guard.on('error', () => undefined);
}
