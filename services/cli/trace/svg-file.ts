/** Validates and writes the output file of `--svg`. */
import { appendFileSync, closeSync, constants, openSync, rmSync, statSync, writeSync } from 'node:fs';
import { messageOf } from '#shared/base/errors.ts';
import { isThere } from '#shared/process/files.ts';
import { showName } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { EXIT, PartialError } from '../exit.ts';

/**
 * The total time to wait for a full pipe to drain, and the pause between attempts. The wait blocks signal handling.
 * Milliseconds.
 */
const READER_MS = 5_000;
const RETRY_MS = 10;

/** Throws UsageError if the file cannot be written. Call it before the command changes anything. */
export function requireSvgFile(file: string): void {
  try {
    // Do not test a named pipe: its reader would see the end of the file and stop before the real SVG is written.
    if (statSync(file, { throwIfNoEntry: false })?.isFIFO() === true) return;
    const isNew = !isThere(file);
    appendFileSync(file, '');
    if (isNew) rmSync(file);
  } catch (error) {
    throw new UsageError(troubleText(file, error));
  }
}

/**
 * Writes the SVG, and throws PartialError on failure. `done` describes what the command has already changed, if
 * anything, for the error message.
 */
export function writeSvgFile(file: string, svg: string, done?: string): void {
  try {
    // Without O_NONBLOCK, opening a named pipe blocks until it has a reader, and Ctrl-C is not handled meanwhile.
    const fd = openSync(file, constants.O_WRONLY | constants.O_CREAT | constants.O_TRUNC | constants.O_NONBLOCK);
    try {
      writeAll(fd, Buffer.from(svg));
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    const isUnread = (error as NodeJS.ErrnoException).code === 'ENXIO';
    const trouble = troubleText(file, isUnread ? 'nobody reads it' : error);
    throw done === undefined
      ? new PartialError(trouble, EXIT.refused)
      : new PartialError(`${done}, but ${trouble}`, EXIT.unknown);
  }
}

/** Writes all bytes, retrying for up to READER_MS in total if the file is a pipe that is full. */
function writeAll(fd: number, bytes: Buffer): void {
  for (let at = 0, waitedMs = 0; at < bytes.length;) {
    if (waitedMs >= READER_MS) throw new Error(`its reader has not taken it within ${READER_MS / 1_000} s`);
    try {
      at += writeSync(fd, bytes, at);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EAGAIN') throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
      waitedMs += RETRY_MS;
    }
  }
}

function troubleText(file: string, error: unknown): string {
  return `--svg ${showName(file)} cannot be written: ${messageOf(error)}`;
}
