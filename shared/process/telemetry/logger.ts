/**
 * The logger of a role. Clients can trigger many log lines and control text in them, and the log may share a disk with
 * a journal. So the logger limits both the length of a line and the bytes per minute of lines with the same message.
 */
import { pino } from 'pino';
import { shortened } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import { standardOutput } from './output.ts';

export interface LoggerOptions {
  readonly role: string;
  readonly id: number;
  readonly level: string;
  /** Where lines are written. Default: the queue of standard output, which blocks only briefly at exit. */
  readonly destination?: { write(line: string): void };
}

/** Maximum characters of one string in a log line (enough for a stack trace), and maximum entries of one list. */
const TEXT_MAX = 4_096;
const LIST_MAX = 32;
/**
 * Maximum bytes of lines with the same message in one period, about 150 typical lines. Further lines are only counted.
 */
const MESSAGE_BYTES_MAX = 32 * 1024;
const PERIOD_MS = 60_000;

/** A logger of JSON lines with a level by name, an ISO time, and the process's role and id on every line. */
export function createLogger(options: LoggerOptions): Log {
  const { destination = standardOutput() } = options;
  let written = 0;
  const logger = pino(
    {
      // Even at the level `silent`, log the fatal error that ends the process.
      level: options.level === 'silent' ? 'fatal' : options.level,
      base: { role: options.role, id: options.id },
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: { level: (level) => ({ level }) },
    },
    {
      write: (line) => {
        written += Buffer.byteLength(line);
        destination.write(line);
      },
    },
  );
  if (options.destination === undefined)
    standardOutput().onDropped = (lines) => {
      logger.warn(
        { lines },
        'this log lacks lines that could not be written: its reader or its disk was too slow, or the disk full',
      );
    };
  const period = new Period((of, lines) => {
    logger.warn({ of, lines }, 'lines of the last minute were left out: there were too many with one message');
  });
  const audit = logger.child({}, { level: options.level === 'silent' ? 'silent' : 'debug' });
  const at =
    (level: keyof Log) =>
    (fields: object, message: string): void => {
      const writer = 'audit' in fields ? audit : logger;
      if (!writer.isLevelEnabled(level)) return;
      const text = shortened(message, TEXT_MAX);
      // The rate limit does not apply to fatal and audit lines, or when the log level is `debug`.
      const isFree = level === 'fatal' || 'audit' in fields || options.level === 'debug';
      const used = isFree ? { bytes: 0, leftOut: 0 } : period.of(text);
      if (used.bytes >= MESSAGE_BYTES_MAX) {
        used.leftOut++;
        return;
      }
      if (level === 'fatal' && options.destination === undefined) standardOutput().expectEnd();
      const before = written;
      writer[level](cut(fields), text);
      used.bytes += written - before;
    };
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error'), fatal: at('fatal') };
}

interface Used {
  bytes: number;
  leftOut: number;
}

/**
 * Tracks how many bytes each message has logged in the current period. The first line starts a period, so an idle
 * process has no timer.
 */
class Period {
  readonly #used = new Map<string, Used>();
  readonly #onLeftOut: (message: string, lines: number) => void;

  constructor(onLeftOut: (message: string, lines: number) => void) {
    this.#onLeftOut = onLeftOut;
  }

  of(message: string): Used {
    if (this.#used.size === 0)
      setTimeout(() => {
        this.#end();
      }, PERIOD_MS).unref();
    return this.#used.getOrInsert(message, { bytes: 0, leftOut: 0 });
  }

  #end(): void {
    for (const [message, { leftOut }] of this.#used) if (leftOut > 0) this.#onLeftOut(message, leftOut);
    this.#used.clear();
  }
}

/**
 * Truncates long strings and lists in the fields of a log line. Class instances, such as dates, are left to serialize
 * themselves.
 */
function cut(value: unknown): unknown {
  if (typeof value === 'string') return shortened(value, TEXT_MAX);
  if (Array.isArray(value)) {
    const more = value.length - LIST_MAX;
    return [...value.slice(0, LIST_MAX).map(cut), ...(more > 0 ? [`and ${more} more`] : [])];
  }
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, cut(each)]));
}
