/** Parses the command-line syntax of transactions: `--if 'version greeting = 0' --then 'put greeting hello'`. */
import {
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
  DeleteRangeRequest,
  PutRequest,
  RangeRequest,
} from '#shared/wire/gen-store/etcd/rpc.ts';
import type { Compare, RequestOp } from '#shared/wire/gen-store/etcd/rpc.ts';
import { parseNumber } from '../parse.ts';
import { UsageError } from '#shared/base/usage.ts';
import { spanOf } from '#shared/client/store/keys.ts';
import { readLease } from '#shared/ops/values.ts';
import { readBytes, readKey } from './shown.ts';
import type { Form } from './shown.ts';

const RESULTS: Readonly<Record<string, Result>> = {
  '=': Result.EQUAL,
  '!=': Result.NOT_EQUAL,
  '>': Result.GREATER,
  '<': Result.LESS,
};

const IF = `--if must be 'exists KEY', 'absent KEY', or 'value|revision|created|version|lease KEY =|!=|<|> WHAT'`;
const OP = `must be 'put KEY VALUE', 'get KEY', 'del KEY', or 'get --prefix KEY', 'del --prefix KEY'`;

type Wanted = NonNullable<Compare['targetUnion']>;

const TARGETS: Readonly<Record<Wanted['$case'], Target>> = {
  version: Target.VERSION,
  createRevision: Target.CREATE,
  modRevision: Target.MOD,
  value: Target.VALUE,
  lease: Target.LEASE,
};

/** Parses the argument of `--if`. Throws UsageError if it is malformed. */
export function readCondition(given: string, form: Form): Compare {
  const [field = '', name, sign, what, ...rest] = splitWords(given);
  if (name === undefined || rest.length > 0) throw wrong(IF, given);
  const compare = (result: Result, targetUnion: Wanted): Compare => ({
    ...{ key: readKey(name), rangeEnd: new Uint8Array(0) },
    ...{ result, target: TARGETS[targetUnion.$case], targetUnion },
  });
  // A key that is not there has version 0.
  if (sign === undefined && field === 'exists') return compare(Result.GREATER, { $case: 'version', value: 0n });
  if (sign === undefined && field === 'absent') return compare(Result.EQUAL, { $case: 'version', value: 0n });
  const result = sign !== undefined && Object.hasOwn(RESULTS, sign) ? RESULTS[sign] : undefined;
  const wanted = what === undefined ? undefined : readWanted(field, what, form);
  if (result === undefined || wanted === undefined) throw wrong(IF, given);
  return compare(result, wanted);
}

function readWanted(field: string, what: string, form: Form): Wanted | undefined {
  const number = (): bigint => BigInt(parseNumber(what, `${field} in --if`, 0));
  switch (field) {
    case 'value':
      return { $case: 'value', value: readBytes(what, form) };
    case 'revision':
      return { $case: 'modRevision', value: number() };
    case 'created':
      return { $case: 'createRevision', value: number() };
    case 'version':
      return { $case: 'version', value: number() };
    case 'lease':
      return { $case: 'lease', value: readLease(what) };
    default:
      return undefined;
  }
}

/** Parses one operation. Throws a UsageError that names `flag`, the flag whose argument it was, if it is malformed. */
export function readOperation(given: string, form: Form, flag: string): RequestOp {
  const [verb, ...words] = splitWords(given);
  const isPrefix = words[0] === '--prefix';
  const [name, value, ...rest] = isPrefix ? words.slice(1) : words;
  if (name === undefined || rest.length > 0) throw wrong(`${flag} ${OP}`, given);
  const key = readKey(name);
  // Refuse to delete an empty key. It probably comes from an unset shell variable, and with `--prefix` it would match
  // all keys.
  if (verb === 'del' && key.length === 0) throw wrong(`${flag} ${OP}`, given);
  if (verb === 'put' && value !== undefined && !isPrefix)
    return { request: { $case: 'requestPut', value: PutRequest.fromPartial({ key, value: readBytes(value, form) }) } };
  const span = spanOf(key, isPrefix);
  if (verb === 'get' && value === undefined)
    return { request: { $case: 'requestRange', value: RangeRequest.fromPartial(span) } };
  if (verb === 'del' && value === undefined)
    return { request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.fromPartial(span) } };
  throw wrong(`${flag} ${OP}`, given);
}

/**
 * Splits an argument into words. A word with spaces must be quoted as a whole. Quotes inside a word, as in JSON, are
 * kept.
 */
function splitWords(given: string): string[] {
  const words = [...given.matchAll(/"([^"]*)"|'([^']*)'|(\S+)/g)];
  const touchesNext = ({ 0: word, index }: RegExpExecArray): boolean => /\S/.test(given.charAt(index + word.length));
  const spansWords = (quote: string): boolean =>
    words.filter(([, , , plain = '']) => plain.split(quote).length % 2 === 0).length > 1;
  if (words.some(touchesNext) || ['"', "'"].some(spansWords))
    throw wrong(
      'quotes must enclose a whole word (use single quotes around a word that contains double quotes)',
      given,
    );
  return words.map(([, double, single, plain]) => double ?? single ?? plain ?? '');
}

function wrong(form: string, given: string): UsageError {
  return new UsageError(`${form}, not ${JSON.stringify(given)}`);
}
