/** Connections must leave descriptors for files, for the calls of the role itself, and for its other ports. */
import { readFileSync } from 'node:fs';
import { SERVER_LIMITS } from './server/limits.ts';
import type { ServerLimits } from './server/limits.ts';

/** Read once, at the start: Node has raised it to the hard limit by then. */
const DESCRIPTORS = descriptorsIn(ownLimits());

/** The limits of one port, where the settings ask for `wanted` connections. */
export function connectionLimits(
  wanted = SERVER_LIMITS.connectionsMax,
  descriptors = DESCRIPTORS,
): Pick<ServerLimits, 'connectionsMax' | 'guestsMax' | 'reserveMax'> {
  return {
    connectionsMax: Math.min(wanted, Math.ceil(descriptors / 4)),
    guestsMax: Math.min(SERVER_LIMITS.guestsMax, Math.ceil(descriptors / 16)),
    reserveMax: Math.min(SERVER_LIMITS.reserveMax, Math.ceil(descriptors / 32)),
  };
}

/** How many files a process may open, by the text of its limits; Infinity if that does not tell. */
export function descriptorsIn(limits: string): number {
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8');
  } catch {
    // Only Linux has it.
    return '';
  }
}
