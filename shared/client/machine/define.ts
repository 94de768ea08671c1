/** Makes a `StateMachine` from a typed definition. Callers send `{"NAME": INPUT}`, for commands and queries alike. */
import { decodeSoundText } from '#shared/base/text.ts';
import { decodeJson, encodeJson } from '#shared/machine/json.ts';
import { EVENTS, readEvents } from './events.ts';
import { runCommand, runQuery } from './transaction.ts';
import type { LoggedCommand } from './transaction.ts';
import type { AnyDefinition, Defined, Machine, MachineDefinition, Schemas } from './types.ts';
import { BadValue, fits, requireJson, validate } from './values.ts';

/**
 * Defines a state machine with typed tables, commands and queries. Export it from the learners' module as `machines`,
 * and call it with `synod.machine`. Throws a TypeError for a definition that cannot work.
 *
 * @example
 * ```js
 * import { defineMachine, testMachine } from 'synod/machine';
 * import { z } from 'zod';
 *
 * const votes = defineMachine({
 *   name: 'votes',
 *   tables: { counts: z.int() },
 *   commands: {
 *     vote: { input: z.string(), apply: (tx, name) => tx.counts.set(name, (tx.counts.get(name) ?? 0) + 1) },
 *   },
 *   queries: { count: (tx, name) => tx.counts.get(name) ?? 0 },
 * });
 * const machine = testMachine(votes);
 * await machine.vote('tea');
 * console.log(await machine.count('tea')); // 1
 * ```
 */
export function defineMachine<
  Tables extends Schemas,
  Inputs extends Schemas,
  Commands,
  Event = never,
  Questions = unknown,
>(
  definition: MachineDefinition<Tables, Event, Inputs, Commands, Questions>,
): Machine<Defined<MachineDefinition<Tables, Event, Inputs, Commands, Questions>, Commands, Questions>> {
  const untyped = definition as unknown as AnyDefinition;
  checkDefinition(untyped);
  const { version = 1, queries = {} } = untyped;
  return {
    definition,
    version,
    check: (command, ofAll) => checkCommand(untyped, command, ofAll, Date.now()),
    apply: (command, rows) => runCommand(untyped, decodeJson(command) as LoggedCommand, rows),
    read(question, rows) {
      const [name, input] = parseCall(question);
      if (name === EVENTS) return encodeJson(readEvents(rows, input));
      const query = findNamed(queries, name, 'query');
      requireJson(input, `the input of ${name}`);
      return runQuery(untyped, query, input ?? undefined, rows);
    },
  };
}

/**
 * Validates a caller's command, and builds the command that goes into the log. `version` is the machine version that
 * all learners have.
 */
export function checkCommand(definition: AnyDefinition, bytes: Uint8Array, version: number, now: number): Uint8Array {
  const [command, given] = parseCall(bytes);
  const { input: schema, since = 1 } = findNamed(definition.commands, command, 'command');
  if (since > version)
    throw new BadValue(
      `${command} needs version ${since} at all learners, and some have ${version}: see synodctl machine list`,
    );
  const what = `the input of ${command}`;
  requireJson(given, what);
  // JSON has no undefined, so a call without an argument sends null.
  const input = validate(schema, given === null && !fits(schema, null) ? undefined : given, what);
  requireJson(input, what);
  return encodeJson({ command, input, now, version, keep: definition.events?.keep } satisfies LoggedCommand);
}

function parseCall(bytes: Uint8Array): [name: string, input: unknown] {
  try {
    const [call, ...others] = Object.entries(JSON.parse(decodeSoundText(bytes)) as object);
    if (call !== undefined && others.length === 0) return call;
  } catch {
    // Fall through to the error below, which is more helpful than the parser's.
  }
  throw new BadValue('a JSON object with one field is expected: {"NAME": INPUT}');
}

function findNamed<T>(all: Readonly<Record<string, T>>, name: string, kind: string): T {
  if (Object.hasOwn(all, name)) return all[name] as T;
  const known = Object.keys(all).join(', ') || 'none';
  throw new BadValue(`there is no ${kind} ${JSON.stringify(name.slice(0, 80))}; this machine has ${known}`);
}

const IDENTIFIER = /^[a-zA-Z]\w{0,62}$/;

function checkDefinition(definition: AnyDefinition): void {
  const { name, version = 1, tables, events, commands, queries = {} } = definition;
  const demand = (holds: boolean, rule: string): void => {
    if (!holds) throw new TypeError(`the machine ${JSON.stringify(name)} cannot be defined: ${rule}`);
  };
  const isWhole = (given: number, max: number): boolean => Number.isSafeInteger(given) && given >= 1 && given <= max;
  const isSchema = (given: unknown): boolean => '~standard' in (Object(given) as object);
  const isPlainFunction = (given: unknown): boolean => Object.prototype.toString.call(given) === '[object Function]';
  demand(typeof name === 'string', 'it needs a name');
  demand(isWhole(version, 2 ** 31), 'its version must be a whole number from 1 on');
  demand(Object(tables) === tables && Object(commands) === commands, 'it needs tables and commands');
  for (const [table, schema] of Object.entries(tables)) {
    demand(
      IDENTIFIER.test(table) && !['now', 'version', 'refuse', 'emit'].includes(table),
      `no table can be named ${table}`,
    );
    demand(isSchema(schema), `the table ${table} needs a Standard Schema`);
  }
  if (events !== undefined)
    demand(
      isSchema(events.schema) && isWhole(events.keep, Infinity),
      'events need a `schema`, and the number to `keep`',
    );
  // Forbid the name `then`, because `await` would treat a client with such a method as a promise.
  for (const method of [...Object.keys(commands), ...Object.keys(queries)])
    demand(IDENTIFIER.test(method) && method !== 'then', `no command or query can be named ${method}`);
  for (const [command, { input, since = 1, apply }] of Object.entries(commands)) {
    demand(!Object.hasOwn(queries, command), `${command} is both a command and a query`);
    demand(isSchema(input), `the command ${command} needs a Standard Schema as its \`input\``);
    demand(isWhole(since, version), `\`since\` of the command ${command} must be from 1 to the machine's version`);
    demand(
      isPlainFunction(apply),
      `\`apply\` of the command ${command} must be a function, and neither async nor a generator`,
    );
  }
  for (const [query, read] of Object.entries(queries))
    demand(isPlainFunction(read), `the query ${query} must be a function, and neither async nor a generator`);
}
