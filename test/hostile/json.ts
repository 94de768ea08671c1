/**
 * Encodes a message for a store's JSON gateway. It keeps the message's mutations, and adds some that are specific to
 * JSON.
 */
import type { Prng } from '../support/prng.ts';
import { damaged } from '../support/http2-traffic.ts';
import { camel } from '../support/reflect.ts';
import type { Field } from '../support/reflect.ts';
import { fieldsOf } from './message.ts';
import type { Tree, Value } from './message.ts';

/** Unusual or invalid JSON texts that may replace any value. */
const STRANGE: readonly string[] = [
  ...['null', 'true', '[]', '{}', '[null]', '[[1]]', '""', '"="', '"5="', '"\\ud800"', '"\\u0000"', '"NOSPACE"', '"'],
  ...['-0', '-1', '1.5', '1e3', '1e999', '"0x10"', '"-9223372036854775808"', '18446744073709551616'],
  ...['{"__proto__":{"key":"YQ=="}}', '{"#digits":"1"}', '{"#digits":{}}', '{"toString":1}'],
  ...['9'.repeat(100_000), `"${'\\"'.repeat(100_000)}"`, '['.repeat(10_000) + ']'.repeat(10_000)],
];

export function jsonOf(prng: Prng, message: Tree): Buffer {
  const strangeness = prng.chance(0.2) ? 0.3 : 0;
  const valueOf = (value: Value, field: Field | undefined): string => {
    if (prng.chance(strangeness)) return prng.pick(STRANGE);
    if (value.kind === 'message') return objectOf(value);
    if (value.kind === 'bytes')
      return JSON.stringify(value.bytes.toString(field?.type === 'TYPE_STRING' ? 'utf8' : 'base64'));
    if (field?.type === 'TYPE_BOOL' && value.number < 2) return String(value.number > 0);
    const whole = field?.type === 'TYPE_INT64' ? BigInt.asIntN(64, BigInt(value.number)) : value.number;
    return field?.type === 'TYPE_ENUM' || prng.chance(0.5) ? String(whole) : `"${whole}"`;
  };
  const objectOf = ({ type, parts }: Tree): string => {
    const fields = fieldsOf(type);
    const members = [...new Set(parts.map(({ number }) => number))].flatMap((number) => {
      const field = fields.find((each) => each.number === number);
      const name = field?.name ?? 'unknown';
      const values = parts.filter((part) => part.number === number).map(({ value }) => valueOf(value, field));
      // Use either the snake_case or the camelCase name. A duplicated field may appear under both.
      const named = (text: string): string => `"${prng.chance(0.8) ? name : camel(name)}":${text}`;
      return field?.repeated === true ? [named(`[${values.join()}]`)] : values.map(named);
    });
    return `{${members.join()}}`;
  };
  const text = Buffer.from(objectOf(message));
  return prng.chance(0.05) ? damaged(prng, text) : text;
}
