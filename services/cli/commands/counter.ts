/** `synodctl counter`: named counters, kept by a state machine on the learners. */
import { messageOf } from '../../../shared/base/errors.ts';
import { COUNTERS } from '../../../shared/client/counter.ts';
import type { CounterCommand, CounterList, CounterQuestion, CounterResult } from '../../../shared/machine/counters.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { OK, parseNumber } from '../context.ts';
import type { Context } from '../context.ts';
import { EXIT, PartialError } from '../exit.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import { countText, showName } from '../../../shared/ops/text.ts';
import { askBytes, executeBytes } from './machine.ts';

export interface CounterOptions {
  readonly atLeast?: string;
  readonly if?: string;
}

const LEAST = Number.MIN_SAFE_INTEGER;

export async function addToCounter(
  name: string,
  by: string | undefined,
  { atLeast }: CounterOptions,
  context: Context,
): Promise<number> {
  const least = atLeast === undefined ? {} : { atLeast: parseNumber(atLeast, '--at-least', LEAST) };
  return change(name, { add: name, by: by === undefined ? 1 : parseNumber(by, 'N', LEAST), ...least }, context);
}

export async function setCounter(name: string, to: string, options: CounterOptions, context: Context): Promise<number> {
  const from = options.if === undefined ? {} : { from: parseNumber(options.if, '--if', LEAST) };
  return change(name, { set: name, to: parseNumber(to, 'N', LEAST), ...from }, context);
}

export async function clearCounters(
  prefix: string,
  { all = false }: { readonly all?: boolean },
  context: Context,
): Promise<number> {
  if (all && prefix !== '') throw new UsageError('a prefix or --all, not both');
  // An empty prefix may be a variable of the shell that is not set.
  if (!all && prefix === '')
    throw new UsageError('a prefix is needed, and it is empty; to remove all counters: synodctl counter clear --all');
  let { value, more } = await execute({ clear: prefix }, context);
  while (more === true) {
    const next = await execute({ clear: prefix }, context).catch((error: unknown) => {
      const why = context.io.signal.aborted ? 'interrupted' : messageOf(error);
      const message = `${why}. At least ${value} counters are removed: run the same again`;
      throw new PartialError(message, EXIT.unknown);
    });
    value += next.value;
    more = next.more;
  }
  if (context.json) context.io.out(JSON.stringify({ cleared: value }));
  else context.io.out(`${countText(value, 'counter')} removed`);
  return OK;
}

export async function showCounters(prefix: string, context: Context): Promise<number> {
  for (let after: string | undefined; ;) {
    const { counters, more } = (await ask(
      { list: prefix, ...(after === undefined ? {} : { after }) },
      context,
    )) as CounterList;
    for (const { name, value } of counters) print(name, value, context);
    after = counters.at(-1)?.name;
    if (!more || after === undefined) return OK;
  }
}

export async function getCounter(name: string, context: Context): Promise<number> {
  const { value } = (await ask({ get: name }, context)) as CounterResult;
  print(name, value, context);
  return OK;
}

async function change(name: string, command: CounterCommand, context: Context): Promise<number> {
  const { done, value } = await execute(command, context);
  if (context.json) context.io.out(JSON.stringify({ name, value, done }));
  else if (done) print(name, value, context);
  else {
    const isBeyond = 'add' in command && !Number.isSafeInteger(value + command.by);
    const why = isBeyond ? 'counters go from −(2^53 − 1) to 2^53 − 1' : 'the condition does not hold';
    context.io.err(`${showName(name)} is ${value} and was not changed: ${why}`);
  }
  return done ? OK : EXIT.refused;
}

function print(name: string, value: number, { io, json }: Context): void {
  io.out(json ? JSON.stringify({ name, value }) : `${showName(name)} ${value}`);
}

async function execute(command: CounterCommand, context: Context): Promise<CounterResult> {
  return decodeJson((await executeBytes(COUNTERS, encodeJson(command), context)).result) as CounterResult;
}

async function ask(question: CounterQuestion, context: Context): Promise<unknown> {
  return decodeJson(await askBytes(COUNTERS, encodeJson(question), context));
}
