/**
 * A command that reads a learner's folder runs in a child process. LMDB ends whoever reads a damaged page, and a long scan hears no
 * Ctrl-C. The parent is then still there to remove what was begun, and to say why.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { SynodError, messageOf } from '../../shared/base/errors.ts';
import type { Ended, Io } from './io.ts';

/** The first argument of the child. */
export const APART = '--apart';

/** What the parent's `Io` has. `args`: its own command line. */
export function asParent(main: string, args: readonly string[], signal: AbortSignal): Pick<Io, 'apart'> {
  const run = async (): Promise<Ended> => {
    const child = fork(main, [APART, ...args], { stdio: ['inherit', 'inherit', 'pipe', 'ipc'] });
    let made: readonly string[] = [];
    child.on('message', (paths) => (made = paths as string[]));
    await once(child, 'spawn');
    const kill = (): boolean => child.kill('SIGKILL');
    if (signal.aborted) kill();
    signal.addEventListener('abort', kill);
    const [said] = await Promise.all([child.stderr === null ? '' : text(child.stderr), once(child, 'close')]);
    return { end: child.signalCode ?? child.exitCode ?? 1, said, made };
  };
  return {
    apart: () =>
      run().catch((error: unknown) => {
        throw new SynodError(
          'UNAVAILABLE',
          `the process that reads the folder could not start: ${messageOf(error)}. Check the memory and the limit on processes; then try again`,
        );
      }),
  };
}

/** What the child's `Io` has. Once its parent is gone, the child ends at its next pause, so that kill -9 ends the whole command. */
export function asChild(): Pick<Io, 'making'> {
  const end = (): boolean => process.kill(process.pid, 'SIGKILL');
  if (!process.connected) end();
  process.once('disconnect', end);
  return {
    making: (paths) =>
      new Promise((resolve) => {
        process.send?.(paths, undefined, {}, () => {
          resolve();
        });
      }),
  };
}
