/**
 * Checks the rows of `retention` and `stores` that come in a copy. A learner acts on these outside of any command, for all of its logs, so
 * one that it cannot read would stop more than one log (R11).
 */
import { SynodError } from '../base/errors.ts';
import { decodeText } from '../base/text.ts';
import { parseObject } from './json.ts';
import { RETENTION_LOG, STORES_LOG } from './machines.ts';
import { isLimit, tombstoneIn } from './retention.ts';
import type { Row } from './state-machine.ts';

const ROW_BYTES_MAX = 4_096;

/** Throws INVALID_ARGUMENT for a row that the state machine of this log would not have written. Rows of other logs pass. */
export function checkSteeringRow(log: string, { key, value }: Row): void {
  if (log === RETENTION_LOG && tombstoneIn(key) === undefined) {
    if (!isLimit(key)) requireNumbers(value, ['ended'], ['changes']);
    else if ('log' in requireNumbers(value, ['below'], ['slots', 'bytes', 'changed']))
      throw new SynodError('INVALID_ARGUMENT', 'it names another log');
  }
  if (log !== STORES_LOG) return;
  const name = decodeText(key);
  if (name === '~') requireNumbers(value, ['last', 'revision'], ['changes', 'deleted']);
  else if (
    requireNumbers(value, ['number', 'port', 'from'], ['quota', 'keepMs', 'keepRevisions', 'changed'])['name'] !== name
  )
    throw new SynodError('INVALID_ARGUMENT', 'it has the name of another store');
}

/** Other fields pass: a later version may have more. */
function requireNumbers(
  value: Uint8Array,
  needed: readonly string[],
  optional: readonly string[],
): Record<string, unknown> {
  if (value.length > ROW_BYTES_MAX)
    throw new SynodError(
      'INVALID_ARGUMENT',
      `it has ${String(value.length)} bytes; the limit is ${String(ROW_BYTES_MAX)}`,
    );
  const fields = parseObject(value);
  for (const name of [...needed, ...optional.filter((each) => each in fields)]) {
    const number = fields[name];
    if (typeof number !== 'number' || !Number.isInteger(number) || number < 0)
      throw new SynodError('INVALID_ARGUMENT', `its "${name}" is no whole number`);
  }
  return fields;
}
