/**
 * Each request id of a log has a row, under its slot: the tag, and then the result of the command if that is kept. The row is written
 * with its entry, because a replay could not compute the result again.
 */
import { copyOf, joined } from '../base/bytes.ts';
import { SynodError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { TAG_BYTES } from '../machine/requests.ts';
import type { Requests } from '../machine/requests.ts';
import { Damage, damagedRow } from './damage.ts';
import { keys, numberInKey } from './keys.ts';
import type { KeySpan } from './keys.ts';
import type { Progress } from './progress.ts';
import { DAMAGED } from './rows.ts';
import type { Rows } from './rows.ts';
import type { CommandResult } from './types.ts';

/** Without its row, a retry of a request would take effect again. */
export const REQUESTS_DAMAGED = 'lacks rows of request ids, or has too many';
/** This byte tells an empty result from one that is not kept. */
const HAS_RESULT = Uint8Array.of(1);

/** The rows that count. Those below are forgotten, and wait to be removed. */
export function requestRows({ number, requestsFrom, next }: Progress): KeySpan {
  return [keys.request(number, requestsFrom), keys.request(number, next)];
}

export function writeRequest(rows: Rows, log: Progress, slot: number, tag: Uint8Array, result?: CommandResult): void {
  const isKept = result instanceof Uint8Array && result.length <= LIMITS.keptResultBytesMax;
  rows.put(keys.request(log.number, slot), isKept ? joined([tag, HAS_RESULT, result]) : tag);
  log.requests++;
}

/** Fills `requests` as of the slot `saved`. The replay of the later entries adds the others. Throws `Damage`. */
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

/** The result of the request that took effect in this slot. Throws `Damage`, or FAILED_PRECONDITION if the result is not kept. */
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
