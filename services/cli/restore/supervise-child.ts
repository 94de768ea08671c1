/**
 * Waits for a child process that reads a learner's data directory, and cleans up and explains the cause if a signal
 * kills it.
 */
import { SynodError } from '#shared/base/errors.ts';
import { blamesMemory, heapLimit } from '#shared/process/heap.ts';
import { EXIT, nothingDone, PartialError } from '../exit.ts';
import type { ChildResult, Io } from '../io.ts';
import { lockLearnerDirectory } from './source.ts';

/** The signals with which a process can die when LMDB reads a damaged page. */
const ENDED_BY_LMDB: ReadonlySet<string> = new Set(['SIGABRT', 'SIGSEGV', 'SIGBUS', 'SIGFPE', 'SIGILL', 'SIGTRAP']);

interface Work {
  /** The learners' data directories that the child reads. */
  readonly directories: readonly string[];
  /** The advice to print if a page is damaged. */
  readonly remedy: string;
  /**
   * Removes the files that the child has created. If they are already complete, keeps them and returns their name for
   * the message.
   */
  readonly undo: (made: readonly string[]) => string | undefined;
}

/**
 * Resolves to the child's exit code. If a signal kills the child, removes its partial output and rejects with the
 * likely cause. A child that exits normally does its own cleanup.
 */
export async function superviseChild(child: Promise<ChildResult>, io: Io, work: Work): Promise<number> {
  const undone = io.undoing?.();
  try {
    const { end, stderr, made } = await child;
    if (typeof end === 'number') {
      if (stderr !== '') io.err(stderr.trimEnd());
      return end;
    }
    const complete = made.length === 0 ? undefined : work.undo(made);
    // Acquiring and releasing the lock removes the stale lock that the dead child left.
    for (const directory of work.directories)
      await lockLearnerDirectory(directory).then(
        (lock) => lock.release(),
        () => undefined,
      );
    if (complete !== undefined)
      throw new PartialError(`the command ended before it had said all, but ${complete} is complete`, EXIT.unknown);
    if (io.signal.aborted) throw nothingDone();
    throw explainSignal(end, stderr, work);
  } finally {
    undone?.();
  }
}

function explainSignal(signal: string, stderr: string, { directories, remedy }: Work): SynodError {
  const directory = directories.join(' or ');
  // Node (out of heap) and LMDB (damaged page) both abort with SIGABRT, so only stderr tells them apart. The child has
  // the same heap limit as this process.
  if (/heap limit Allocation failed|CALL_AND_RETRY_LAST/.test(stderr)) {
    const mib = Math.round(heapLimit() / 2 ** 20);
    return new SynodError(
      'RESOURCE_EXHAUSTED',
      `the heap of ${mib} MiB is too small for ${directory}. Raise it as far as the memory allows, such as with NODE_OPTIONS=--max-old-space-size=${4 * mib}; then try again`,
    );
  }
  if (blamesMemory(stderr))
    return new SynodError(
      'RESOURCE_EXHAUSTED',
      `the process that read ${directory} ran out of memory. Check the free memory and its limits (ulimit -v); then try again`,
    );
  if (ENDED_BY_LMDB.has(signal))
    return new SynodError(
      'DATA_LOSS',
      `the learner's replica in ${directory} most likely has a damaged page: the process that read it ended with ${signal}. ${remedy}`,
    );
  return new SynodError(
    'UNAVAILABLE',
    `the process that read ${directory} was killed (${signal}). Unless you ended it, check the memory; then try again`,
  );
}
