/** The file of `--svg`. */
import { appendFileSync, closeSync, constants, openSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { messageOf } from '../../../shared/base/errors.ts';
import { isThere } from '../../../shared/platform/whole-file.ts';
import { showName } from '../../../shared/view/text.ts';
import { UsageError } from '../../../shared/view/usage.ts';
import { EXIT, PartialError } from '../exit.ts';

/** Throws UsageError if the file cannot be written. Call it before anything is changed. */
export function requireSvgFile(file: string): void {
  try {
    // The reader of a pipe would take the trial for the whole picture.
    if (statSync(file, { throwIfNoEntry: false })?.isFIFO() === true) return;
    const isNew = !isThere(file);
    appendFileSync(file, '');
    if (isNew) rmSync(file);
  } catch (error) {
    throw new UsageError(troubleText(file, error));
  }
}

/** `done`: what the command has changed by now, if anything. Throws PartialError. */
export function writeSvgFile(file: string, svg: string, done?: string): void {
  try {
    // Without O_NONBLOCK, the opening of a pipe waits for a reader, and no signal is handled meanwhile.
    const held = openSync(file, constants.O_WRONLY | constants.O_CREAT | constants.O_NONBLOCK);
    try {
      writeFileSync(file, svg);
    } finally {
      closeSync(held);
    }
  } catch (error) {
    const isUnread = (error as NodeJS.ErrnoException).code === 'ENXIO';
    const trouble = troubleText(file, isUnread ? 'nobody reads it' : error);
    throw done === undefined
      ? new PartialError(trouble, EXIT.refused)
      : new PartialError(`${done}, but ${trouble}`, EXIT.unknown);
  }
}

function troubleText(file: string, error: unknown): string {
  return `--svg ${showName(file)} cannot be written: ${messageOf(error)}`;
}
