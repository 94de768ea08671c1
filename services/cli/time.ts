/** A time on the command line. */
import { UsageError } from '../../shared/ops/usage.ts';
import { readDuration } from '../../shared/process/config/values.ts';

const TIME = /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?$/;

/** Milliseconds since 1970 of a time, local unless it names its zone, or of a duration before `now`. Throws UsageError. */
export function parseTime(given: string, name: string, now: number): number {
  const ago = readDuration(given);
  if (ago !== undefined && ago <= now) return now - ago;
  const [, day = '', clock = '', zone = ''] = TIME.exec(given) ?? [];
  const time = Date.parse(`${day}T${clock}${zone}`);
  // Date.parse takes February 30 for a day in March.
  if (!Number.isNaN(time) && new Date(day).toISOString().startsWith(day)) return time;
  throw new UsageError(
    `${name} must be a time such as 2027-01-05T09:30:00Z or "2027-01-05 09:30" (local), or how long ago, such as 10m; not ${JSON.stringify(given)}`,
  );
}
