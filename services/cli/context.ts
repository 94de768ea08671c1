/** What all commands share. */
import { DEFAULT_TIMING } from '../../shared/base/timing.ts';
import { connect } from '../../shared/client/index.ts';
import type { SynodClient } from '../../shared/client/index.ts';
import { readDuration, readSize, sizeText } from '../../shared/process/config/units.ts';
import type { SecretOptions } from '../../shared/ops/credential.ts';
import type { EndpointOptions, RoleName } from '../../shared/ops/endpoints.ts';
import { locateCluster } from '../../shared/ops/locate.ts';
import type { Reach } from '../../shared/ops/reach.ts';
import { EXIT } from './exit.ts';
import { UsageError } from '../../shared/ops/usage.ts';
import type { Io } from './io.ts';
import { ageText } from '../../shared/ops/text.ts';

/** The options of every command that talks to a cluster. */
export interface CommonOptions extends EndpointOptions, SecretOptions {
  readonly json?: boolean;
  readonly timeout?: string;
  readonly tlsCa?: string;
  readonly tlsCert?: string;
  readonly tlsKey?: string;
}

export interface Context extends Reach {
  readonly io: Io;
  readonly json: boolean;
}

export async function contextOf(options: CommonOptions, io: Io): Promise<Context> {
  const { endpoints, tls } = await locateCluster(options, io, timeoutOf(options));
  return {
    io,
    json: options.json ?? false,
    timeoutMs: timeoutOf(options),
    endpoints,
    tls,
  };
}

/** Milliseconds. */
export function timeoutOf({ timeout }: Pick<CommonOptions, 'timeout'>): number {
  if (timeout === undefined) return DEFAULT_TIMING.callMs;
  return /^\d+$/.test(timeout)
    ? 1_000 * parseSeconds(timeout, '--timeout', 86_400)
    : parseDuration(timeout, '--timeout', 1, 86_400_000);
}

/** Runs with a client that knows these roles, and closes it. */
export async function withClient<T>(
  context: Context,
  roles: readonly RoleName[],
  run: (client: SynodClient) => Promise<T>,
): Promise<T> {
  const { endpoints, timeoutMs, tls } = context;
  const client = connect({
    tls,
    proposers: roles.includes('proposer') ? endpoints.reachable('proposer') : [],
    learners: roles.includes('learner') ? endpoints.reachable('learner') : [],
    timeoutMs,
    timeoutName: '--timeout',
    failFast: true,
  });
  try {
    return await run(client);
  } finally {
    client.close();
  }
}

/** The value of a limit after a flag: the present one if the flag is not given, and undefined for `none`. */
export function limitAfter(
  flag: string | undefined,
  parse: (given: string) => number,
): (present: number | undefined) => number | undefined {
  if (flag === undefined) return (present) => present;
  const limit = flag === 'none' ? undefined : parse(flag);
  return () => limit;
}

/** A whole number of a flag. Throws UsageError with the flag and the limits. */
export function parseNumber(given: string, name: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  const value = /^-?\d{1,16}$/.test(given) ? Number(given) : NaN;
  if (Number.isSafeInteger(value) && value >= min && value <= max) return value;
  const [from, to] = [min > Number.MIN_SAFE_INTEGER, max < Number.MAX_SAFE_INTEGER];
  const least = from ? String(min) : '−(2^53 − 1)';
  // One with more digits is a whole number all the same, and needs to hear of that limit.
  const isBeyond = /^-?\d+$/.test(given) && !Number.isSafeInteger(Number(given));
  const limit = to || isBeyond ? ` from ${least} to ${to ? String(max) : '2^53 − 1'}` : from ? ` from ${least} on` : '';
  throw new UsageError(`${name} must be a whole number${limit}, not ${JSON.stringify(given)}`);
}

/** Milliseconds of a flag such as `10s`. Throws UsageError with the flag and the limits. */
export function parseDuration(given: string, name: string, min: number, max: number): number {
  const ms = readDuration(given);
  if (ms !== undefined && ms >= min && ms <= max) return ms;
  throw new UsageError(
    `${name} must be a duration such as 50ms, 10s or 2m, from ${ageText(min)} to ${ageText(max)}, not ${JSON.stringify(given)}`,
  );
}

/** Whole seconds of a flag that takes a number of seconds, as etcdctl does, or a duration. Throws UsageError. */
export function parseSeconds(given: string, name: string, max: number): number {
  const seconds = /^\d+$/.test(given) ? Number(given) : (readDuration(given) ?? NaN) / 1_000;
  if (Number.isInteger(seconds) && seconds >= 1 && seconds <= max) return seconds;
  throw new UsageError(
    `${name} must be from 1 to ${max} whole seconds, such as 30 or 2m, not ${JSON.stringify(given)}`,
  );
}

/** Bytes of a flag such as `64MiB`. Throws UsageError with the flag and the least that it takes. */
export function parseSize(given: string, name: string, min = 1): number {
  const bytes = readSize(given);
  if (bytes !== undefined && bytes >= min) return bytes;
  const from = min > 1 ? ` from ${sizeText(min)} on,` : '';
  throw new UsageError(`${name} must be a size${from} such as 64MiB or 2GiB, not ${JSON.stringify(given)}`);
}

export const OK = EXIT.ok;
