/**
 * Limits incoming connections so that file descriptors remain for files, the role's outgoing calls and its other ports.
 */
import { readFileSync } from 'node:fs';
import { SERVER_LIMITS } from './server/limits.ts';

/**
 * The process's limit of open files. Reading it once is enough, because Node raises it to the hard limit at startup.
 */
const DESCRIPTORS = descriptorsIn(ownLimits());

/**
 * Returns the connection limit: `wanted`, but at most a quarter of the file descriptors. It applies to all clients
 * together, and separately to the port for members.
 */
export function connectionsMaxOf(wanted = SERVER_LIMITS.connectionsMax, descriptors = DESCRIPTORS): number {
  return Math.min(wanted, Math.ceil(descriptors / 4));
}

/** Parses the limit of open files from the text of `/proc/self/limits`. Returns Infinity if there is none. */
export function descriptorsIn(limits: string): number {
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Infinity);
}

function ownLimits(): string {
  try {
    return readFileSync('/proc/self/limits', 'utf8');
  } catch {
    // This file exists only on Linux.
    return '';
  }
}
