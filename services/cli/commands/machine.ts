/** `synodctl execute` and `synodctl ask` send commands and queries to the state machines on the learners. */
import type { Executed, SynodClient } from '#shared/client/index.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { changeBy } from '../one-change.ts';
import { jsonValue, parseValue, showValue } from '#shared/ops/values.ts';
import { clusterCommand } from '../declare.ts';
import { syntax } from '../flags.ts';

const BASE64_FLAG = syntax().option('--base64', 'read and print bytes as base64');

export const executeCommand = clusterCommand({
  name: 'execute',
  summary: 'Execute a command on a state machine, and print its result.',
  examples: [`synodctl execute counters '{"add":"visits"}'`],
  takes: syntax(BASE64_FLAG).argument('<machine>').argument('<command>'),
  async run([machine, command], { base64 = false }, context) {
    const { slot, result } = await executeBytes(machine, parseValue(command, base64), context);
    context.print({ slot, ...jsonValue(result, base64) }, () => showValue(result, base64));
    return OK;
  },
});

export const askCommand = clusterCommand({
  name: 'ask',
  summary: 'Query a state machine without changing it.',
  examples: [`synodctl ask counters '{"get":"visits"}'`],
  takes: syntax(BASE64_FLAG).argument('<machine>').argument('<question>'),
  async run([machine, question], { base64 = false }, context) {
    const answer = await askBytes(machine, parseValue(question, base64), context);
    context.print(jsonValue(answer, base64), () => showValue(answer, base64));
    return OK;
  },
});

/** Executes a command on a state machine, and returns its slot and result. */
export function executeBytes(machine: string, command: Uint8Array, context: Context): Promise<Executed> {
  return withClient(context, ['learner'], (client) =>
    changeBy(context.io, client, () => client.execute(machine, command)),
  );
}

/**
 * Executes a command only if the state machine has not changed meanwhile, and returns the result. The command carries
 * the machine's current number of changes (see `shared/machine/seen.ts`), so a delayed copy cannot undo a later change.
 * The sender has to add that number, because a learner that was paused cannot tell how long a call has waited.
 *
 * `prepare` builds the command. It runs after the number is read, so the command is refused if anything that `prepare`
 * read or showed has changed since.
 */
export async function executeAsSeen(
  client: SynodClient,
  machine: string,
  prepare: () => object | Promise<object>,
  { io }: Context,
): Promise<unknown> {
  const { changes } = decodeJson(await client.ask(machine, encodeJson({}))) as { readonly changes: number };
  const named = encodeJson({ ...(await prepare()), seen: changes });
  const { result } = await changeBy(io, client, () => client.execute(machine, named));
  return decodeJson(result);
}

export function askBytes(machine: string, question: Uint8Array, context: Context): Promise<Uint8Array> {
  return withClient(context, ['learner'], (client) => client.ask(machine, question));
}
