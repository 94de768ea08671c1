/**
 * Validates the client's arguments before anything is sent. An argument of the wrong type or range throws a TypeError
 * that names it, its value and what it must be. A value that the cluster would refuse, such as an oversized one, throws
 * a ClientError with outcome none.
 */
import { types } from 'node:util';
import { SynodError } from '#shared/base/errors.ts';
import { readRequestId } from '#shared/machine/requests.ts';
import { readClientLog, readPayload } from '#shared/wire/codec/client.ts';
import { logName } from '#shared/wire/codec/fields.ts';
import { ClientError } from './errors.ts';
import type { CallOptions } from './types.ts';

/** The rule for one kind of argument: a description for error messages, and a predicate. */
interface Kind {
  readonly must: string;
  readonly holds: (given: unknown) => boolean;
}

/**
 * The rule for each option of `T`. The compiler requires one for every option, and `checkOptions` rejects any other
 * name.
 */
export type Kinds<T> = { readonly [Name in keyof Required<T>]: Kind };

/** The longest delay of a Node timer, in milliseconds. A longer one would fire immediately. */
export const MS_MAX = 2 ** 31 - 1;

export const FLAG: Kind = { must: 'true or false', holds: (given) => typeof given === 'boolean' };
export const TEXT: Kind = { must: 'a string', holds: (given) => typeof given === 'string' };
export const CALLBACK: Kind = { must: 'a function', holds: (given) => typeof given === 'function' };
export const SLOT: Kind = whole(0, Number.MAX_SAFE_INTEGER);
export const COUNT: Kind = whole(0, 2 ** 32 - 1);
export const POSITIVE: Kind = whole(1, Number.MAX_SAFE_INTEGER);
export const DURATION: Kind = {
  must: `a number of milliseconds above 0 and up to ${MS_MAX}`,
  holds: (given) => typeof given === 'number' && given > 0 && given <= MS_MAX,
};
export const SIGNAL: Kind = {
  must: 'an AbortSignal',
  holds: (given) => typeof given === 'object' && given !== null && 'aborted' in given && 'addEventListener' in given,
};
export const ADDRESSES: Kind = {
  must: 'an array of strings, HOST:PORT each',
  holds: (given) => Array.isArray(given) && given.every((each) => typeof each === 'string'),
};
export const FILES: Kind = {
  must: 'an object with the names of PEM files: { ca, cert, key }',
  holds: (given) =>
    typeof given === 'object' &&
    given !== null &&
    Object.entries(given).every(
      ([name, file]) => ['ca', 'cert', 'key'].includes(name) && (file === undefined || typeof file === 'string'),
    ),
};
export const PROPOSAL: Kind = {
  must: 'the id of a proposal: { client, session, sequence }',
  holds: (given) => typeof given === 'object' && given !== null && 'client' in given && 'sequence' in given,
};

export const INTEGER: Kind = { must: 'a whole number', holds: Number.isSafeInteger };
export const LIST: Kind = { must: 'an array', holds: Array.isArray };
export const BYTES: Kind = {
  must: 'a string or a Uint8Array',
  holds: (given) => typeof given === 'string' || types.isUint8Array(given),
};
export const LEASE: Kind = {
  must: 'a lease, or its id in hexadecimal',
  holds: (given) => {
    const id = typeof given === 'object' && given !== null && 'id' in given ? given.id : given;
    return typeof id === 'string' && /^[0-7]?[0-9a-f]{1,15}$/.test(id);
  },
};
export const USER: Kind = {
  must: 'an object with two strings: { name, password }',
  holds: (given) => {
    const { name, password } = (given ?? {}) as Record<string, unknown>;
    return typeof name === 'string' && typeof password === 'string';
  },
};
export const CALL: Kinds<CallOptions> = { timeoutMs: DURATION, signal: SIGNAL };

export function oneOf(...words: readonly string[]): Kind {
  return {
    must: words.map((word) => JSON.stringify(word)).join(' or '),
    holds: (given) => words.includes(given as string),
  };
}

export function whole(min: number, max: number): Kind {
  const end = max === Number.MAX_SAFE_INTEGER ? 'on' : `to ${max}`;
  return {
    must: `a whole number from ${min} ${end}`,
    holds: (given) => Number.isSafeInteger(given) && (given as number) >= min && (given as number) <= max,
  };
}

/** Throws a TypeError for an unknown option or a value of the wrong kind. Undefined counts as omitted. */
export function checkOptions<T extends object>(call: string, options: T, kinds: Kinds<T>): void {
  if (typeof options !== 'object' || (options as unknown) === null || Array.isArray(options))
    throw new TypeError(`the options of ${call} must be an object, not ${describeArgument(options)}`);
  if (options instanceof AbortSignal) throw new TypeError(`the options of ${call} are a signal: write { signal }`);
  for (const [name, given] of Object.entries(options) as [string, unknown][]) {
    const kind = Object.hasOwn(kinds, name) ? kinds[name as keyof T] : undefined;
    if (kind === undefined)
      throw new TypeError(`${call} has no option ${JSON.stringify(name)}: it takes ${Object.keys(kinds).join(', ')}`);
    if (given !== undefined && !kind.holds(given))
      throw new TypeError(`the option ${name} of ${call} must be ${kind.must}, not ${describeArgument(given)}`);
  }
}

/** Throws a TypeError for an argument of the wrong kind. */
export function checkArgument(what: string, given: unknown, kind: Kind): void {
  if (!kind.holds(given)) throw new TypeError(`${what} must be ${kind.must}, not ${describeArgument(given)}`);
}

/** Validates the name of a log that clients may propose to. */
export function checkLog(log: string): void {
  checkRead(log, readClientLog);
}

export function checkRequestId(id: string): void {
  rethrowAsClientError(() => readRequestId(id));
}

/** Validates the name of a log that clients may read, which includes internal logs. */
export function checkRead(log: string, read = logName): void {
  if (typeof log !== 'string') throw new TypeError(`the name of a log must be a string, not ${describeArgument(log)}`);
  rethrowAsClientError(() => read(log));
}

/**
 * Returns the bytes of an argument, with strings encoded as UTF-8. The result is a copy, because a retry may send the
 * value after the caller has reused its buffer.
 */
export function encodeArgument(value: string | Uint8Array, what = 'value'): Uint8Array {
  if (typeof value === 'string') {
    // Encoding would replace a lone surrogate with U+FFFD, and so silently store a different value.
    if (/\p{Surrogate}/u.test(value))
      throw new TypeError(`the ${what} holds half a surrogate pair, which UTF-8 cannot say: give bytes instead`);
  } else if (!types.isUint8Array(value))
    throw new TypeError(`a ${what} must be a string or a Uint8Array (a Buffer is one), not ${describeArgument(value)}`);
  return Buffer.from(value as Uint8Array);
}

/** Like `encodeArgument`, and also checks the size limit of a proposal. */
export function encodePayload(value: string | Uint8Array): Uint8Array {
  const bytes = encodeArgument(value);
  rethrowAsClientError(() => readPayload(bytes));
  return bytes;
}

/** Runs one of the validators that servers use, and converts its SynodError to a ClientError with outcome none. */
function rethrowAsClientError(read: () => unknown): void {
  try {
    read();
  } catch (error) {
    if (error instanceof SynodError) throw new ClientError(error.code, error.message, 'none', { cause: error });
    throw error;
  }
}

function describeArgument(given: unknown): string {
  if (typeof given === 'string') return JSON.stringify(given.length > 40 ? `${given.slice(0, 39)}…` : given);
  if (given === null || ['number', 'boolean', 'undefined', 'bigint'].includes(typeof given)) return String(given);
  if (Array.isArray(given)) return 'an array';
  return typeof given === 'function'
    ? 'a function'
    : `an object (${Object.prototype.toString.call(given).slice(8, -1)})`;
}
