/** Reads the JSON of a request by the descriptor of its message. A value of the wrong type is refused, never converted. */
import { fromJson, ScalarType, toBinary } from '@bufbuild/protobuf';
import type { DescField, DescMessage, JsonObject, JsonValue } from '@bufbuild/protobuf';

/** Finds numbers that lose digits unless they are read as text. A string may lack its end, so that the search never starts again within it. */
const STRING_OR_LARGE = /"[^"\\]*(?:\\.[^"\\]*)*"?|-?\b\d{16,}(?![\d.eE])/g;
/** Such a number becomes an object with this one field. As plain text, it would pass for a name or for base64. */
const DIGITS = '#digits';
/** A number of a million digits would take seconds to read. */
const WHOLE_NUMBER = /^-?(?:0|[1-9]\d{0,19})$/;
/** Either alphabet. */
const BASE64 = /^[\w+/-]*={0,2}$/;

export function parseExactly(text: string): JsonValue {
  const marked = text.replaceAll(STRING_OR_LARGE, (found) =>
    found.startsWith('"') ? found : `{"${DIGITS}":"${found}"}`,
  );
  return JSON.parse(marked) as JsonValue;
}

/** Turns what `parseExactly` gives into the bytes of a request, or throws. */
export function bytesOf(request: DescMessage, json: JsonValue): Uint8Array {
  return toBinary(request, fromJson(request, knownFields(request, json)));
}

/** Leaves out unknown fields and null, as etcd does. The option of `fromJson` for this would also drop a misspelt name of an enum. */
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

/** `fromJson` checks types, but is lax about text: it takes "" for 0, and "5=" for no bytes. */
function checked(field: DescField, json: JsonValue): JsonValue {
  const digits = isObject(json) ? json[DIGITS] : undefined;
  if (isNumber(field)) return wholeNumber(field, digits ?? json);
  if (digits !== undefined) throw new Error(`${field.name} cannot be such a number`);
  if (field.message !== undefined) return knownFields(field.message, json);
  return field.scalar === ScalarType.BYTES && typeof json === 'string' ? base64(field, json) : json;
}

/** etcd's messages have no fractions. */
function isNumber({ scalar }: DescField): boolean {
  return scalar !== undefined && ![ScalarType.BOOL, ScalarType.STRING, ScalarType.BYTES].includes(scalar);
}

function wholeNumber(field: DescField, json: JsonValue): JsonValue {
  if (typeof json === 'string' ? WHOLE_NUMBER.test(json) : Number.isSafeInteger(json)) return json;
  throw new Error(`${field.name} must be a whole number of up to 20 digits`);
}

/** It may be broken into lines, and may lack its padding. */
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
