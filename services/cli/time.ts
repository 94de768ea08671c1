/** Parses a point in time that is given on the command line. */
import { UsageError } from '#shared/base/usage.ts';
import { readDuration } from '#shared/process/config/units.ts';

/**
 * Splits a time into its parts, and leaves their validation to Temporal. A space may precede the offset, as `date`, Go
 * and git print it.
 */
const TIME =
  /^(?<local>\d{4}-\d\d-\d\d(?:[T ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?)?) ?(?<offset>Z|UTC|GMT|[+-]\d\d(?::?\d\d)?(?: [A-Z]{3,5})?)?(?:\[(?<zone>[^\]]+)\])?$/i;

/**
 * Milliseconds since 1970 of a time, or of a duration before `now` such as `1h30m`. A time is local unless it has an
 * offset, or a zone in brackets. A date alone is the start of that day. Throws UsageError.
 */
export function parseTime(given: string, name: string, now: number): number {
  const ago = given === '0' ? undefined : readDuration(given.replace(/ ago$/, ''));
  if (ago !== undefined && ago <= now) return now - ago;
  const { local = '', offset, zone } = TIME.exec(given.trim())?.groups ?? {};
  try {
    const time = Temporal.PlainDateTime.from(local);
    if (offset === undefined) return inZone(time, zone ?? localZone(), name);
    const digits = /^[+-][\d:]+/.exec(offset)?.[0] ?? 'Z';
    // Temporal refuses an offset that the zone does not have at that time.
    return Temporal.ZonedDateTime.from(`${time.toString()}${digits}[${zone ?? digits.replace('Z', 'UTC')}]`)
      .epochMilliseconds;
  } catch (error) {
    if (error instanceof UsageError) throw error;
  }
  throw new UsageError(
    `${name} must be a time such as 2027-01-05T09:30:00Z, "2027-01-05 09:30" (local) or "2027-01-05 09:30[Europe/Berlin]", or how long ago, such as 10m; not ${JSON.stringify(given)}`,
  );
}

/**
 * Returns the name of the local time zone. Node silently uses UTC if it does not understand `TZ`, so return a name in
 * that variable as it is, for `inZone` to validate.
 */
function localZone(): string {
  const { TZ } = process.env;
  if (TZ === '') return 'UTC';
  return TZ === undefined || /^[:/]/.test(TZ) ? Temporal.Now.timeZoneId() : TZ;
}

/**
 * Converts a wall-clock time in a zone to milliseconds since 1970. Refuses a time that occurs twice or not at all
 * because daylight saving time ends or begins.
 */
function inZone(time: Temporal.PlainDateTime, zone: string, name: string): number {
  try {
    Temporal.Now.plainDateISO(zone);
  } catch {
    throw new UsageError(
      `${name}: the time zone ${JSON.stringify(zone)} is not known. Add an offset such as +01:00 instead`,
    );
  }
  const earlier = time.toZonedDateTime(zone, { disambiguation: 'earlier' });
  const later = time.toZonedDateTime(zone, { disambiguation: 'later' });
  if (earlier.equals(later)) return earlier.epochMilliseconds;
  const what = earlier.toPlainDateTime().equals(time) ? 'occurs twice' : 'does not exist';
  const choices = [earlier, later].map((each) => each.toString({ timeZoneName: 'never' })).join(' or ');
  throw new UsageError(
    `${name} ${time.toString()} ${what} in the time zone ${zone}, because the clocks change then: give ${choices}`,
  );
}
