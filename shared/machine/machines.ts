/** The state machines of Synod, by name. */
import { RESERVED_LOG_PREFIX } from '../base/limits.ts';
import { counters } from './counters.ts';
import type { OpenSession } from './entry.ts';
import { retention } from './retention.ts';
import type { MachineOf, StateMachine } from './state-machine.ts';
import { stores } from './stores.ts';

/** Only learners propose to these logs: they check each command first. */
export const MACHINE_LOG_PREFIX = `${RESERVED_LOG_PREFIX}machine.`;

export const MACHINES: ReadonlyMap<string, StateMachine> = new Map([
  ['counters', counters()],
  ['retention', retention],
  ['stores', stores],
]);

/** The log of the state machine with this name. */
export function machineLog(name: string): string {
  return `${MACHINE_LOG_PREFIX}${name}`;
}

/** The entry that opens a session. No command comes without one, so it also brings each log to the present rules for digests. */
export function sessionOpening(client: string, isOrdered = false): OpenSession {
  const opening = { kind: 'open-session', client, beginsFingerprint: true, beginsByteCheckpoints: true } as const;
  return isOrdered ? { ...opening, isOrdered } : opening;
}

/** Its commands say how much of each log is kept, and which logs are ended. */
export const RETENTION_LOG = machineLog('retention');

/** Its commands create and delete stores. */
export const STORES_LOG = machineLog('stores');

/** Finds the state machine of a log among these. */
export function machinesByLog(machines: ReadonlyMap<string, StateMachine>): MachineOf {
  const byLog = new Map([...machines].map(([name, machine]) => [machineLog(name), machine]));
  return (log) => byLog.get(log);
}
