/**
 * Non-blocking standard output and standard error. An unread pipe, a paused terminal, a full or stalled disk, or a
 * reader that has exited never blocks or ends the process.
 *
 * Lines wait in a bounded queue. Lines that do not fit are dropped and counted. At exit, the queue is flushed for a
 * short time, with priority for the last line, which explains the exit. Only then can a stalled disk block the process,
 * because Node cannot exit during a write.
 */
import { fstat, fstatSync, write, writeSync } from 'node:fs';
import { Backoff } from '#shared/base/backoff.ts';
import { Fifo } from '#shared/base/fifo.ts';
import { DEFAULT_TIMING } from '#shared/base/timing.ts';
import { realRandom } from '../clock.ts';

/** Asynchronous writes to a regular file. Files have no non-blocking mode, so these writes use the thread pool. */
export interface OutputFile {
  /** Starts a write. `done` is called later with the number of bytes written, or 0 after an error. */
  readonly begin: (bytes: Uint8Array, done: (written: number) => void) => void;
  /** Whether the last write has finished. This is polled during exit, when callbacks such as `done` cannot run. */
  readonly isWritten: () => boolean;
}

export interface OutputOptions {
  /**
   * Writes as many bytes as possible and returns their number. Blocks only on a regular file. Throws if nothing can be
   * written now.
   */
  readonly write: (bytes: Uint8Array) => number;
  /** Set if the output is a regular file. `write` is then used only by `finish`. */
  readonly file?: OutputFile | undefined;
  /** Maximum bytes of queued lines. Default 1 MiB. */
  readonly bytesMax?: number;
  /** Maximum milliseconds by which flushing may delay the exit. Default 1,000. */
  readonly lastMs?: number;
  /** The clock, and the blocking sleep that `finish` uses. Tests pass their own. */
  readonly now?: () => number;
  readonly pause?: (ms: number) => void;
}

const { backoffMsMin, backoffMsMax } = DEFAULT_TIMING;

export class Output {
  /** Called with the number of dropped lines, once the queue is empty again. */
  onDropped: (lines: number) => void = () => undefined;

  readonly #options: Required<OutputOptions>;
  readonly #waiting = new Fifo<Uint8Array>();
  /** The unwritten part of the line that is being written. */
  #current: Uint8Array | undefined;
  #isBegun = false;
  #isEnding = false;
  #bytes = 0;
  /** The number of queued bytes that an asynchronous file write is writing now. */
  #bytesInFlight = 0;
  #dropped = 0;
  #unreported = 0;
  readonly #backoff = new Backoff(backoffMsMin, backoffMsMax, realRandom);
  #timer: NodeJS.Timeout | undefined;

  constructor(options: OutputOptions) {
    const now = (): number => performance.now();
    this.#options = { file: undefined, bytesMax: 1024 * 1024, lastMs: 1_000, now, pause, ...options };
  }

  /** Lines that were dropped since the start. */
  get dropped(): number {
    return this.#dropped;
  }

  /** Writes a line, now or later, or drops it. Never waits, never throws. */
  write(line: string | Uint8Array): void {
    // Skip an empty line: a write of 0 bytes looks like a failure and would be retried forever.
    if (line.length === 0) return;
    const bytes = Buffer.from(line);
    if (this.#bytes + bytes.length > this.#options.bytesMax * (this.#isEnding ? 2 : 1)) {
      this.#drop();
      return;
    }
    this.#waiting.push(bytes);
    this.#bytes += bytes.length;
    if (this.#timer === undefined && this.#bytesInFlight === 0) this.#flush();
  }

  /**
   * Call this before logging why the process exits. The following lines are accepted even if the queue is full. For a
   * file, they are held until `finish` writes them, because a stalled journal may be blocking the thread pool.
   */
  expectEnd(): void {
    this.#isEnding = true;
    if (this.#options.file !== undefined && this.#timer === undefined && this.#bytesInFlight === 0) this.#flushLater();
  }

  /**
   * Flushes the queue at exit, blocking for at most `lastMs`. After half of that time, only the last line is still
   * tried.
   */
  finish(): void {
    clearTimeout(this.#timer);
    const { file, lastMs, now, pause } = this.#options;
    const began = now();
    // Wait for the write in progress, to keep the lines in order. It is never repeated, because the thread pool
    // completes it before the process ends.
    while (this.#bytesInFlight > 0 && file?.isWritten() === false && now() < began + lastMs / 2) pause(1);
    this.#wrote(this.#bytesInFlight);
    this.#bytesInFlight = 0;
    this.#flushUntil(began + lastMs / 2);
    this.#keepLast();
    this.#flushUntil(began + lastMs);
  }

  #flush(): void {
    this.#timer = undefined;
    const { file } = this.#options;
    if (file !== undefined && this.#bytes > 0) this.#begin(file);
    else if (!this.#flushSome()) this.#flushLater();
    else if (this.#unreported > 0) {
      const unreported = this.#unreported;
      this.#unreported = 0;
      this.onDropped(unreported);
    }
  }

  #flushLater(): void {
    this.#timer = setTimeout(() => {
      this.#flush();
    }, this.#backoff.next()).unref();
  }

  /**
   * Writes all queued lines to the file in one call. Only one write runs at a time, because the journal needs the
   * thread pool too.
   */
  #begin(file: OutputFile): void {
    const lines = this.#waiting.toArray();
    this.#bytesInFlight = this.#bytes;
    file.begin(Buffer.concat(this.#current === undefined ? lines : [this.#current, ...lines]), (written) => {
      this.#bytesInFlight = 0;
      this.#wrote(written);
      if (written === 0) this.#flushLater();
      else this.#flush();
    });
  }

  #flushUntil(end: number): void {
    while (!this.#flushSome() && this.#options.now() < end) this.#options.pause(backoffMsMin);
  }

  /**
   * Writes lines until the output would block, and returns true if the queue is empty. Each line is a separate write,
   * so that short lines are not interleaved with those of other processes on the same pipe.
   */
  #flushSome(): boolean {
    for (;;) {
      const line = (this.#current ??= this.#waiting.shift());
      if (line === undefined) return true;
      let written: number;
      try {
        written = this.#options.write(line);
      } catch {
        // Any error, such as a full pipe or a full disk, may be temporary, so the line is retried later.
        return false;
      }
      if (written === 0) return false;
      this.#wrote(written);
    }
  }

  /** Removes `bytes` written bytes from the front of the queue. */
  #wrote(bytes: number): void {
    for (let left = bytes; left > 0;) {
      const line = this.#current ?? this.#waiting.shift();
      if (line === undefined) return;
      this.#backoff.reset();
      this.#isBegun = left < line.length;
      this.#current = this.#isBegun ? line.subarray(left) : undefined;
      this.#bytes -= Math.min(left, line.length);
      left -= line.length;
    }
  }

  /** Drops every queued line except the last one and the remainder of a partly written one. */
  #keepLast(): void {
    if (!this.#isBegun && this.#current !== undefined && this.#waiting.length > 0) {
      this.#bytes -= this.#current.length;
      this.#current = undefined;
      this.#drop();
    }
    while (this.#waiting.length > 1) {
      this.#bytes -= this.#waiting.shift()?.length ?? 0;
      this.#drop();
    }
  }

  #drop(): void {
    this.#dropped++;
    this.#unreported++;
  }
}

/** Blocks the thread. */
function pause(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

const outputsByFd = new Map<number, Output>();
/**
 * The outputs that are regular files, by device and inode. If stdout and stderr go to the same file, they share a queue
 * to keep their lines in order.
 */
const outputsByFile = new Map<string, Output>();

/** Returns the queue of this process's standard output. It is flushed at exit for up to a second. */
export function standardOutput(): Output {
  return outputOf(1, () => process.stdout);
}

/** Returns the queue of this process's standard error. */
export function standardError(): Output {
  return outputOf(2, () => process.stderr);
}

/**
 * Redirects what `console` and libraries print through the queues. Otherwise Node would block on a file, and buffer
 * without limit for a full pipe. Call this only in Synod's own programs: an application that embeds a cluster may not
 * want its lines dropped.
 */
export function queueDirectWrites(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const output = outputOf(stream.fd, () => stream);
    stream._write = (chunk: string | Uint8Array, encoding: BufferEncoding, done: () => void): void => {
      output.write(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
      done();
    };
    // Corked writes use `_writev`, which would bypass the queue.
    Object.assign(stream, { _writev: null });
  }
}

/** Lines of standard output that were dropped since the start. */
export function linesDropped(): number {
  return outputsByFd.get(1)?.dropped ?? 0;
}

function outputOf(fd: number, stream: () => NodeJS.WriteStream): Output {
  const known = outputsByFd.get(fd);
  if (known !== undefined) return known;
  // Ignore errors such as EPIPE, so that a library's write to a closed pipe does not end the process.
  stream().on('error', () => undefined);
  const stat = fstatSync(fd, { bigint: true });
  const handle = handleOf(stream());
  // Node makes terminals blocking, so switch the descriptor to non-blocking mode.
  const neverWait = (): unknown => handle?.setBlocking?.(false);
  neverWait();
  const name = `${stat.dev} ${stat.ino}`;
  const same = outputsByFile.get(name);
  if (same !== undefined) {
    outputsByFd.set(fd, same);
    return same;
  }
  const output = new Output({
    file: stat.isFile() ? fileOf(fd, Number(stat.size)) : undefined,
    write: (bytes) => {
      // Set the mode before each write: it belongs to the pipe, and another Node process that shares the pipe resets it
      // when it exits.
      neverWait();
      return writeSync(fd, bytes);
    },
  });
  outputsByFd.set(fd, output);
  if (stat.isFile()) outputsByFile.set(name, output);
  process.once('exit', () => {
    output.finish();
  });
  return output;
}

/**
 * Wraps a regular file. During exit, only the file's size shows whether a write has finished. The size is read again
 * after each write, because other processes may append to the file or truncate it.
 */
function fileOf(fd: number, sizeAtStart: number): OutputFile {
  let size = sizeAtStart;
  let isWriting = false;
  return {
    begin: (bytes, done) => {
      size += bytes.length;
      isWriting = true;
      write(fd, bytes, (error, written) => {
        isWriting = false;
        fstat(fd, (unknown, stat) => {
          if (unknown === null) size = stat.size;
          done(error === null ? written : 0);
        });
      });
    },
    isWritten: () => {
      try {
        return !isWriting || fstatSync(fd).size >= size;
      } catch {
        return false;
      }
    },
  };
}

interface Handle {
  readonly setBlocking?: (on: boolean) => number;
}

/** Returns the stream's libuv handle. A regular file has none. */
function handleOf(stream: NodeJS.WriteStream): Handle | undefined {
  return (stream as { readonly _handle?: Handle })._handle;
}
