/** Formats a value for display (as a Kubernetes object, JSON, text or hex), and for editing. */
import { isUtf8 } from 'node:buffer';
import { createHash } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import { leaseText } from '#shared/ops/values.ts';
import type { KeyValue } from '#shared/wire/gen-store/etcd/kv.ts';
import { isCrlf } from '../../api/characters.ts';
import { DRAFT_MAX } from '../../api/store.ts';
import type { Draft, Field, Form, Version } from '../../api/store.ts';
import { bufferOf } from './bytes.ts';
import { decodeKubernetes } from './kubernetes.ts';

/** The maximum number of characters shown of a text or JSON value. */
const SHOWN_MAX = 65_536;
const HEX_BYTES_MAX = 8_192;
const ROW_BYTES = 16;
/**
 * A value with more `[`, `{` and `,` characters than this is not shown as JSON, because a million of them take most of
 * a second to parse and format.
 */
const PARTS_MAX = 50_000;

/** Formats a value in the `wanted` form if that suits it, and otherwise in the best form. */
export function formatVersion(kv: KeyValue, wanted: Form | undefined): Version {
  const value = bufferOf(kv.value);
  const text = isUtf8(value) ? value.toString() : undefined;
  const object = decodeKubernetes(value);
  const isPlain = text !== undefined && !/[^\P{Cc}\t\n\r]/u.test(text);
  const forms: Form[] = isPlain ? ['text', 'hex'] : ['hex', 'text'];
  if (text !== undefined && isJson(text)) forms.unshift('json');
  if (object !== undefined) forms.unshift('kubernetes');
  const form = forms.find((each) => each === wanted) ?? forms[0] ?? 'hex';
  const shown = {
    kubernetes: () => ({ isCut: false, ...object, text: outlineOf(object?.fields ?? [], '') }),
    json: () => cut(indented(text ?? '')),
    text: () => cut(value.toString()),
    hex: () => ({ text: dumpOf(value.subarray(0, HEX_BYTES_MAX)), isCut: value.length > HEX_BYTES_MAX }),
  }[form]();
  return {
    revision: Number(kv.modRevision),
    created: Number(kv.createRevision),
    version: Number(kv.version),
    lease: kv.lease === 0n ? undefined : leaseText(kv.lease),
    bytes: value.length,
    digest: createHash('sha256').update(value).digest('base64'),
    forms,
    form,
    ...shown,
    draft: draftOf(value, isPlain ? text : undefined),
  };
}

/** Whether the text is a JSON object or array that is small enough to format. */
function isJson(text: string): boolean {
  try {
    return /^\s*[[{]/.test(text) && hasFewParts(text) && JSON.parse(text) !== undefined;
  } catch {
    return false;
  }
}

function hasFewParts(text: string): boolean {
  const part = /[[{,]/g;
  for (let count = 0; count <= PARTS_MAX; count++) if (!part.test(text)) return true;
  return false;
}

function cut(whole: string): Pick<Version, 'text' | 'isCut'> {
  return { text: whole.slice(0, SHOWN_MAX), isCut: whole.length > SHOWN_MAX };
}

/**
 * Indents JSON token by token, because parsing it would round large numbers and drop duplicate keys. Stops once the
 * output exceeds `SHOWN_MAX`.
 */
function indented(json: string): string {
  let [text, depth] = ['', 0];
  for (const [token] of json.matchAll(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s{}[\],:"]+/g)) {
    if (token === '}' || token === ']') text += `\n${'  '.repeat(--depth)}`;
    text += token === ':' ? ': ' : token;
    if (token === '{' || token === '[') depth++;
    if (['{', '[', ','].includes(token)) text += `\n${'  '.repeat(depth)}`;
    if (text.length > SHOWN_MAX) break;
  }
  return text;
}

function outlineOf(fields: readonly Field[], indent: string): string {
  return fields
    .map(({ name, value = '', fields: inner = [] }) => `${indent}${name}: ${value}\n${outlineOf(inner, `${indent}  `)}`)
    .join('');
}

function rowsOf(value: Buffer): Buffer[] {
  const length = Math.ceil(value.length / ROW_BYTES);
  return Array.from({ length }, (_, at) => value.subarray(at * ROW_BYTES, (at + 1) * ROW_BYTES));
}

function digitsOf(row: Buffer): string {
  return row.toString('hex').replaceAll(/..(?!$)/g, '$& ');
}

function dumpOf(value: Buffer): string {
  const lines = rowsOf(value).map((row, at) => {
    const offset = (at * ROW_BYTES).toString(16).padStart(4, '0');
    return `${offset}  ${digitsOf(row).padEnd(3 * ROW_BYTES)} ${row.toString('latin1').replaceAll(/[^ -~]/g, '.')}`;
  });
  return lines.join('\n');
}

/**
 * Returns the editable form of a value: text if a browser's text field would preserve every byte, and hex otherwise.
 * Undefined if the value is too large.
 */
function draftOf(value: Buffer, text: string | undefined): Draft | undefined {
  if (text !== undefined && (!text.includes('\r') || isCrlf(text))) {
    const lines = text.replaceAll('\r', '');
    return lines.length > DRAFT_MAX ? undefined : { form: lines === text ? 'text' : 'crlf', text: lines };
  }
  return 3 * value.length > DRAFT_MAX ? undefined : { form: 'hex', text: rowsOf(value).map(digitsOf).join('\n') };
}

export function parseDraft({ form, text }: Draft): Buffer {
  if (form !== 'hex') return Buffer.from(form === 'crlf' ? text.replaceAll(/\r?\n/g, '\r\n') : text);
  const digits = text.replaceAll(/\s/g, '');
  if (digits.length % 2 === 0 && /^[0-9a-f]*$/i.test(digits)) return Buffer.from(digits, 'hex');
  throw new SynodError('INVALID_ARGUMENT', 'the value is not an even number of hex digits');
}
