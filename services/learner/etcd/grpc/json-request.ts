/**
 * Converts a JSON request to protobuf, using its message descriptor. A value of the wrong type is refused, never
 * coerced.
 */
import { fromJson, ScalarType, toBinary } from '@bufbuild/protobuf';
import type { DescField, DescMessage, JsonObject, JsonValue } from '@bufbuild/protobuf';

/**
 * Matches integers that are too long for a double, and strings so as to skip them. A string's closing quote is
 * optional, so that the search never restarts inside an unterminated one.
 */
const STRING_OR_LARGE = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\b\d{16,}(?![\d.eE])/g;
/**
 * `parseExactly` wraps each long integer in an object with this one field. As a plain string, it could be mistaken for
 * a name or for base64.
 */
const DIGITS = '#digits';
/** An integer of at most 20 digits. The limit matters, because parsing a million digits would take seconds. */
const WHOLE_NUMBER = /^-?(?:0|[1-9]\d{0,19})$/;
/** Base64 in the standard or the URL-safe alphabet. */
const BASE64 = /^[\w+/-]*={0,2}$/;

export function parseExactly(text: string): JsonValue {
  const marked = text.replaceAll(STRING_OR_LARGE, (found) =>
    found.startsWith('"') ? found : `{"${DIGITS}":"${found}"}`,
  );
  return JSON.parse(marked) as JsonValue;
}

/** Encodes the result of `parseExactly` as a protobuf request. Throws if it does not match the descriptor. */
export function encodeJsonRequest(request: DescMessage, json: JsonValue): Uint8Array {
  return toBinary(request, fromJson(request, knownFields(request, json)));
}

/**
 * Drops unknown fields and nulls, as etcd does. The corresponding option of `fromJson` would also ignore a misspelt
 * enum value.
 */
function knownFields(message: DescMessage, json: JsonValue): JsonValue {
  if (!isObject(json)) return json;
  const known: JsonObject = {};
  for (const field of message.fields)
    for (const name of new Set([field.name, field.jsonName])) {
      const value = json[name] ?? null;
      if (value === null) continue;
      known[name] = Array.isArray(value) ? value.map((each) => checked(field, each)) : checked(field, value);
    }
  return known;
}

/** Validates one field's value more strictly than `fromJson`, which would accept "" as 0, and "5=" as empty bytes. */
function checked(field: DescField, json: JsonValue): JsonValue {
  const digits = isObject(json) ? json[DIGITS] : undefined;
  if (isNumber(field)) return wholeNumber(field, digits ?? json);
  if (digits !== undefined) throw new Error(`${field.name} cannot be such a number`);
  if (field.message !== undefined) return knownFields(field.message, json);
  return field.scalar === ScalarType.BYTES && typeof json === 'string' ? base64(field, json) : json;
}

/** Whether a field is numeric. All numbers in etcd's messages are integers. */
function isNumber({ scalar }: DescField): boolean {
  return scalar !== undefined && ![ScalarType.BOOL, ScalarType.STRING, ScalarType.BYTES].includes(scalar);
}

function wholeNumber(field: DescField, json: JsonValue): JsonValue {
  if (typeof json === 'string' ? WHOLE_NUMBER.test(json) : Number.isSafeInteger(json)) return json;
  throw new Error(`${field.name} must be a whole number of up to 20 digits`);
}

/** Validates base64 text, which may contain line breaks and may lack its padding. */
function base64(field: DescField, given: string): string {
  const text = given.replaceAll(/[\r\n]/g, '');
  const isWhole = text.endsWith('=') ? text.length % 4 === 0 : text.length % 4 !== 1;
  if (isWhole && BASE64.test(text)) return text;
  throw new Error(
    `invalid ${field.name}: ${JSON.stringify(given.slice(0, 100))}; keys and values are written in base64`,
  );
}

function isObject(json: JsonValue): json is JsonObject {
  return typeof json === 'object' && json !== null && !Array.isArray(json);
}
