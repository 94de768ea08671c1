/** State machines that users bring along, from a JavaScript module. */
import { realpathSync } from 'node:fs';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { SynodError, messageOf } from '../base/errors.ts';
import { MODULES } from '../process/lifecycle.ts';
import { MACHINES } from '../machine/machines.ts';
import type { StateMachine } from '../machine/state-machine.ts';

const NAME = /^[a-z][a-z0-9-]{0,62}$/;
const VERSION_MAX = 2 ** 31;
const METHODS = ['check', 'apply', 'read'] as const;

/**
 * Synod's own state machines, and those that the module exports as `machines`, by name. Rejects with INVALID_ARGUMENT if the module cannot
 * be loaded or has something else there.
 */
export async function loadMachines(file: string | undefined): Promise<ReadonlyMap<string, StateMachine>> {
  if (file === undefined) return MACHINES;
  const refuse = (why: string): SynodError =>
    new SynodError('INVALID_ARGUMENT', `--machines ${file} ${why}: see docs/use/state-machines.md`);
  let exported: unknown;
  try {
    const path = realpathSync(file);
    MODULES.add(path);
    ({ machines: exported } = (await import(pathToFileURL(path).href)) as { machines?: unknown });
  } catch (error) {
    throw refuse(`cannot be loaded: ${messageOf(error)}`);
  }
  if (typeof exported !== 'object' || exported === null) throw refuse('exports no object `machines`');
  const machines = new Map(MACHINES);
  for (const [name, machine] of Object.entries(exported as Record<string, unknown>)) {
    if (!NAME.test(name))
      throw refuse(`has a machine ${JSON.stringify(name)}; a name has lower-case letters, digits and dashes`);
    if (machines.has(name)) throw refuse(`has a machine "${name}", and Synod has one of that name`);
    const missing = METHODS.find((method) => typeof (machine as Partial<StateMachine> | null)?.[method] !== 'function');
    if (missing !== undefined) throw refuse(`has a machine "${name}" without a method ${missing}`);
    const { version = 1 } = machine as StateMachine;
    if (!Number.isSafeInteger(version) || version < 1 || version > VERSION_MAX)
      throw refuse(
        `has a machine "${name}" whose version is ${inspect(version)}, not a whole number from 1 to ${VERSION_MAX}`,
      );
    machines.set(name, machine as StateMachine);
  }
  return machines;
}
