/**
 * Standard output and standard error of a process that must go on whoever reads them: a pipe that nobody reads, a
 * terminal that is held, a disk that is full or stalls, or a reader that is gone hold up nothing and end nothing.
 *
 * Lines wait in a bounded queue. What does not fit is dropped and counted. When the process exits, what still waits is
 * tried for a moment, the last line longest: it says why. Only then a file whose disk stalls is waited for: Node cannot
 * exit while a write is under way.
 */
import { fstat, fstatSync, write, writeSync } from 'node:fs';
import { Backoff } from '../../base/backoff.ts';
import { Fifo } from '../../base/fifo.ts';
import { DEFAULT_TIMING } from '../../base/timing.ts';
import { realRandom } from '../clock.ts';

/** A write to a file waits for its disk in any mode, so it is done off the event loop. */
export interface OutputFile {
  /** Begins a write. `done` is told later how many bytes were written: 0 after an error. */
  readonly begin: (bytes: Uint8Array, done: (written: number) => void) => void;
  /** Whether that write has ended, for an exit, during which `done` cannot be called. */
  readonly isWritten: () => boolean;
}

export interface OutputOptions {
  /**
   * Writes some of the bytes and returns how many. Never waits, except for a file; throws, with any code, when it can
   * write none now.
   */
  readonly write: (bytes: Uint8Array) => number;
  /** With it, `write` is used only by `finish`. */
  readonly file?: OutputFile | undefined;
  /** Bytes of lines that may wait. Default 1 MiB. */
  readonly bytesMax?: number;
  /** Milliseconds that an exit may be held up. Default 1,000. */
  readonly lastMs?: number;
  /** The time, and how an exit lets some of it pass while nothing else runs. Tests give their own. */
  readonly now?: () => number;
  readonly pause?: (ms: number) => void;
}

const { backoffMsMin, backoffMsMax } = DEFAULT_TIMING;

export class Output {
  /** Told how many lines were dropped, once all others are written. */
  onDropped: (lines: number) => void = () => undefined;

  readonly #options: Required<OutputOptions>;
  readonly #waiting = new Fifo<Uint8Array>();
  /** The line that is being written, or what is left of it. */
  #current: Uint8Array | undefined;
  #isBegun = false;
  #isEnding = false;
  #bytes = 0;
  /** So many of them are in a write to the file that is under way. */
  #underWay = 0;
  #dropped = 0;
  #untold = 0;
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
    // A write of no bytes would look like one that failed, for ever.
    if (line.length === 0) return;
    const bytes = Buffer.from(line);
    if (this.#bytes + bytes.length > this.#options.bytesMax * (this.#isEnding ? 2 : 1)) {
      this.#drop();
      return;
    }
    this.#waiting.push(bytes);
    this.#bytes += bytes.length;
    if (this.#timer === undefined && this.#underWay === 0) this.#pour();
  }

  /**
   * The process is about to exit. The next lines say why, so they are taken although the queue is full. They wait for
   * `finish`: the thread pool, which a stalled journal may block, would lose them.
   */
  expectEnd(): void {
    this.#isEnding = true;
    if (this.#options.file !== undefined && this.#timer === undefined && this.#underWay === 0) this.#pourLater();
  }

  /**
   * For the end of the process: waits, while nothing else runs, until all is written or the time is over. After half of
   * it only the last line is tried.
   */
  finish(): void {
    clearTimeout(this.#timer);
    const { file, lastMs, now, pause } = this.#options;
    const began = now();
    // The thread pool does its work before the process ends, so this write is not repeated. But it must come first.
    while (this.#underWay > 0 && file?.isWritten() === false && now() < began + lastMs / 2) pause(1);
    this.#wrote(this.#underWay);
    this.#underWay = 0;
    this.#pourUntil(began + lastMs / 2);
    this.#keepLast();
    this.#pourUntil(began + lastMs);
  }

  #pour(): void {
    this.#timer = undefined;
    const { file } = this.#options;
    if (file !== undefined && this.#bytes > 0) this.#begin(file);
    else if (!this.#pourSome()) this.#pourLater();
    else if (this.#untold > 0) {
      const untold = this.#untold;
      this.#untold = 0;
      this.onDropped(untold);
    }
  }

  #pourLater(): void {
    this.#timer = setTimeout(() => {
      this.#pour();
    }, this.#backoff.next()).unref();
  }

  /** One write at a time, of all that waits: it takes one thread of the pool at most, which the journal needs, too. */
  #begin(file: OutputFile): void {
    const lines = this.#waiting.toArray();
    this.#underWay = this.#bytes;
    file.begin(Buffer.concat(this.#current === undefined ? lines : [this.#current, ...lines]), (written) => {
      this.#underWay = 0;
      this.#wrote(written);
      if (written === 0) this.#pourLater();
      else this.#pour();
    });
  }

  #pourUntil(end: number): void {
    while (!this.#pourSome() && this.#options.now() < end) this.#options.pause(backoffMsMin);
  }

  /**
   * True when nothing is left. One call a line: what fits into a pipe at once is not mixed with the lines of others.
   */
  #pourSome(): boolean {
    for (;;) {
      const line = (this.#current ??= this.#waiting.shift());
      if (line === undefined) return true;
      let written: number;
      try {
        written = this.#options.write(line);
      } catch {
        // Whatever the reason is, a reader that is slow or a disk that is full, it may pass.
        return false;
      }
      if (written === 0) return false;
      this.#wrote(written);
    }
  }

  /** Takes so many bytes out of the queue. */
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

  /** Drops all but the rest of a line that is written in part, and the last one. */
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
    this.#untold++;
  }
}

/** Blocks the thread. */
function pause(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
}

const made = new Map<number, Output>();
/** By device and inode. Where both go to one file, they have one queue, so that their lines stay in order. */
const ofFiles = new Map<string, Output>();

/** This process's standard output. Of both, what waits when the process exits is tried for up to a second. */
export function standardOutput(): Output {
  return outputOf(1, () => process.stdout);
}

/** This process's standard error. */
export function standardError(): Output {
  return outputOf(2, () => process.stderr);
}

/**
 * What `console` or a library prints goes through the queues from now on: Node would wait for a file, and keep all that
 * a pipe does not take. Only for our own programs: an application that embeds a cluster may not want its lines dropped.
 */
export function queueDirectWrites(): void {
  for (const stream of [process.stdout, process.stderr]) {
    const output = outputOf(stream.fd, () => stream);
    stream._write = (chunk: string | Uint8Array, encoding: BufferEncoding, done: () => void): void => {
      output.write(typeof chunk === 'string' ? Buffer.from(chunk, encoding) : chunk);
      done();
    };
    // Corked writes would take this way past the queue.
    Object.assign(stream, { _writev: null });
  }
}

/** Lines of standard output that were dropped since the start. */
export function linesDropped(): number {
  return made.get(1)?.dropped ?? 0;
}

function outputOf(fd: number, stream: () => NodeJS.WriteStream): Output {
  const known = made.get(fd);
  if (known !== undefined) return known;
  // What a library writes to a reader that is gone must not end the process.
  stream().on('error', () => undefined);
  const stat = fstatSync(fd, { bigint: true });
  const handle = handleOf(stream());
  // Node leaves a terminal as a descriptor on which a write waits.
  const neverWait = (): unknown => handle?.setBlocking?.(false);
  neverWait();
  const name = `${stat.dev} ${stat.ino}`;
  const same = ofFiles.get(name);
  if (same !== undefined) {
    made.set(fd, same);
    return same;
  }
  const output = new Output({
    file: stat.isFile() ? fileOf(fd, Number(stat.size)) : undefined,
    write: (bytes) => {
      // The mode belongs to the pipe: another Node process that shares it sets it back when it ends.
      neverWait();
      return writeSync(fd, bytes);
    },
  });
  made.set(fd, output);
  if (stat.isFile()) ofFiles.set(name, output);
  process.once('exit', () => {
    output.finish();
  });
  return output;
}

/**
 * Only the size of the file can tell an exit that a write has ended. It is asked after each write, since others may
 * write or cut it.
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

/** A file has none. */
function handleOf(stream: NodeJS.WriteStream): Handle | undefined {
  return (stream as { readonly _handle?: Handle })._handle;
}
