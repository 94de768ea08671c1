/**
 * Parsers for the values of flags and arguments. Each throws a UsageError that names the flag and its limits.
 * Unlike commander's own errors, a UsageError is printed as JSON with `--json`.
 */
import { ageText } from '#shared/ops/text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { readDuration, readSize, sizeText } from '#shared/process/config/units.ts';
import { parseTime } from './time.ts';

type Parser<T> = (given: string) => T;

export function parseNumber(given: string, name: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  const value = /^-?\d{1,16}$/.test(given) ? Number(given) : NaN;
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const [from, to] = [min > Number.MIN_SAFE_INTEGER, max < Number.MAX_SAFE_INTEGER];
  const least = from ? String(min) : '−(2^53 − 1)';
  // If the input is an integer that JavaScript cannot represent exactly, the message must name that limit too.
  const isBeyond = /^-?\d+$/.test(given) && !Number.isSafeInteger(Number(given));
  const limit = to || isBeyond ? ` from ${least} to ${to ? String(max) : '2^53 − 1'}` : from ? ` from ${least} on` : '';
  throw new UsageError(`${name} must be a whole number${limit}, not ${JSON.stringify(given)}`);
}

export function wholeNumber(name: string, min: number, max?: number): Parser<number> {
  return (given) => parseNumber(given, name, min, max);
}

/** Parses a duration such as `10s` to milliseconds. */
export function duration(name: string, minMs: number, maxMs: number): Parser<number> {
  return (given) => {
    const ms = readDuration(given);
    if (ms !== undefined && ms >= minMs && ms <= maxMs) return ms;
    throw new UsageError(
      `${name} must be a duration such as 50ms, 10s or 2m, from ${ageText(minMs)} to ${ageText(maxMs)}, not ${JSON.stringify(given)}`,
    );
  };
}

/** Parses a plain number of seconds, as etcdctl takes it, or a duration, to whole seconds. */
export function seconds(name: string, max: number): Parser<number> {
  return (given) => {
    const value = /^\d+$/.test(given) ? Number(given) : (readDuration(given) ?? NaN) / 1_000;
    if (Number.isInteger(value) && value >= 1 && value <= max) return value;
    throw new UsageError(
      `${name} must be from 1 to ${max} whole seconds, such as 30 or 2m, not ${JSON.stringify(given)}`,
    );
  };
}

/** Parses `--timeout`, a plain number of seconds or a duration, to milliseconds. */
export function parseTimeout(given: string): number {
  return /^\d+$/.test(given)
    ? 1_000 * seconds('--timeout', 86_400)(given)
    : duration('--timeout', 1, 86_400_000)(given);
}

/** Parses a size such as `64MiB` to bytes. */
export function size(name: string, min = 1): Parser<number> {
  return (given) => {
    const bytes = readSize(given);
    if (bytes !== undefined && bytes >= min) return bytes;
    const from = min > 1 ? ` from ${sizeText(min)} on,` : '';
    throw new UsageError(`${name} must be a size${from} such as 64MiB or 2GiB, not ${JSON.stringify(given)}`);
  };
}

/** Parses a date and time, or a duration before now, to milliseconds since 1970. */
export function pointInTime(name: string): Parser<number> {
  return (given) => parseTime(given, name, Date.now());
}

/** Collects the values of a flag or argument that can occur several times. */
export function repeated<T>(parse: Parser<T>): (given: string, earlier?: T[]) => T[] {
  return (given, earlier = []) => [...earlier, parse(given)];
}

/** Parses the flag of a limit, which also takes the word `none`. */
export function orNone(parse: Parser<number>): Parser<number | 'none'> {
  return (given) => (given === 'none' ? given : parse(given));
}

/** Returns the new value of a limit: `none` removes the limit, and a flag that was not given leaves it unchanged. */
export function applyLimit(flag: number | 'none' | undefined, present: number | undefined): number | undefined {
  return flag === 'none' ? undefined : (flag ?? present);
}
