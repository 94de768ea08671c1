/** The server's side of `ORIGIN_HEADER`: a cluster that was made anew may have the old id, but not the disks that the old one began with. */
import type { Metadata } from '@grpc/grpc-js';
import { SynodError } from '../../base/errors.ts';
import { ORIGIN_HEADER, ORIGIN_SEEN_HEADER, ORIGIN_UNKNOWN, UNSURE } from '../../wire/status.ts';

export interface OwnOrigin {
  readonly cluster: string;
  /** `Configuration.origin`; undefined while the member knows none. */
  readonly known: () => string | undefined;
  /** Whether it works with a quorum of acceptors. Until then, what it knows may be from a disk that an earlier cluster left behind. */
  readonly isSure: () => boolean;
  /** Whether this call gets the origin even if the member is not sure. Default: none does. */
  readonly tellsAnyway?: (path: string, headers: Metadata) => boolean;
}

export class OtherOrigin extends SynodError {}

/**
 * Returns the value for the headers of the answer, if the call asks for it and the member is sure, or `tellsAnyway`. Throws SynodError, with outcome none, if the
 * call names another origin under this cluster's id. Other checks refuse other ids, and name both.
 */
export function meetOrigin(headers: Metadata, own: OwnOrigin, path = ''): string | undefined {
  const [named] = headers.get(ORIGIN_HEADER);
  const asks = named === ORIGIN_UNKNOWN;
  requireOwn(asks ? headers.get(ORIGIN_SEEN_HEADER)[0] : named, own);
  return asks && (own.isSure() || own.tellsAnyway?.(path, headers) === true) ? valueOf(own) : undefined;
}

function requireOwn(named: unknown, own: OwnOrigin): void {
  if (typeof named !== 'string' || named === valueOf(own) || !named.startsWith(`${own.cluster}/`)) return;
  // Clients come back as soon as a new member listens, so it must not take them on trust. Nor may one stray member end their work.
  if (own.known() === undefined || !own.isSure())
    throw new SynodError('UNAVAILABLE', `this member reaches no quorum of acceptors, so it ${UNSURE}`);
  // It begins like the refusal of another id, for `isOtherCluster`.
  throw new OtherOrigin(
    'FAILED_PRECONDITION',
    `the message is for cluster ${JSON.stringify(own.cluster)}, and this is another one with that id: its acceptors began with other disks. If it was made anew, connect again; otherwise check the endpoints`,
  );
}

function valueOf({ cluster, known }: OwnOrigin): string | undefined {
  const origin = known();
  return origin === undefined ? undefined : `${cluster}/${origin}`;
}
