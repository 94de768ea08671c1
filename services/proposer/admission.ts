/**
 * The leader's copy of a log's session table (R12). This file also has the other code that must look inside log
 * entries, which the Paxos core treats as opaque bytes.
 */
import { messageOf } from '#shared/base/errors.ts';
import { LIMITS } from '#shared/base/limits.ts';
import { decodeEntry } from '#shared/machine/entry.ts';
import type { Entry, UnknownEntry } from '#shared/machine/entry.ts';
import { reusedIdError } from '#shared/machine/requests.ts';
import type { SessionRefusal, Sessions } from '#shared/machine/sessions.ts';
import { BrokenLog, checkLog } from '#shared/paxos/broken-log.ts';
import type { Refused } from '#shared/paxos/peers.ts';
import type { Admission, Verdict } from '#shared/paxos/proposer/context.ts';

const NEW: Verdict = { kind: 'new' };

/**
 * The last decoded entry. All logs share this cache, because one per log would retain values that no memory limit
 * counts.
 */
let last: { readonly bytes: Uint8Array; readonly entry: Entry | UnknownEntry } | undefined;

/** Decodes an entry. A new entry is passed to `check` and then to `feed`, so the last result is cached. */
function read(bytes: Uint8Array): Entry | UnknownEntry {
  if (last?.bytes !== bytes) last = { bytes, entry: decodeEntry(bytes) };
  return last.entry;
}

export function createAdmission(sessions: Sessions): Admission {
  return {
    get bytes() {
      return sessions.bytes;
    },
    check(bytes) {
      let entry: Entry | UnknownEntry;
      try {
        entry = read(bytes);
      } catch (error) {
        return unreadable(messageOf(error));
      }
      // A learner stops a log at an entry of unknown kind, so such an entry must never be proposed.
      if (entry.kind === 'unknown') return unreadable(`entries of kind ${entry.number} are not known here`);
      if (entry.kind === 'open-session') {
        const open = sessions.sessionOf(entry.client);
        return open === undefined ? NEW : { kind: 'known', slot: open };
      }
      if (entry.kind !== 'command') return NEW;
      const { client, session, sequence, acknowledged, payload, request } = entry;
      const known = sessions.lookup(client, session, sequence, acknowledged, payload, request);
      if (known.kind === 'taken') return { ...known, refused: sequenceReused(session, sequence, known.slot) };
      if (known.kind === 'id-taken') return { kind: 'taken', slot: known.slot, refused: requestIdReused(known.slot) };
      if (known.kind !== 'refused') return known;
      const refused = refusalOf(known.reason, session, sequence);
      if (known.reason === 'too-many-request-ids')
        return { kind: 'refused', refused: { ...refused, chosenBelow: sessions.next } };
      // An out-of-order entry gets no slot. After a change of leader, a whole session window can arrive too early, and
      // the client will send it again anyway.
      return { kind: known.reason === 'out-of-order' ? 'invalid' : 'refused', refused };
    },
    feed(slot, bytes) {
      // The table was loaded from a learner that had already applied this slot.
      if (slot < sessions.next) return;
      let entry: Entry | UnknownEntry;
      try {
        entry = read(bytes);
      } catch (error) {
        throw new BrokenLog(`R11: slot ${slot} holds what is no entry: ${messageOf(error)}`);
      }
      checkLog(
        entry.kind !== 'unknown',
        'R11',
        () => `slot ${slot} holds an entry of a kind that this version does not know; a later version may know it`,
      );
      sessions.apply(slot, entry);
    },
  };
}

/**
 * Builds the refusal for a sequence number that another value has used. The outcome is `none` even for a retry, because
 * a number takes effect only once.
 */
function sequenceReused(session: number, sequence: number, slot: number): Refused {
  const message =
    `sequence number ${sequence} of session ${session} was used for another value, which is in slot ${slot}. ` +
    'Two clients use one client id, as after a fork or in a copied machine; open a session under a new random id and propose there';
  return {
    kind: 'refused',
    code: 'ALREADY_EXISTS',
    message,
    outcome: 'none',
    reason: 'sequence-reused',
    leader: undefined,
  };
}

function requestIdReused(slot: number): Refused {
  const { code, message, reason } = reusedIdError(slot);
  return { kind: 'refused', code, message, outcome: 'none', reason, leader: undefined };
}

function unreadable(why: string): Verdict {
  const message = `the forwarded entry cannot be proposed: ${why}`;
  return {
    kind: 'invalid',
    refused: { kind: 'refused', code: 'INVALID_ARGUMENT', message, outcome: 'none', leader: undefined },
  };
}

/**
 * Builds the client's error for a refusal by the session table. The outcome covers this attempt only; the core changes
 * it to `unknown` if the proposal was sent before (R15).
 */
export function refusalOf(
  reason: Exclude<SessionRefusal, 'request-id-reused'>,
  session: number,
  sequence: number,
): Refused {
  const refused = (code: Refused['code'], message: string, outcome: Refused['outcome']): Refused => ({
    kind: 'refused',
    code,
    message,
    outcome,
    reason,
    leader: undefined,
  });
  const number = `sequence number ${sequence} of session ${session}`;
  switch (reason) {
    case 'session-unknown':
      return refused(
        'FAILED_PRECONDITION',
        `no session ${session} of this client is open in the log; open one first`,
        'none',
      );
    case 'session-expired':
      return refused(
        'FAILED_PRECONDITION',
        `session ${session} has expired, so nobody knows any more whether an earlier sending of ${number} took effect; open a new one`,
        'none',
      );
    case 'below-window':
      return refused(
        'OUT_OF_RANGE',
        `${number} is at or below what the client acknowledged, so its answer is no longer kept`,
        'unknown',
      );
    case 'above-window':
      return refused(
        'OUT_OF_RANGE',
        `${number} is more than 1024 above what the client acknowledged (the session's window); acknowledge answers first`,
        'none',
      );
    case 'out-of-order':
      return refused('ABORTED', `an earlier value of session ${session} has not taken effect; send that first`, 'none');
    case 'too-many-request-ids':
      return refused(
        'RESOURCE_EXHAUSTED',
        `the log has ${LIMITS.requestsMax} request ids (the limit), and each lasts at least ${LIMITS.requestIdMs / 60_000} minutes; try again later, or use a session or several logs`,
        'none',
      );
  }
}

/**
 * Returns the payload if the entry is a decree. The core answers a decree with whatever slot 0 holds, so the entry may
 * be of another kind or undecodable; the result is then undefined.
 */
export function decreeIn(entry: Uint8Array | undefined): Uint8Array | undefined {
  try {
    const value = entry === undefined ? undefined : decodeEntry(entry);
    return value?.kind === 'decree' ? value.payload : undefined;
  } catch {
    return undefined;
  }
}
