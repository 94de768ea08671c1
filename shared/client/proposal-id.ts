/** The id of a proposal as text: `CLIENT:SESSION:SEQUENCE`, or `CLIENT` for a decree. */
import { CLIENT_KEY_BYTES, clientIdOf } from '#shared/machine/client-id.ts';
import type { ProposalId } from './types.ts';

/**
 * Returns the client id that log entries show for a request's `client` field, which holds either a key or the id
 * itself.
 */
export function idOfClient(client: Uint8Array): string {
  return client.length === CLIENT_KEY_BYTES ? clientIdOf(client) : Buffer.from(client).toString('hex');
}

/** Formats an id such as `c1c1…:4:17`, with the client id shortened to `digits` hex digits. */
export function formatProposalId({ client, session, sequence }: ProposalId, digits = 32): string {
  const short = client.slice(0, digits);
  return sequence === 0 && session === 0 ? short : `${short}:${session}:${sequence}`;
}

/** An id as a person enters it: the first digits of the client id, and optionally the session and sequence numbers. */
export interface ProposalIdPrefix {
  readonly client: string;
  readonly session: number | undefined;
  readonly sequence: number | undefined;
}

/**
 * Returns undefined if the text is not an id. It must have at least 4 digits of the client id, or the whole client key.
 */
export function parseProposalId(text: string): ProposalIdPrefix | undefined {
  const match = /^([0-9a-fA-F]{4,32}|[0-9a-fA-F]{64})(?::(\d{1,16}):(\d{1,16}))?$/.exec(text);
  if (match?.[1] === undefined) return undefined;
  const numbers = [match[2], match[3]].map((digits) => (digits === undefined ? undefined : Number(digits)));
  if (numbers.some((each) => each !== undefined && !Number.isSafeInteger(each))) return undefined;
  const client =
    match[1].length === 2 * CLIENT_KEY_BYTES ? clientIdOf(Buffer.from(match[1], 'hex')) : match[1].toLowerCase();
  return { client, session: numbers[0], sequence: numbers[1] };
}
