/** `synodctl execute` and `synodctl ask`: commands and questions to state machines on the learners. */
import type { Executed, SynodClient } from '../../../shared/client/index.ts';
import { decodeJson, encodeJson } from '../../../shared/machine/json.ts';
import { OK, withClient } from '../context.ts';
import type { Context } from '../context.ts';
import { changeBy } from '../one-change.ts';
import { jsonValue, parseValue, showValue } from '../../../shared/ops/values.ts';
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

/** Has a command applied, and returns its result. */
export function executeBytes(machine: string, command: Uint8Array, context: Context): Promise<Executed> {
  return withClient(context, ['learner'], (client) =>
    changeBy(context.io, client, () => client.execute(machine, command)),
  );
}

/**
 * Has a command applied that names the present state, so that it undoes nothing if it arrives late (`shared/machine/seen.ts`). Only the sender
 * can name it: a paused learner does not know how long a call has waited. Returns the result.
 *
 * `prepare` makes the command. It runs after the state is named, so the command is refused if what it read or showed has changed since.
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
