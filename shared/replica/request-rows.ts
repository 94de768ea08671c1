/**
 * Each request id of a log has a row, keyed by its slot. The row holds the request's tag, followed by the command's
 * result unless that is too large. It is written together with its entry, because a replay could not compute the result
 * again.
 */
import { copyOf, joined } from '#shared/base/bytes.ts';
import { SynodError } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { TAG_BYTES } from '#shared/machine/requests.ts';
import type { Requests } from '#shared/machine/requests.ts';
import { Damage, damagedRow } from './damage.ts';
import { keys, numberInKey } from './keys.ts';
import type { KeySpan } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { Rows } from './rows.ts';
import type { CommandResult } from './types.ts';

/** Missing request rows count as damage, because a retry of such a request would take effect twice. */
export const REQUESTS_DAMAGED = 'lacks rows of request ids, or has too many';
/** This byte follows the tag if a result is stored, to tell an empty result from a missing one. */
const HAS_RESULT = Uint8Array.of(1);

/** Returns the key range of the unexpired request ids. Rows below it are waiting to be deleted. */
export function requestRows({ number, requestsFrom, next }: Progress): KeySpan {
  return [keys.request(number, requestsFrom), keys.request(number, next)];
}

export function writeRequest(rows: Rows, log: Progress, slot: number, tag: Uint8Array, result?: CommandResult): void {
  const isKept = result instanceof Uint8Array && result.length <= LIMITS.keptResultBytesMax;
  rows.put(keys.request(log.number, slot), isKept ? joined([tag, HAS_RESULT, result]) : tag);
  log.requests++;
}

/**
 * Loads the request ids below the slot `saved` into `requests`; replaying the later entries adds the rest. Throws
 * `Damage`.
 */
export function* loadRequests(rows: Rows, log: Progress, requests: Requests): Generator<void, void> {
  if (log.requests === 0) return;
  let count = 0;
  yield* rows.scan(...requestRows(log), ({ key, value }) => {
    if (value === DAMAGED) throw damagedRow(log.name, key);
    if (numberInKey(key) < log.saved) requests.add(value, numberInKey(key));
    count++;
  });
  if (count !== log.requests) throw new Damage(log.name, REQUESTS_DAMAGED);
}

/**
 * Returns the result of the request that took effect in this slot. Throws `Damage`, or FAILED_PRECONDITION if it is not
 * stored.
 */
export function readResult(rows: Rows, log: Progress, slot: number): Uint8Array {
  const key = keys.request(log.number, slot);
  const row = rows.get(key);
  if (row === DAMAGED) throw damagedRow(log.name, key);
  if (row === undefined && slot >= log.requestsFrom) throw new Damage(log.name, REQUESTS_DAMAGED);
  if (row !== undefined && row.length > TAG_BYTES) return copyOf(row.subarray(TAG_BYTES + HAS_RESULT.length));
  const why = row === undefined ? 'its id has just expired' : `it has more than ${LIMITS.keptResultBytesMax} bytes`;
  const message = `this request took effect in slot ${slot} of log "${log.name}", and its result is not kept, because ${why}. Ask for the present state`;
  throw new SynodError('FAILED_PRECONDITION', message, 'unknown').because('result-not-kept').inSlot(slot);
}
