/** Parses and formats durations and sizes, such as `5s` and `64MiB`, for all settings, flags and files. */
import { DAY_MS } from '#shared/base/timing.ts';

const DURATION_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000 };
/** The spellings of time units. A capital `M` is rejected, because it could mean minutes or months. */
const TIME_UNITS: readonly (readonly [spelling: RegExp, ms: number])[] = [
  [/^(ms|msecs?|milliseconds?)$/i, 1],
  [/^(s|secs?|seconds?)$/i, 1_000],
  [/^(m|(?i:mins?|minutes?))$/, 60_000],
  [/^(h|hrs?|hours?)$/i, 3_600_000],
  [/^(d|days?)$/i, DAY_MS],
  [/^(w|weeks?)$/i, 7 * DAY_MS],
];
const QUANTITY = /(\d{1,16}(?:\.\d{1,9})?) ?([a-z]*) ?/giy;

/**
 * Parses `100ms`, `1h30m`, `2 days` or `PT5M` into milliseconds. Returns undefined for invalid input. Only 0 needs no
 * unit.
 */
export function readDuration(given: string): number | undefined {
  const text = given.trim();
  if (text === '0') return 0;
  if (text.startsWith('P')) return readIsoDuration(text);
  const parts = [...text.matchAll(QUANTITY)];
  if (text === '' || parts.map(([whole]) => whole).join('') !== text) return undefined;
  const msOf = (unit = ''): number => TIME_UNITS.find(([spelling]) => spelling.test(unit))?.[1] ?? NaN;
  const ms = parts.reduce((sum, [, count, unit]) => sum + Number(count) * msOf(unit), 0);
  return Number.isNaN(ms) ? undefined : Math.round(ms);
}

function readIsoDuration(text: string): number | undefined {
  try {
    // Months and years have no fixed length, so this throws for them too.
    return Math.round(Temporal.Duration.from(text).total('milliseconds'));
  } catch {
    return undefined;
  }
}

const PREFIXES = 'KMGT';
const SIZE_BYTES: Readonly<Record<string, number>> = {
  B: 1,
  KiB: 1024,
  MiB: 1024 ** 2,
  GiB: 1024 ** 3,
  TiB: 1024 ** 4,
};

/**
 * Parses `64MiB`, `64Mi`, `8GB`, `8G` or `2147483648` into bytes. Returns undefined for invalid input. As in
 * Kubernetes, units with an `i` are powers of 1,024 and the others powers of 1,000. `512m` is rejected, because it
 * means MiB in Docker and thousandths in Kubernetes.
 */
export function readSize(given: string): number | undefined {
  const [, count, unit = ''] = /^(\d{1,16}(?:\.\d{1,9})?) ?((?i:b|[kmgt](?:ib?|b))|[kKMGT])?$/.exec(given.trim()) ?? [];
  if (count === undefined || (unit === '' && count.includes('.'))) return undefined;
  const power = unit === '' ? 0 : PREFIXES.indexOf(unit.charAt(0).toUpperCase()) + 1;
  return Math.round(Number(count) * (/i/i.test(unit) ? 1024 : 1000) ** power);
}

/** Writes milliseconds as a user would: `1500ms`, `5s`. */
export function durationText(ms: number): string {
  return textWithUnit(ms, DURATION_MS, 'ms');
}

/** Writes bytes as a user would: `1500B`, `64MiB`. */
export function sizeText(bytes: number): string {
  return textWithUnit(bytes, SIZE_BYTES, 'B');
}

function textWithUnit(value: number, units: Readonly<Record<string, number>>, smallest: string): string {
  const [unit, each] = Object.entries(units).findLast(([, u]) => value >= u && value % u === 0) ?? [smallest, 1];
  return `${value / each}${unit}`;
}
