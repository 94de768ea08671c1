/**
 * Runs a command that reads a learner's data directory in a child process. LMDB crashes the process that reads a
 * damaged page, and a long synchronous scan cannot react to Ctrl-C. In both cases the parent survives to delete partial
 * output and to explain what happened.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import type { ChildResult, Io } from './io.ts';

/** The first argument of the child process, by which synodctl knows that it is the child. */
export const CHILD_FLAG = '--child-process';

/** Returns the parent's part of `Io`. `args` is the parent's own command line, which the child runs again. */
export function asParent(main: string, args: readonly string[], signal: AbortSignal): Pick<Io, 'runInChild'> {
  const run = async (): Promise<ChildResult> => {
    const child = fork(main, [CHILD_FLAG, ...args], { stdio: ['inherit', 'inherit', 'pipe', 'ipc'] });
    let made: readonly string[] = [];
    child.on('message', (paths) => (made = paths as string[]));
    await once(child, 'spawn');
    const kill = (): boolean => child.kill('SIGKILL');
    if (signal.aborted) kill();
    signal.addEventListener('abort', kill);
    const [stderr] = await Promise.all([child.stderr === null ? '' : text(child.stderr), once(child, 'close')]);
    return { end: child.signalCode ?? child.exitCode ?? 1, stderr, made };
  };
  return {
    runInChild: () =>
      run().catch((error: unknown) => {
        throw new SynodError(
          'UNAVAILABLE',
          `the process that reads the directory could not start: ${messageOf(error)}. Check the memory and the limit on processes; then try again`,
        );
      }),
  };
}

/**
 * Returns the child's part of `Io`. If the parent dies, the child kills itself the next time its event loop runs, so
 * that `kill -9` of the parent ends the whole command.
 */
export function asChild(): Pick<Io, 'reportPaths'> {
  const end = (): boolean => process.kill(process.pid, 'SIGKILL');
  if (!process.connected) end();
  process.once('disconnect', end);
  return {
    reportPaths: (paths) =>
      new Promise((resolve) => {
        process.send?.(paths, undefined, {}, () => {
          resolve();
        });
      }),
  };
}
