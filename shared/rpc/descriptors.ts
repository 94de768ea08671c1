/** Connections must leave descriptors for files, for the calls of the role itself, and for its other ports. */
import { readFileSync } from 'node:fs';
import { SERVER_LIMITS } from './server/limits.ts';

/** Read once, at the start: Node has raised it to the hard limit by then. */
const DESCRIPTORS = descriptorsIn(ownLimits());

/** How many connections clients may have, where the settings ask for `wanted`; and members at a port of their own. */
export function connectionsMaxOf(wanted = SERVER_LIMITS.connectionsMax, descriptors = DESCRIPTORS): number {
  return Math.min(wanted, Math.ceil(descriptors / 4));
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
