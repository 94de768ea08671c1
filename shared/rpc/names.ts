/**
 * DNS lookups through the system's resolver, shared by all channels. A stuck channel is replaced within seconds. If
 * each channel had its own lookup, a slower lookup would never be used, and lookups would pile up because they cannot
 * be cancelled.
 */
import dns from 'node:dns';
import type { LookupAddress } from 'node:dns';
import { tracked } from '#shared/process/lifecycle.ts';
import { hostOf } from './loopback.ts';

/**
 * A result is cached for as long as its lookup took, but at most this many milliseconds. The channel that asked may be
 * replaced before it connects, and its successor should not have to wait again.
 */
const KEEP_MS_MAX = 5_000;
/**
 * Maximum number of concurrent lookups of names that failed last time. libuv allows lookups half of its threads, and
 * one of those is left free for other names.
 */
const ABSENT_AT_ONCE_MAX = Math.max(1, Math.ceil((Number(process.env['UV_THREADPOOL_SIZE']) || 4) / 2) - 1);

/** The result of a lookup. Empty if the name was not found. */
type Addresses = readonly LookupAddress[];

const lookups = new Map<string, { readonly answer: Promise<Addresses>; until: number }>();
const absent = new Set<string>();
const absentUnderWay = new Set<Promise<Addresses>>();

/** Resolves a host name. Concurrent calls for the same name share one lookup. Never rejects. */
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

/** Whether a lookup of the host in `HOST:PORT` is in progress, or was slow and has only just finished. */
export function isLookingUp(address: string): boolean {
  return performance.now() < (lookups.get(hostOf(address))?.until ?? 0);
}
