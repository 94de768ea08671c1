/** Builds one method for each command and query of a typed machine, for a cluster's client and for `testMachine`. */
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { ClientError } from '#shared/rpc/call-error.ts';
import type { CallOptions, RequestOptions } from '../types.ts';
import type { AnyDefinition, Machine, MachineClient } from './types.ts';
import { requireJsonArgument } from './values.ts';
import type { Reply } from './values.ts';

export interface MachineCalls {
  execute(command: Uint8Array, options: RequestOptions): Promise<Uint8Array>;
  ask(question: Uint8Array, options: CallOptions): Promise<Uint8Array>;
}

/** Returns a machine's definition. Throws a TypeError if the machine was not made by `defineMachine`. */
export function definitionOf(machine: Machine<unknown>): AnyDefinition {
  const { definition } = Object(machine) as { definition?: AnyDefinition };
  if (definition === undefined) throw new TypeError('a machine must be the result of defineMachine');
  return definition;
}

export function createMethods<Definition>(
  machine: Machine<Definition>,
  calls: MachineCalls,
): MachineClient<Definition> {
  const { commands, queries = {} } = definitionOf(machine);
  const method =
    (name: string, call: keyof MachineCalls) =>
    async (input: unknown = null, options: RequestOptions = {}): Promise<unknown> => {
      requireJsonArgument(input, `the input of ${name}`);
      const reply = decodeJson(await calls[call](encodeJson({ [name]: input }), options)) as Reply;
      if ('refused' in reply) throw new ClientError('FAILED_PRECONDITION', reply.refused, 'none').because('refused');
      return reply.result;
    };
  return Object.fromEntries([
    ...Object.keys(commands).map((name) => [name, method(name, 'execute')]),
    ...Object.keys(queries).map((name) => [name, method(name, 'ask')]),
  ]) as MachineClient<Definition>;
}
