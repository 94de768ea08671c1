/**
 * Files that a running process reads again, and that may be on a mount that hangs. They are read off the event loop. A read that hangs
 * cannot be cancelled and keeps one of libuv's few threads, which the journal needs too: so the process has one under way at most.
 */
import fs from 'node:fs';
import { notAFile } from './whole-file.ts';

/**
 * A read is taken to hang after so many ticks of a timer, which is a second or more. The clock would not do: a read needs several turns of
 * the event loop, and those of a busy process are long.
 */
const HANGS_TICKS = 20;
const TICK_MS = 50;

let last: Promise<unknown> = Promise.resolve();
let underWay: { readonly file: string; readonly since: number; ticks: number } | undefined;

/** Begins when all earlier reads have ended. Rejects with FAILED_PRECONDITION if something other than a file has this name. */
export function readAside(file: string): Promise<Buffer> {
  const content = last.then(() => read(file));
  last = content.catch(() => undefined);
  return content;
}

/** The file whose read hangs, if there is one. */
export function hangingFile(): string | undefined {
  return underWay !== undefined && underWay.ticks >= HANGS_TICKS ? underWay.file : undefined;
}

/** Whether a read has lasted a second by the clock, also if only because the process is busy. */
export function hasSlowRead(): boolean {
  return underWay !== undefined && performance.now() - underWay.since > HANGS_TICKS * TICK_MS;
}

async function read(file: string): Promise<Buffer> {
  const own = (underWay = { file, since: performance.now(), ticks: 0 });
  const timer = setInterval(() => own.ticks++, TICK_MS).unref();
  try {
    // A pipe would be waited for without end.
    if (!(await fs.promises.stat(file)).isFile()) throw notAFile(file);
    return await fs.promises.readFile(file);
  } finally {
    clearInterval(timer);
    underWay = undefined;
  }
}
