/**
 * Builds, for any method, a request whose header claims a given sender. It uses reflection, so new methods are covered
 * automatically.
 */
import { machineLog } from '#shared/machine/machines.ts';
import { writeAccept, writePrepare } from '#shared/wire/codec/acceptor.ts';
import { writeHeader } from '#shared/wire/codec/header.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { accept, prepare } from '../support/grpc-acceptors.ts';
import { loadMessages } from '../support/reflect.ts';
import { METHODS } from './message.ts';

const HEADER = 'synod.v1.Header';
const MESSAGES = loadMessages();

/** Returns the field values that a request needs to pass validation and reach the check of its header. */
function valuesFor({ role }: Header): Readonly<Record<string, unknown>> {
  return {
    // Learners propose to the logs of state machines only.
    log: role === 'learner' ? machineLog('retention') : 'a',
    payload: Buffer.from('x'),
    client: Buffer.alloc(16, 7),
    session: 1,
    sequence: 1,
    learnerDisk: Buffer.alloc(16, 7),
    prepare: writePrepare(prepare(1)),
    accept: writeAccept(accept(1, 0, ['x'])),
  };
}

/** Encodes a request for the method at `path`, with `header` as its claimed sender. */
export function requestOf(path: string, header: Header): Uint8Array {
  const method = METHODS.find((each) => each.path === path);
  const type = MESSAGES.get(method?.request ?? '');
  const request = type === undefined ? undefined : naming(type.name, header);
  if (type === undefined || request === undefined) throw new Error(`the request of ${path} names no sender`);
  return type.serialize(request);
}

/** Builds a message that contains the header at some depth, or returns undefined if the type has no header. */
function naming(type: string, header: Header): object | undefined {
  const { fields = [] } = MESSAGES.get(type) ?? {};
  const values: Record<string, unknown> = {
    ...valuesFor(header),
    ...(type.endsWith('FollowHello') && { acceptor: 1 }),
  };
  const filled = Object.fromEntries(fields.flatMap(({ name }) => (name in values ? [[name, values[name]]] : [])));
  for (const { name, typeName, repeated } of fields) {
    if (repeated || typeName === type) continue;
    const value = typeName === HEADER ? writeHeader(header) : naming(typeName, header);
    if (value !== undefined) return { ...filled, [name]: value };
  }
  return undefined;
}

/** The member of `Roles` that serves a method. */
export function servedBy(path: string): 'acceptor/1' | 'proposer/1' | 'learner/1' {
  if (path.includes('LearnerService')) return 'learner/1';
  return /ProposerService|PeerService/.test(path) ? 'proposer/1' : 'acceptor/1';
}
