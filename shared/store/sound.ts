/**
 * A faulty member can put anything into the log, and every learner applies it, again after each restart. So a command is first compared with
 * what sound learners gather (`shared/node/store/proposals.ts`). One that goes far beyond it stops its log, and harms no other (R11, R14).
 * A stop is not a result, so versions of Synod cannot disagree about it.
 */
import { Command } from '../wire/gen-store/synod/store/v1/store.ts';
import type { Request } from '../wire/gen-store/synod/store/v1/store.ts';
import { decodeLimited } from '../wire/parts.ts';
import { ALL_OPS_MAX, requireDistinctKeys } from './checks.ts';
import { Refusal } from './errors.ts';
import { URLS_MAX } from './members.ts';
import type { Steps } from './steps.ts';
import { opsIn } from './work.ts';

/** Of one command. Far more than a sound one has: 1,024 operations, each of up to 40 parts. */
const PARTS_MAX = 200_000;
const OPS_MAX = 20_000;
/** Of one sweep, which is done in one step. */
export const SWEPT_EVENTS_MAX = 16_000;
/** Every request reads the row that holds the key. */
const TOKEN_KEY_BYTES_MAX = 1_024;
/** Operations of transactions between two pauses. */
const PAUSE_OPS = 1_024;

/** Throws if the bytes are no command, or would become far more objects than a sound one. */
export function decodeCommand(bytes: Uint8Array): Command {
  return decodeLimited((given) => Command.decode(given), bytes, PARTS_MAX);
}

/** Throws an Error that says what no sound learner would have sent. */
export function* requireSound({ requests, budget }: Command): Steps<void> {
  // Larger numbers could be chosen to collide in a Map.
  for (const caller of budget?.callers ?? [])
    if (caller > OPS_MAX) throw new Error(`a command of the store gives a caller the number ${String(caller)}`);
  requireAtMost(requests.length, OPS_MAX, 'operations');
  let [ops, pauseAt] = [0, PAUSE_OPS];
  for (const request of requests) {
    // Most requests are puts. They have nothing to check, and are counted above.
    if (request.request?.$case === 'put') continue;
    const own = opsIn(request);
    requireAtMost(own, ALL_OPS_MAX, 'operations in one transaction');
    requireAtMost((ops += own), OPS_MAX, 'operations');
    requireSoundRequest(request);
    if (ops <= pauseAt) continue;
    pauseAt = ops + PAUSE_OPS;
    yield;
  }
}

function requireSoundRequest({ request }: Request): void {
  switch (request?.$case) {
    case 'txn':
      try {
        // The limits of answers count each key once.
        return requireDistinctKeys(request.value);
      } catch (error) {
        throw error instanceof Refusal
          ? new Error('a command of the store changes a key twice in one transaction')
          : error;
      }
    case 'sweep':
      return requireAtMost(request.value.events, SWEPT_EVENTS_MAX, 'events in one sweep');
    case 'authEnable':
      return requireAtMost(request.value.tokenKey.length, TOKEN_KEY_BYTES_MAX, 'bytes in the key for tokens');
    case 'publish':
    case 'memberAdd':
    case 'memberStart':
      requireAtMost(request.value.clientURLs.length, URLS_MAX, 'client URLs for one member');
      return requireAtMost(request.value.peerURLs.length, URLS_MAX, 'peer URLs for one member');
    case 'memberUpdate':
      return requireAtMost(request.value.peerURLs.length, URLS_MAX, 'peer URLs for one member');
    default:
      return;
  }
}

function requireAtMost(count: number, most: number, what: string): void {
  if (count > most) throw new Error(`a command of the store has more than ${String(most)} ${what}`);
}
