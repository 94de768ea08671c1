/** Identifies the caller: the header of every unary request between roles, and of the first frame of every stream (R7). */
import { SynodError, shortened } from '../../base/errors.ts';
import type { Header as WireHeader } from '../gen/synod/v1/common.ts';
import { checkProtocol, PROTOCOL } from '../protocol.ts';
import { bytesOf, hexOf, INCARNATION_BYTES, member, need, readEnum } from './fields.ts';

export type Role = 'proposer' | 'acceptor' | 'learner' | 'client';

/** Whoever is no member: it operates the cluster, uses it, or only looks at it. */
export type Person = 'operator' | 'client' | 'reader' | 'tenant';

/** Who calls, by its credential. */
export interface Caller {
  readonly role: Exclude<Role, 'client'> | Person;
  /** Of a member, unless the certificate is for all members of a role. */
  readonly id: number | undefined;
  /** For people: `operator ann`. */
  readonly name: string;
}

/** Whoever shows no credential. */
export const ANONYMOUS: Caller = { role: 'client', id: undefined, name: 'a client without a credential' };
/** Without TLS, the cluster's secret makes an operator, which also passes for any member. */
export const SECRET_HOLDER: Caller = { role: 'operator', id: undefined, name: "a holder of the cluster's secret" };

export interface Header {
  /** Empty if a client does not name it. */
  readonly cluster: string;
  /** 16 hex digits; empty if a client does not name it. */
  readonly configuration: string;
  /** The number of that configuration; undefined stands for the first. */
  readonly configurationNumber?: number;
  readonly role: Role;
  /** Starts at 1; 0 for a client. */
  readonly id: number;
  /** 16 hex digits that are new at each start of a proposer or a learner. Undefined for all others, and for a learner that names none. */
  readonly incarnation: string | undefined;
}

/** By their numbers on the wire. */
export const ROLES: readonly (Role | undefined)[] = [undefined, 'proposer', 'acceptor', 'learner', 'client'];

/** For calls that every member and every client may make. */
export const ANY_ROLE: readonly Role[] = ['client', 'proposer', 'acceptor', 'learner'];

export function writeRole(role: Role | undefined): WireHeader['role'] {
  return ROLES.indexOf(role) as WireHeader['role'];
}

/**
 * The header for promises, votes and reads in a configuration (R17). Undefined: the first one, whose id the header has already.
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

/** Reads the header of a role. Throws FAILED_PRECONDITION for a member with another protocol number. */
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
   * The acceptors have been changed, so the settings no longer decide who they are, and any configuration may be named. Never for
   * promises, votes and reads, which belong to one configuration (R17).
   */
  readonly hasChanged?: boolean;
}

/** The header of a client that sent none, or named no role: clients may do so. */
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
 * Refuses another cluster, another configuration (R7), roles that may not call this method, and a member that its credential does not
 * name. Roles must name cluster and configuration; a client's are checked only if they are given.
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
  // Members may also ask what everybody may ask, and name nothing then.
  if (isMember || role === 'client') return;
  throw new SynodError(
    'PERMISSION_DENIED',
    `the message names ${role} ${id} as its sender, and comes from ${caller.name}`,
  ).because('other-sender');
}
