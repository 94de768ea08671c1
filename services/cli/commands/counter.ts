/** `synodctl counter`: named counters, kept by a state machine on the learners. */
import { messageOf } from '#shared/base/errors.ts';
import { COUNTERS } from '#shared/client/counter.ts';
import type { CounterCommand, CounterList, CounterQuestion, CounterResult } from '#shared/machine/counters.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { OK } from '../context.ts';
import type { Context } from '../context.ts';
import { EXIT, PartialError } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { countText, showName } from '#shared/ops/text.ts';
import { askBytes, executeBytes } from './machine.ts';
import { clusterCommand, group } from '../declare.ts';
import { syntax } from '../flags.ts';
import { wholeNumber } from '../parse.ts';

const LEAST = Number.MIN_SAFE_INTEGER;

const add = clusterCommand({
  name: 'add',
  summary: 'Add to a counter, and print its new value.',
  examples: ['synodctl counter add visits', 'synodctl counter add tickets -2 --at-least 0'],
  takes: syntax()
    .argument('<name>')
    .argument('[n]', 'the number to add', wholeNumber('N', LEAST), 1)
    .option(
      '--at-least <n>',
      'add only if the result is at least n (exit code 1 if not)',
      wholeNumber('--at-least', LEAST),
    ),
  run([name, by], { atLeast }, context) {
    return change(name, { add: name, by, ...(atLeast !== undefined && { atLeast }) }, context);
  },
});

const set = clusterCommand({
  name: 'set',
  summary: 'Set a counter.',
  examples: ['synodctl counter set mode 2 --if 1'],
  takes: syntax()
    .argument('<name>')
    .argument('<n>', 'the new value', wholeNumber('N', LEAST))
    .option('--if <n>', 'set it only if its value is n (exit code 1 if not)', wholeNumber('--if', LEAST)),
  run([name, to], { if: from }, context) {
    return change(name, { set: name, to, ...(from !== undefined && { from }) }, context);
  },
});

const clear = clusterCommand({
  name: 'clear',
  summary: 'Remove all counters whose names begin with a prefix.',
  examples: ['synodctl counter clear temp.'],
  takes: syntax().argument('[prefix]').option('--all', 'remove all counters'),
  async run([prefix = ''], { all = false }, context) {
    if (all && prefix !== '') throw new UsageError('a prefix or --all, not both');
    // Do not take an empty prefix to mean all counters: it may come from an unset shell variable.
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
    context.print({ cleared: value }, () => `${countText(value, 'counter')} removed`);
    return OK;
  },
});

const list = clusterCommand({
  name: 'list',
  summary: 'List all counters, or those whose names begin with a prefix.',
  examples: ['synodctl counter list'],
  takes: syntax().argument('[prefix]'),
  async run([prefix = ''], _flags, context) {
    for (let after: string | undefined; ;) {
      const { counters, more } = (await ask(
        { list: prefix, ...(after === undefined ? {} : { after }) },
        context,
      )) as CounterList;
      for (const { name, value } of counters) printCounter(name, value, context);
      after = counters.at(-1)?.name;
      if (!more || after === undefined) return OK;
    }
  },
});

const get = clusterCommand({
  name: 'get',
  summary: 'Show a counter; one that was never set is 0.',
  examples: ['synodctl counter get visits'],
  takes: syntax().argument('<name>'),
  async run([name], _flags, context) {
    const { value } = (await ask({ get: name }, context)) as CounterResult;
    printCounter(name, value, context);
    return OK;
  },
});

export const counterCommands = group('counter', 'Use named counters, a built-in state machine.', [
  add,
  set,
  get,
  list,
  clear,
]);

async function change(name: string, command: CounterCommand, context: Context): Promise<number> {
  const { done, value } = await execute(command, context);
  context.print({ name, value, done }, () => (done ? `${showName(name)} ${value}` : []));
  if (!done && !context.json) {
    const isBeyond = 'add' in command && !Number.isSafeInteger(value + command.by);
    const why = isBeyond ? 'counters go from −(2^53 − 1) to 2^53 − 1' : 'the condition does not hold';
    context.io.err(`${showName(name)} is ${value} and was not changed: ${why}`);
  }
  return done ? OK : EXIT.refused;
}

function printCounter(name: string, value: number, { print }: Context): void {
  print({ name, value }, () => `${showName(name)} ${value}`);
}

async function execute(command: CounterCommand, context: Context): Promise<CounterResult> {
  return decodeJson((await executeBytes(COUNTERS, encodeJson(command), context)).result) as CounterResult;
}

async function ask(question: CounterQuestion, context: Context): Promise<unknown> {
  return decodeJson(await askBytes(COUNTERS, encodeJson(question), context));
}
