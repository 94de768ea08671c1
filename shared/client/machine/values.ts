/** Validates the values of a typed machine, which must be JSON and match their schema. */
import { encodeText } from '#shared/machine/json.ts';
import type { Schema } from './types.ts';

/**
 * The error for an invalid value. Validation gives the same result at every learner, so this error may safely refuse a
 * command.
 */
export class BadValue extends Error {
  /** A learner reports an error with this code to the caller as invalid input. */
  readonly code = 'INVALID_ARGUMENT';
}

/** A learner's response to a command or a query. */
export type Reply = { readonly result?: unknown } | { readonly refused: string };

/** The maximum nesting of a value. A deeper one could overflow the stack at one learner and not at another. */
const DEPTH_MAX = 64;

/** Throws BadValue for what JSON would silently change, such as a Date, a Map or NaN. `what` names the value. */
export function requireJson(whole: unknown, what: string): void {
  const visit = (value: unknown, key: string | number, depth: number): void => {
    if (value === undefined && typeof key === 'string') return;
    if (!isPlain(value)) {
      const kind = typeof value === 'number' ? value : Object.prototype.toString.call(value).slice(8, -1);
      throw new BadValue(`${what} must be JSON, and holds ${kind}${depth === 0 ? '' : ` at ${JSON.stringify(key)}`}`);
    }
    if (typeof value !== 'object' || value === null) return;
    if (depth === DEPTH_MAX) throw new BadValue(`${what} is nested more than ${DEPTH_MAX} levels deep`);
    for (const [name, each] of Array.isArray(value) ? value.entries() : Object.entries(value))
      visit(each, name, depth + 1);
  };
  visit(whole, '', 0);
}

export function encodeValue(value: unknown, what: string): Uint8Array {
  if (value === undefined) throw new BadValue(`${what} must be JSON, and is undefined`);
  requireJson(value, what);
  return encodeText(JSON.stringify(value));
}

/**
 * Like `requireJson`, for an argument that a program passes. It throws a TypeError, as for any other invalid argument.
 */
export function requireJsonArgument(value: unknown, what: string): void {
  try {
    requireJson(value, what);
  } catch (error) {
    throw error instanceof BadValue ? new TypeError(error.message) : error;
  }
}

function isPlain(value: unknown): boolean {
  if (typeof value !== 'object') return ['string', 'boolean'].includes(typeof value) || Number.isFinite(value);
  if (value === null || Array.isArray(value)) return true;
  // Do not compare with `Object.prototype`: an object from another realm, as under Jest, has a different one.
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Returns the schema's output for this value. Throws BadValue with the first issue. */
export function validate(schema: Schema, value: unknown, what: string): unknown {
  const outcome = schema['~standard'].validate(value);
  if ('then' in outcome) {
    outcome.catch(() => undefined);
    throw new BadValue(`the schema of ${what} is asynchronous, and a state machine cannot wait`);
  }
  if (outcome.issues === undefined) return outcome.value;
  const [{ message, path = [] } = { message: 'it does not fit its schema' }] = outcome.issues;
  const place = path.map((segment) => String(typeof segment === 'object' ? segment.key : segment)).join('.');
  throw new BadValue(`${what} is not valid${place === '' ? '' : ` at ${place}`}: ${message}`);
}

export function fits(schema: Schema, value: unknown): boolean {
  try {
    validate(schema, value, 'a value');
    return true;
  } catch {
    return false;
  }
}
