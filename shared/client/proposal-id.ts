/** The id of a proposal as text: `CLIENT:SESSION:SEQUENCE`, or `CLIENT` for a decree. */
import { CLIENT_KEY_BYTES, clientIdOf } from '../machine/client-id.ts';
import type { ProposalId } from './types.ts';

/** The id that entries show for the `client` of a request, which is a key or the id itself. */
export function idOfClient(client: Uint8Array): string {
  return client.length === CLIENT_KEY_BYTES ? clientIdOf(client) : Buffer.from(client).toString('hex');
}

/** `c1c1…:4:17`, with the whole client id or its first `digits`. */
export function formatProposalId({ client, session, sequence }: ProposalId, digits = 32): string {
  const short = client.slice(0, digits);
  return sequence === 0 && session === 0 ? short : `${short}:${session}:${sequence}`;
}

/** An id as entered by a person: the first digits of the client id, and for a proposal in a session its numbers. */
export interface ProposalIdPrefix {
  readonly client: string;
  readonly session: number | undefined;
  readonly sequence: number | undefined;
}

/** Undefined if the text is not an id. At least 4 digits of the client id are required, or the whole key. */
export function parseProposalId(text: string): ProposalIdPrefix | undefined {
  const match = /^([0-9a-fA-F]{4,32}|[0-9a-fA-F]{64})(?::(\d{1,16}):(\d{1,16}))?$/.exec(text);
  if (match?.[1] === undefined) return undefined;
  const numbers = [match[2], match[3]].map((digits) => (digits === undefined ? undefined : Number(digits)));
  if (numbers.some((each) => each !== undefined && !Number.isSafeInteger(each))) return undefined;
  const client =
    match[1].length === 2 * CLIENT_KEY_BYTES ? clientIdOf(Buffer.from(match[1], 'hex')) : match[1].toLowerCase();
  return { client, session: numbers[0], sequence: numbers[1] };
}
