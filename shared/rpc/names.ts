/**
 * Host names for channels, by the system's resolver. Channels are renewed within seconds: if each had its own lookup, a slower one would
 * never count, and lookups, which cannot be cancelled, would pile up.
 * Here a lookup belongs to the name, and serves whichever channels ask.
 */
import dns from 'node:dns';
import type { LookupAddress } from 'node:dns';
import { tracked } from '../process/lifecycle.ts';
import { hostOf } from './loopback.ts';

/** An answer is kept for as long as it took, up to this: the channel that gets it may be renewed before it has connected. Milliseconds. */
const KEEP_MS_MAX = 5_000;
/** libuv gives lookups half of its threads, and the disk the rest. Names that were not found last time leave one to the other names. */
const ABSENT_AT_ONCE_MAX = Math.max(1, Math.ceil((Number(process.env['UV_THREADPOOL_SIZE']) || 4) / 2) - 1);

/** None: the name was not found. */
type Addresses = readonly LookupAddress[];

const lookups = new Map<string, { readonly answer: Promise<Addresses>; until: number }>();
const absent = new Set<string>();
const absentUnderWay = new Set<Promise<Addresses>>();

/** At most one lookup of a name is under way. Never rejects. */
export function lookUp(name: string): Promise<Addresses> {
  const known = lookups.get(name);
  if (known !== undefined && performance.now() < known.until) return known.answer;
  const began = performance.now();
  const answer = (absent.has(name) ? askInTurn(name) : ask(name)).then((addresses) => {
    const now = performance.now();
    if (addresses.length === 0) absent.add(name);
    else absent.delete(name);
    lookup.until = addresses.length === 0 ? 0 : now + Math.min(now - began, KEEP_MS_MAX);
    return addresses;
  });
  const lookup = { answer, until: Infinity };
  lookups.set(name, lookup);
  return answer;
}

function ask(name: string): Promise<Addresses> {
  return tracked(dns.promises.lookup(name, { all: true })).catch(() => []);
}

async function askInTurn(name: string): Promise<Addresses> {
  while (absentUnderWay.size >= ABSENT_AT_ONCE_MAX) await Promise.race(absentUnderWay);
  const answer: Promise<Addresses> = ask(name).finally(() => absentUnderWay.delete(answer));
  absentUnderWay.add(answer);
  return answer;
}

/** Whether a lookup of the host of HOST:PORT is under way, or took long and has just ended. */
export function isLookingUp(address: string): boolean {
  return performance.now() < (lookups.get(hostOf(address))?.until ?? 0);
}
