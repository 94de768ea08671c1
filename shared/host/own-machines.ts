/** Loads user-defined state machines from a JavaScript module. */
import { hash } from 'node:crypto';
import { readFileSync, realpathSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { MODULES } from '#shared/process/lifecycle.ts';
import { MACHINES } from '#shared/machine/machines.ts';
import type { StateMachine } from '#shared/machine/state-machine.ts';

const NAME = /^[a-z][a-z0-9-]{0,62}$/;
const VERSION_MAX = 2 ** 31;
const METHODS = ['check', 'apply', 'read'] as const;

export interface LoadedMachines {
  /** Synod's own state machines and the user's, by name. */
  readonly machines: ReadonlyMap<string, StateMachine>;
  /** The SHA-256 of the module's file in hex digits, or empty if there is no file. */
  readonly moduleHash: string;
}

/**
 * Loads the `machines` export of a module. Rejects with INVALID_ARGUMENT if the module cannot be loaded or the export
 * is invalid.
 */
export async function loadMachines(file: string | undefined): Promise<LoadedMachines> {
  if (file === undefined) return { machines: MACHINES, moduleHash: '' };
  const source = `--machines ${file}`;
  let exported: unknown;
  let moduleHash: string;
  try {
    const path = realpathSync(file);
    MODULES.add(path);
    moduleHash = hash('sha256', readFileSync(path));
    ({ machines: exported } = (await import(pathToFileURL(path).href)) as { machines?: unknown });
  } catch (error) {
    throw refusal(source, `cannot be loaded: ${messageOf(error)}`);
  }
  return { machines: withOwnMachines(exported, source), moduleHash };
}

function refusal(source: string, why: string): SynodError {
  return new SynodError('INVALID_ARGUMENT', `${source} ${why}: see docs/use/state-machines.md`);
}

/**
 * Returns the built-in state machines plus the user's. Throws INVALID_ARGUMENT, naming `source`, if one of the user's
 * is invalid.
 */
export function withOwnMachines(exported: unknown, source: string): ReadonlyMap<string, StateMachine> {
  const refuse = (why: string): SynodError => refusal(source, why);
  if (typeof exported !== 'object' || exported === null) throw refuse('exports no object `machines`');
  const machines = new Map(MACHINES);
  for (const [name, machine] of Object.entries(exported as Record<string, unknown>)) {
    if (!NAME.test(name))
      throw refuse(`has a machine ${JSON.stringify(name)}; a name has lower-case letters, digits and dashes`);
    if (machines.has(name)) throw refuse(`has a machine "${name}", and Synod has one of that name`);
    const missing = METHODS.find((method) => typeof (machine as Partial<StateMachine> | null)?.[method] !== 'function');
    if (missing !== undefined) throw refuse(`has a machine "${name}" without a method ${missing}`);
    const { version = 1, definition } = machine as StateMachine & { definition?: { name?: unknown } };
    // A typed client calls the machine by the name in its definition, so that name must match the exported key.
    if (typeof definition?.name === 'string' && definition.name !== name)
      throw refuse(`has the machine ${JSON.stringify(definition.name)} under the name "${name}"`);
    if (!Number.isSafeInteger(version) || version < 1 || version > VERSION_MAX)
      throw refuse(
        `has a machine "${name}" whose version is ${inspect(version)}, not a whole number from 1 to ${VERSION_MAX}`,
      );
    machines.set(name, machine as StateMachine);
  }
  return machines;
}
