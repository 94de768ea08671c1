/** Seeds with request ids and an ordered session (R12). */
import { machineLog } from '#shared/machine/machines.ts';
import type { Prng } from '../../support/prng.ts';

export const ORDERED_LOG = 'ordered';
export const REQUESTS_LOG = 'requests';
export const REQUESTS_MACHINE_LOG = machineLog('tallies');
export const REQUEST_LOGS: readonly string[] = [REQUESTS_LOG, REQUESTS_MACHINE_LOG];

/**
 * The lifetime of a request id and the limit per log. Both are small here, so that ids expire and logs run out of room
 * for them.
 */
export const REQUEST_ID_MS = 1_500;
export const REQUESTS_MAX = 12;

export interface RequestDoing {
  readonly kind: 'request';
  readonly id: string;
  readonly payload: string;
  /**
   * 'multi' and 'fast' propose the request to a plain log with that protocol; 'execute' sends it to a learner's state
   * machine.
   */
  readonly way: 'multi' | 'fast' | 'execute';
}

interface OrderedDoing {
  readonly kind: 'propose';
  readonly client: number;
  readonly log: string;
  readonly payload: string;
}

/** Whether the seed has request ids: one seed in thirteen, excluding the first twenty. */
export function hasRequests(seed: number): boolean {
  return seed > 20 && seed % 13 === 4;
}

export function drawRequests(
  prng: Prng,
  faultsMs: number,
): ({ readonly at: number } & (RequestDoing | OrderedDoing))[] {
  const ways = prng.pick([['multi'], ['multi', 'fast'], ['fast']] as const);
  const requests = Array.from({ length: 40 }, (_, number) => {
    const [first, isCommand] = [prng.next() * faultsMs, number % 2 === 0];
    // The same id is sent by several callers, at once or later, and now and then with another value.
    return Array.from({ length: prng.pick([1, 2, 3]) }, () => ({
      at: first + prng.next() * prng.pick([0, 300, 2 * REQUEST_ID_MS]),
      kind: 'request' as const,
      id: `request-${number}`,
      payload: JSON.stringify({ add: 'tally', by: prng.chance(0.1) ? -number : number }),
      way: isCommand ? ('execute' as const) : prng.pick<'multi' | 'fast'>(ways),
    }));
  });
  // The client sends each value of a burst to another proposer, so they overtake one another.
  const ordered = Array.from({ length: 6 }, () => prng.next() * faultsMs).flatMap((at, burst) =>
    [0, 1, 2, 3].map((value) => ({
      at,
      kind: 'propose' as const,
      client: 0,
      log: ORDERED_LOG,
      payload: `${burst}.${value}`,
    })),
  );
  return [...requests.flat().filter(({ at }) => at < faultsMs), ...ordered];
}
