/** Synod's built-in state machines, and the names of their logs. */
import { RESERVED_LOG_PREFIX } from '#shared/base/limits.ts';
import { counters } from './counters.ts';
import type { OpenSession } from './entry.ts';
import { retention } from './retention.ts';
import type { MachineOf, StateMachine } from './state-machine.ts';
import { stores } from './stores.ts';

/**
 * The prefix of every state machine's log. Only learners may propose to these logs, because they validate each command.
 */
export const MACHINE_LOG_PREFIX = `${RESERVED_LOG_PREFIX}machine.`;

export const MACHINES: ReadonlyMap<string, StateMachine> = new Map([
  ['counters', counters()],
  ['retention', retention],
  ['stores', stores],
]);

/** Returns the name of a state machine's log. */
export function machineLog(name: string): string {
  return `${MACHINE_LOG_PREFIX}${name}`;
}

/**
 * Builds the entry that opens a session. Every command needs a session, so this entry also serves to switch each log to
 * the current digest rules.
 */
export function sessionOpening(client: string, isOrdered = false): OpenSession {
  const opening = { kind: 'open-session', client, beginsFingerprint: true, beginsByteCheckpoints: true } as const;
  return isOrdered ? { ...opening, isOrdered } : opening;
}

/** The log whose commands set how much of every other log is retained, and which logs are ended. */
export const RETENTION_LOG = machineLog('retention');

/** The log whose commands create and delete stores. */
export const STORES_LOG = machineLog('stores');

/** Returns a function that looks up one of `machines` by the name of its log. */
export function machinesByLog(machines: ReadonlyMap<string, StateMachine>): MachineOf {
  const byLog = new Map([...machines].map(([name, machine]) => [machineLog(name), machine]));
  return (log) => byLog.get(log);
}
