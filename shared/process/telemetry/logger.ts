/**
 * The log of a role. Callers can cause many of its lines and choose texts in them, and it may share a disk with a
 * journal. So this one place bounds how long a line is and how much is written with one message.
 */
import { pino } from 'pino';
import { shortened } from '../../base/errors.ts';
import type { Log } from '../../base/log.ts';
import { standardOutput } from './output.ts';

export interface LoggerOptions {
  readonly role: string;
  readonly id: number;
  readonly level: string;
  /** Where lines go. Default: standard output, which holds up nothing but the exit. */
  readonly destination?: { write(line: string): void };
}

/** Characters of one text in a line, which is enough for a stack; and entries of one list. */
const TEXT_MAX = 4_096;
const LIST_MAX = 32;
/** Bytes of lines with one message in a period, about 150 usual lines. Further ones are only counted. */
const MESSAGE_BYTES_MAX = 32 * 1024;
const PERIOD_MS = 60_000;

/** A logger of JSON lines with a level by name, an ISO time, and the process's role and id on every line. */
export function createLogger(options: LoggerOptions): Log {
  const { destination = standardOutput() } = options;
  let written = 0;
  const logger = pino(
    {
      // Even a silent process says why it ends.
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
      // At the level debug, no line is left out.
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

/** What each message has used in the present period. A period begins with a line, so an idle process has no timer. */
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
    const used = this.#used.get(message) ?? { bytes: 0, leftOut: 0 };
    this.#used.set(message, used);
    return used;
  }

  #end(): void {
    for (const [message, { leftOut }] of this.#used) if (leftOut > 0) this.#onLeftOut(message, leftOut);
    this.#used.clear();
  }
}

/** Fields with long texts and lists cut. Instances of classes, such as dates, know themselves how they are written. */
function cut(value: unknown): unknown {
  if (typeof value === 'string') return shortened(value, TEXT_MAX);
  if (Array.isArray(value)) {
    const more = value.length - LIST_MAX;
    return [...value.slice(0, LIST_MAX).map(cut), ...(more > 0 ? [`and ${more} more`] : [])];
  }
  if (typeof value !== 'object' || value === null || Object.getPrototypeOf(value) !== Object.prototype) return value;
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, cut(each)]));
}
