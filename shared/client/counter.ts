/** The client for the built-in state machine `counters`, which `synodctl counter` uses too. */
import type { CounterCommand, CounterQuestion, CounterResult } from '#shared/machine/counters.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { INTEGER, TEXT, checkArgument } from './arguments.ts';
import { ClientError } from './errors.ts';
import type { CallOptions, Counter, Executed } from './types.ts';

export const COUNTERS = 'counters';

interface Machines {
  execute(machine: string, command: Uint8Array, options?: CallOptions): Promise<Executed>;
  ask(machine: string, question: Uint8Array, options?: CallOptions): Promise<Uint8Array>;
}

export function createCounter(machines: Machines, name: string): Counter {
  checkArgument('the name of a counter', name, TEXT);
  return {
    async add(by = 1, options = {}) {
      checkArgument('what is added to a counter', by, INTEGER);
      const { result } = await machines.execute(
        COUNTERS,
        encodeJson({ add: name, by } satisfies CounterCommand),
        options,
      );
      const { done, value } = decodeJson(result) as CounterResult;
      if (done) return value;
      throw new ClientError(
        'OUT_OF_RANGE',
        `the counter ${JSON.stringify(name)} is ${value} and cannot take ${by} more: counters go from −(2^53 − 1) to 2^53 − 1`,
        'none',
      );
    },
    async get(options = {}) {
      const answer = await machines.ask(COUNTERS, encodeJson({ get: name } satisfies CounterQuestion), options);
      return (decodeJson(answer) as CounterResult).value;
    },
  };
}
