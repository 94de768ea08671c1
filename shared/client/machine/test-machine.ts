/** Runs a typed machine without a cluster, as two learners that must agree. */
import { bytesEqual } from '#shared/base/batch.ts';
import { copyOf, textOfBytes } from '#shared/base/bytes.ts';
import { decodeText } from '#shared/base/text.ts';
import { decodeJson } from '#shared/machine/json.ts';
import type { Row, StateMachine, WritableRows } from '#shared/machine/state-machine.ts';
import { ClientError } from '#shared/rpc/call-error.ts';
import { withoutAmbientInput } from './ambient.ts';
import { checkCommand } from './define.ts';
import { readEvents } from './events.ts';
import { definitionOf, createMethods } from './methods.ts';
import type { Emitted, EventOf, Machine, MachineClient } from './types.ts';
import { BadValue } from './values.ts';

/** The options of `testMachine`. */
export interface TestMachineOptions<Event> {
  /** Returns the `tx.now` for each command. Default `Date.now`. */
  readonly now?: () => number;
  /** Called with each event, in order, after its command has finished. */
  readonly onEvent?: (emitted: Emitted<Event>) => void;
  /**
   * The currently deployed version of the machine. Each command then runs on both versions, as during an upgrade, and
   * must have the same effect on both.
   */
  readonly previous?: Machine<unknown>;
}

/**
 * Runs a machine in memory, with the same methods as `synod.machine`. Each command is applied twice, to two copies of
 * the tables. The call rejects if the two differ, or if the command reads a clock or draws a random number. It cannot
 * detect a dependence on something that is constant within one process, such as an environment variable or the time
 * zone.
 */
export function testMachine<Definition>(
  machine: Machine<Definition>,
  { now = Date.now, onEvent, previous }: TestMachineOptions<EventOf<Definition>> = {},
): MachineClient<Definition> {
  const definition = definitionOf(machine);
  const [own, other] = [new MemoryLearner(machine), new MemoryLearner(previous ?? machine)];
  const version = Math.min(machine.version ?? 1, previous?.version ?? Infinity);
  const requests = new Map<string | undefined, { readonly command: Uint8Array; readonly result: Uint8Array }>();
  const execute = (command: Uint8Array, requestId: string | undefined): Uint8Array => {
    const earlier = requests.get(requestId);
    if (earlier !== undefined && bytesEqual(earlier.command, command)) return earlier.result;
    if (earlier !== undefined)
      throw new ClientError('INVALID_ARGUMENT', 'this request id was used for another command', 'none').because(
        'request-id-reused',
      );
    const logged = checkCommand(definition, command, version, now());
    const [first, second] = [own.apply(logged), other.apply(logged)];
    requireSame(logged, first, second, previous === undefined ? 'is not deterministic' : 'has changed its meaning');
    if (requestId !== undefined) requests.set(requestId, { command, result: first.result });
    for (const emitted of first.events) onEvent?.(emitted as Emitted<EventOf<Definition>>);
    return first.result;
  };
  return createMethods(machine, {
    execute: (command, { requestId }) => asCall(() => execute(command, requestId)),
    ask: (question) => asCall(() => machine.read(question, own)),
  });
}

function asCall(run: () => Uint8Array): Promise<Uint8Array> {
  return Promise.try(run).catch((error: unknown) => {
    if (!(error instanceof BadValue)) throw error;
    throw new ClientError(error.code, error.message, 'none').because('invalid-command');
  });
}

/** The result, changed rows and events of one command. */
interface Effects {
  readonly result: Uint8Array;
  /** The new value of each changed row, by key. */
  readonly changes: ReadonlyMap<string, string>;
  readonly events: readonly Emitted<unknown>[];
}

function requireSame(logged: Uint8Array, first: Effects, second: Effects, verdict: string): void {
  const describe = ({ result, changes }: Effects, key?: string): string =>
    key === undefined ? `the reply ${decodeText(result)}` : `${changes.get(key) ?? 'no change'} at ${key}`;
  for (const key of [undefined, ...first.changes.keys(), ...second.changes.keys()]) {
    const [one, two] = [describe(first, key), describe(second, key)];
    if (one === two) continue;
    const { command } = decodeJson(logged) as { command: string };
    throw new Error(`the command ${command} ${verdict}: one learner got ${one}, and another ${two}`);
  }
}

class MemoryLearner implements WritableRows {
  readonly #machine: StateMachine;
  readonly #rows = new Map<string, Row>();
  /** The previous value of each row that the current command has written, by key. */
  readonly #before = new Map<string, { readonly key: Uint8Array; readonly value: Uint8Array | undefined }>();

  constructor(machine: StateMachine) {
    this.#machine = machine;
  }

  apply(command: Uint8Array): Effects {
    const { next } = readEvents(this, -1);
    this.#before.clear();
    const result = withoutAmbientInput(() => this.#machine.apply(command, this)) as Uint8Array;
    const show = (value: Uint8Array | undefined): string => (value === undefined ? 'a deletion' : decodeText(value));
    const changed = this.#before.values().filter(({ key, value }) => show(value) !== show(this.get(key)));
    const changes = new Map(changed.map(({ key }) => [decodeText(key), show(this.get(key))]));
    return { result, changes, events: this.#eventsFrom(next) };
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.#rows.get(textOfBytes(key))?.value;
  }

  range(from: Uint8Array, below?: Uint8Array): Row[] {
    const [first, end] = [textOfBytes(from), below && textOfBytes(below)];
    const found = [...this.#rows.keys()].filter((key) => key >= first && (end === undefined || key < end));
    return found.sort().map((key) => this.#rows.get(key) as Row);
  }

  set(key: Uint8Array, value: Uint8Array): void {
    this.delete(key);
    this.#rows.set(textOfBytes(key), { key, value: copyOf(value) });
  }

  delete(key: Uint8Array): void {
    this.#before.getOrInsert(textOfBytes(key), { key, value: this.get(key) });
    this.#rows.delete(textOfBytes(key));
  }

  #eventsFrom(from: number): Emitted<unknown>[] {
    const { first, next } = readEvents(this, -1);
    const events: Emitted<unknown>[] = [];
    for (const start = Math.max(first, from); start + events.length < next;)
      events.push(...readEvents(this, start + events.length).events);
    return events;
  }
}
