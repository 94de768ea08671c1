/** Encodes and decodes the commands in a store's log (proto/synod/store/v2/command.proto). */
import { SynodError } from '#shared/base/errors.ts';
import { ByteReader, ByteWriter, varintSize } from '#shared/machine/bytes.ts';
import { encoded } from '#shared/wire/encoded.ts';
import { DeleteRangeRequest, PutRequest, TxnRequest } from '#shared/wire/gen-store/etcd/rpc.ts';
import * as Wire from '#shared/wire/gen-store/synod/store/v2/command.ts';

/** The version of the commands that this build writes. The releases up to 0.3.0 wrote earlier ones, which `upgrade/` applies. */
export const STORE_VERSION = 10;
/**
 * The state machine name under which learners report `STORE_VERSION` to one another. It is not a valid name for a
 * user's state machine.
 */
export const STORE_MACHINE = 'store.*';

/**
 * A request that changes keys. `bytes`, if present, is the request as the client encoded it, which is copied into the
 * command unchanged.
 */
export type KeyChange = { readonly bytes?: Uint8Array | undefined } & (
  | { readonly $case: 'put'; readonly value: PutRequest }
  | { readonly $case: 'deleteRange'; readonly value: DeleteRangeRequest }
  | { readonly $case: 'txn'; readonly value: TxnRequest }
);

export type Change =
  KeyChange | Exclude<NonNullable<Wire.Request['request']>, { $case: 'put' | 'deleteRange' | 'txn' }>;

export interface Request extends Partial<Omit<Wire.Request, 'request'>> {
  readonly request: Change;
}

/**
 * An encoded request in two parts: the fields that identify the caller, and the field with the change. Concatenated,
 * they form the protobuf message.
 */
export interface EncodedRequest {
  readonly caller: Uint8Array;
  /** The protobuf tag of the field whose content is `body`. If it is 0, `body` already includes its tag and length. */
  readonly tag: number;
  readonly body: Uint8Array;
}

export type Command = Wire.Command;
export type CommandHead = Partial<Omit<Command, 'version' | 'requests'>>;

const TAG = { version: 0x08, requests: 0x2a, put: 0x1a, deleteRange: 0x22, txn: 0x2a };
const NOBODY = new Uint8Array(0);
const NO_REQUEST = Wire.Request.create();
const NO_COMMAND = Wire.Command.create({ version: STORE_VERSION });

export function encodeRequest({ user = '', authRevision = 0n, loginRevision, request }: Request): EncodedRequest {
  const isAnonymous = user === '' && authRevision === 0n && loginRevision === undefined;
  const caller = isAnonymous
    ? NOBODY
    : encoded(Wire.Request, { user, authRevision, loginRevision, request: undefined });
  switch (request.$case) {
    case 'put':
      return { caller, tag: TAG.put, body: request.bytes ?? encoded(PutRequest, request.value) };
    case 'deleteRange':
      return { caller, tag: TAG.deleteRange, body: request.bytes ?? encoded(DeleteRangeRequest, request.value) };
    case 'txn':
      return { caller, tag: TAG.txn, body: request.bytes ?? encoded(TxnRequest, request.value) };
    default:
      return { caller, tag: 0, body: encoded(Wire.Request, { ...NO_REQUEST, request }) };
  }
}

export function encodeCommand(head: CommandHead, requests: readonly EncodedRequest[]): Uint8Array {
  const start = encoded(Wire.Command, { ...NO_COMMAND, ...head });
  const sizeOf = ({ caller, tag, body }: EncodedRequest): number =>
    caller.length + body.length + (tag && 1 + varintSize(body.length));
  const to = new ByteWriter(
    requests.reduce((sum, each) => sum + 1 + varintSize(sizeOf(each)) + sizeOf(each), start.length),
  ).raw(start);
  for (const request of requests) {
    to.varint(TAG.requests).varint(sizeOf(request)).raw(request.caller);
    if (request.tag !== 0) to.varint(request.tag).varint(request.body.length);
    to.raw(request.body);
  }
  return to.done();
}

/** Returns undefined for a command of an earlier version, whose fields have other meanings. */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  // Every release writes the version as the first field.
  const version = bytes[0] === TAG.version ? new ByteReader(bytes, 'a command of a store', 1).varint() : 0;
  if (version === STORE_VERSION) return Wire.Command.decode(bytes);
  if (version > 0 && version < STORE_VERSION) return undefined;
  const text = `a command of a store has version ${version}; this version of Synod knows those up to ${STORE_VERSION}`;
  throw new SynodError('INVALID_ARGUMENT', text);
}

export function decodeChange({ request }: Wire.Request): Change {
  // Throw instead of skipping the request: newer learners may apply it, and this one would diverge from them.
  if (request === undefined)
    throw new Error('a command holds a request of a kind that this version of Synod does not know');
  switch (request.$case) {
    case 'put':
      return { $case: 'put', value: PutRequest.decode(request.value) };
    case 'deleteRange':
      return { $case: 'deleteRange', value: DeleteRangeRequest.decode(request.value) };
    case 'txn':
      return { $case: 'txn', value: TxnRequest.decode(request.value) };
    default:
      return request;
  }
}
