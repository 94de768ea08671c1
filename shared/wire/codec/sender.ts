/** Identifies the caller from the first message of any method: from its header, or from the header of its hello. */
import type { Header as WireHeader } from '../gen/synod/v1/common.ts';
import { AcceptorServiceService } from '../gen/synod/v1/acceptor_service.ts';
import { LearnerServiceService } from '../gen/synod/v1/learner_service.ts';
import { PeerServiceService } from '../gen/synod/v1/peer_service.ts';
import { ProposerServiceService } from '../gen/synod/v1/proposer_service.ts';
import { readClientHeader } from './header.ts';
import type { Role } from './header.ts';

export interface Sender {
  readonly role: Role;
  /** 0 for a client. */
  readonly id: number;
}

/** The parts of a generated method that are needed here. */
interface Readable {
  readonly path: string;
  readonly requestDeserialize: (bytes: Buffer) => unknown;
}

const CLIENT: Sender = { role: 'client', id: 0 };

/** The request decoder of each method, by path, for messages that arrive as raw bytes. */
const READERS = new Map<string, (bytes: Buffer) => unknown>(
  [AcceptorServiceService, LearnerServiceService, PeerServiceService, ProposerServiceService].flatMap((service) =>
    (Object.values(service) as Readable[]).map((method) => [method.path, method.requestDeserialize] as const),
  ),
);

/**
 * Returns the sender named in a call's first message, which may be decoded or raw bytes. A message that names nobody or
 * cannot be decoded counts as a client's.
 */
export function senderOf(path: string, message: unknown): Sender {
  try {
    const { role, id } = readClientHeader(headerOf(decoded(path, message)));
    return { role, id };
  } catch {
    // The handler will refuse the malformed message with a proper error. Here it only matters that the sender is
    // unknown.
    return CLIENT;
  }
}

function decoded(path: string, message: unknown): unknown {
  return message instanceof Uint8Array ? READERS.get(path)?.(Buffer.from(message)) : message;
}

function headerOf(message: unknown): WireHeader | undefined {
  if (typeof message !== 'object' || message === null) return undefined;
  const { header, hello } = message as { header?: WireHeader; hello?: WireHeader | { header?: WireHeader } };
  if (header !== undefined || hello === undefined) return header;
  return 'header' in hello ? hello.header : (hello as WireHeader);
}
