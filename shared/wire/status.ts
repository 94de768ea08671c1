/**
 * Converts between SynodErrors and gRPC statuses. Trailers contain what a status cannot say: whether the outcome is
 * known (R15), the reason, and which member to ask instead.
 */
import { messageOf, shortened, SynodError } from '#shared/base/errors.ts';
import type { Code, Outcome } from '#shared/base/errors.ts';
import { InvariantError } from '#shared/base/assert.ts';
import { parseReason, reasonToSend } from '#shared/base/reasons.ts';

/** Whether a failed request may have taken effect: `none` or `unknown`. */
export const OUTCOME_TRAILER = 'synod-outcome';
/** The machine-readable cause of an error, a `Reason`. */
export const REASON_TRAILER = 'synod-reason';
/** The slot in which a command took effect, sent when its result is no longer available. */
const SLOT_TRAILER = 'synod-slot';
/** host:port of the proposer to try instead. */
export const LEADER_TRAILER = 'synod-leader';
/**
 * Metadata with the cluster id of a proposer or learner. It is sent on every stream, and in the response to any call
 * whose request has this header too.
 */
export const CLUSTER_HEADER = 'synod-cluster';

/** The numbers of gRPC's codes. */
const NUMBERS: Readonly<Record<Code, number>> = {
  CANCELLED: 1,
  UNKNOWN: 2,
  INVALID_ARGUMENT: 3,
  DEADLINE_EXCEEDED: 4,
  NOT_FOUND: 5,
  ALREADY_EXISTS: 6,
  PERMISSION_DENIED: 7,
  RESOURCE_EXHAUSTED: 8,
  FAILED_PRECONDITION: 9,
  ABORTED: 10,
  OUT_OF_RANGE: 11,
  UNIMPLEMENTED: 12,
  INTERNAL: 13,
  UNAVAILABLE: 14,
  DATA_LOSS: 15,
  UNAUTHENTICATED: 16,
};

const CODES = new Map<number, Code>((Object.keys(NUMBERS) as Code[]).map((code) => [NUMBERS[code], code]));

/** gRPC's number of a code. */
export function codeNumber(code: Code): number {
  return NUMBERS[code];
}

/**
 * Converts a gRPC status number to a `Code`. Unknown numbers become INTERNAL, as do UNKNOWN and UNAUTHENTICATED, which
 * only stores send to etcd clients.
 */
export function codeOf(number: number): Code {
  const code = CODES.get(number) ?? 'INTERNAL';
  return code === 'UNKNOWN' || code === 'UNAUTHENTICATED' ? 'INTERNAL' : code;
}

/** A status as a server sends it. */
export interface Status {
  readonly code: number;
  readonly details: string;
  /** Metadata to send with the status. */
  readonly trailers: Readonly<Record<string, string>>;
}

/**
 * Converts anything that a handler threw into a gRPC status. An error other than a SynodError is a bug in the server:
 * the caller gets a generic INTERNAL with outcome unknown, and the details go only to the server's log.
 *
 * @param leader host:port to send in `synod-leader`.
 */
export function statusOf(error: unknown, leader?: string): Status {
  const known = error instanceof SynodError;
  const outcome: Outcome = known ? error.outcome : 'unknown';
  const details = known
    ? error.message
    : error instanceof InvariantError
      ? 'a broken invariant stopped this process'
      : 'internal error';
  const reason = reasonToSend(known ? error : { code: 'INTERNAL' });
  const trailers: Record<string, string> = { [OUTCOME_TRAILER]: outcome, [REASON_TRAILER]: reason };
  if (known && error.slot !== undefined) trailers[SLOT_TRAILER] = String(error.slot);
  if (leader !== undefined) trailers[LEADER_TRAILER] = leader;
  return {
    code: NUMBERS[known ? error.code : 'INTERNAL'],
    // Shorten the message, because HTTP/2 limits the size of headers, and an oversized status would be lost with its
    // trailers.
    details: shortened(details),
    trailers,
  };
}

/**
 * Returns the trailers for an error that the transport itself raises. If no handler has seen the call, its outcome is
 * none.
 */
export function transportTrailers(code: number, isHandled: boolean): [name: string, value: string][] {
  // From the transport, RESOURCE_EXHAUSTED always means an oversized message. A shortage of memory is reported with a
  // status of its own.
  const cause = codeOf(code) === 'RESOURCE_EXHAUSTED' ? 'message-too-large' : undefined;
  const reason: [string, string] = [REASON_TRAILER, reasonToSend({ code: codeOf(code), reason: cause })];
  return isHandled ? [reason] : [[OUTCOME_TRAILER, 'none'], reason];
}

/** A status as a client receives it; `get` reads one trailer. */
export interface ReceivedStatus {
  readonly code: number;
  readonly details: string;
  get(trailer: string): string | undefined;
}

/**
 * Converts a received status into a SynodError, with the leader to try instead. A status without the outcome trailer
 * did not come from a handler (a broken connection, a deadline), so the outcome is unknown, unless the server lacks the
 * method entirely.
 */
export function errorOf(status: ReceivedStatus): { error: SynodError; leader: string | undefined } {
  const code = codeOf(status.code);
  const stated = status.get(OUTCOME_TRAILER);
  const outcome: Outcome = stated === 'none' || (stated === undefined && code === 'UNIMPLEMENTED') ? 'none' : 'unknown';
  const slot = status.get(SLOT_TRAILER);
  return {
    error: new SynodError(code, shortened(messageOf(status.details)), outcome)
      .because(parseReason(status.get(REASON_TRAILER)))
      .inSlot(slot === undefined ? undefined : Number(slot)),
    leader: status.get(LEADER_TRAILER),
  };
}
