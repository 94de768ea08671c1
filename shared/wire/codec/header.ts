/** Identifies the caller: the header of every unary request between roles, and of the first frame of every stream (R7). */
import { SynodError, shortened } from '#shared/base/errors.ts';
import type { Header as WireHeader } from '../gen/synod/v1/common.ts';
import { checkProtocol, PROTOCOL } from '../protocol.ts';
import { bytesOf, hexOf, INCARNATION_BYTES, member, need, readEnum } from './fields.ts';

export type Role = 'proposer' | 'acceptor' | 'learner' | 'client';

/** The roles of callers that are not members of the cluster. */
export type Person = 'operator' | 'client' | 'reader' | 'tenant';

/** A caller, as identified by its credential. */
export interface Caller {
  readonly role: Exclude<Role, 'client'> | Person;
  /** The member's id. Undefined for other callers, and for a certificate shared by all members of a role. */
  readonly id: number | undefined;
  /** A human-readable name, such as `operator ann`. */
  readonly name: string;
}

/** The caller of a request without a credential. */
export const ANONYMOUS: Caller = { role: 'client', id: undefined, name: 'a client without a credential' };
/**
 * The caller that presents the cluster's secret, which is used without TLS. It counts as an operator, and may also act
 * as any member.
 */
export const SECRET_HOLDER: Caller = { role: 'operator', id: undefined, name: "a holder of the cluster's secret" };

export interface Header {
  /** The cluster's id. A client may leave it empty. */
  readonly cluster: string;
  /** The configuration's id, 16 hex digits. A client may leave it empty. */
  readonly configuration: string;
  /** The configuration's number; undefined means the first. */
  readonly configurationNumber?: number;
  readonly role: Role;
  /** The sender's id within its role, counted from 1; 0 for a client. */
  readonly id: number;
  /**
   * 16 hex digits that are new for each start of a proposer or learner. Undefined for other roles, and for a learner
   * that sends none.
   */
  readonly incarnation: string | undefined;
}

/** Roles, indexed by their enum value. */
export const ROLES: readonly (Role | undefined)[] = [undefined, 'proposer', 'acceptor', 'learner', 'client'];

/** For calls that every member and every client may make. */
export const ANY_ROLE: readonly Role[] = ['client', 'proposer', 'acceptor', 'learner'];

export function writeRole(role: Role | undefined): WireHeader['role'] {
  return ROLES.indexOf(role) as WireHeader['role'];
}

/**
 * Returns the header with the id and number of a configuration, for messages that are valid only in that one (R17).
 * Undefined means the first configuration, whose id `header` already has.
 */
export function headerIn(
  header: Header,
  configuration: { readonly id: string; readonly number: number } | undefined,
): Header {
  const { id = header.configuration, number = 1 } = configuration ?? {};
  return { ...header, configuration: id, configurationNumber: number };
}

export function writeHeader(header: Header): WireHeader {
  const { cluster, configuration, role, id, incarnation } = header;
  return {
    cluster,
    configuration:
      configuration === '' ? new Uint8Array(0) : bytesOf(configuration, INCARNATION_BYTES, 'configuration'),
    ...numberOf(header),
    role: writeRole(role),
    id,
    incarnation: incarnation === undefined ? new Uint8Array(0) : bytesOf(incarnation, INCARNATION_BYTES, 'incarnation'),
    ...(role !== 'client' && { protocol: PROTOCOL }),
  };
}

/**
 * Validates a header that must be present and name a role. Throws FAILED_PRECONDITION for a member with a different
 * protocol version.
 */
export function readHeader(wire: WireHeader | undefined): Header {
  const { cluster, configuration, role, id, incarnation, protocol } = need(wire, 'header');
  const name = readEnum(ROLES, role, 'header.role');
  if (name === 'client')
    return { cluster, configuration: readConfiguration(configuration), role: name, id, incarnation: undefined };
  checkProtocol(name, id, protocol);
  const hasIncarnation = name === 'proposer' || (name === 'learner' && incarnation.length > 0);
  return {
    cluster,
    configuration: readConfiguration(configuration),
    ...numberOf(wire),
    role: name,
    id: member(id, 'header.id'),
    incarnation: hasIncarnation ? hexOf(incarnation, INCARNATION_BYTES, 'header.incarnation') : undefined,
  };
}

function numberOf(header: Pick<WireHeader, 'configurationNumber'> | undefined): Pick<Header, 'configurationNumber'> {
  return header?.configurationNumber === undefined ? {} : { configurationNumber: header.configurationNumber };
}

function readConfiguration(bytes: Uint8Array): string {
  return bytes.length === 0 ? '' : hexOf(bytes, INCARNATION_BYTES, 'header.configuration');
}

/** The identity of this member, against which headers are checked. */
export interface Expected {
  readonly cluster: string;
  readonly configuration: string;
  /**
   * If true, a header may name any configuration. Use it once a reconfiguration may have made the settings outdated,
   * but never for promises, votes and reads, which are valid in only one configuration (R17).
   */
  readonly hasChanged?: boolean;
}

/** Like `readHeader`, but a missing header or role is allowed, and means that the caller is a client. */
export function readClientHeader(wire: WireHeader | undefined): Header {
  if (wire === undefined || wire.role === 0)
    return {
      cluster: wire?.cluster ?? '',
      configuration: wire === undefined ? '' : readConfiguration(wire.configuration),
      role: 'client',
      id: 0,
      incarnation: undefined,
    };
  return readHeader(wire);
}

const FIRST_CLUSTER =
  '. Without that setting, a client stays with the first cluster that answered: if that was restored or made anew, connect again';

/**
 * Throws if the header names a different cluster or configuration (R7), a role that is not in `roles`, or a member that
 * does not match the caller's credential. Members must name cluster and configuration; a client's are checked only if
 * it gives them.
 */
export function checkHeader(
  header: Header,
  expected: Expected,
  roles: readonly Role[],
  { caller }: { readonly caller: Caller | undefined },
): Header {
  const { cluster, configuration, role } = header;
  if (caller !== undefined) checkCaller(header, caller);
  if (!roles.includes(role))
    throw new SynodError('FAILED_PRECONDITION', `a ${role} called what is for a ${roles.join(' or a ')}`);
  const free = role === 'client';
  if (cluster !== expected.cluster && !(free && cluster === ''))
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the message is for cluster ${JSON.stringify(shortened(cluster, 100))}, and this is ${JSON.stringify(expected.cluster)}: check the endpoints and the cluster setting${free ? FIRST_CLUSTER : ''}`,
    ).because('other-cluster');
  if (configuration !== expected.configuration && !(free && configuration === '') && expected.hasChanged !== true)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `the message is for configuration ${configuration === '' ? '(none)' : configuration}, and this is ${expected.configuration}: all members need the same acceptors and quorums`,
    ).because('other-configuration');
  return header;
}

function checkCaller({ role, id }: Header, caller: Caller): void {
  const isMember = caller === SECRET_HOLDER || (caller.role === role && (caller.id ?? id) === id);
  // Any caller may send a client's header. Members do so for the calls that are open to clients.
  if (isMember || role === 'client') return;
  throw new SynodError(
    'PERMISSION_DENIED',
    `the message names ${role} ${id} as its sender, and comes from ${caller.name}`,
  ).because('other-sender');
}
