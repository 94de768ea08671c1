/** How members show one another who they are: with certificates, or on loopback with a generated secret. */
import type { Caller, Role } from '../wire/codec/header.ts';
import type { Rights } from '../wire/rights.ts';
import type { SecuredPages } from './admin.ts';
import type { HostPort } from '../process/config/values.ts';
import type { CallHead } from './guard.ts';
import type { ChannelOptions } from './link/channel.ts';
import type { ServeOptions } from './serve.ts';
import type { Identities } from './tls/identity.ts';

/** A role that serves; a client is no member. */
export type MemberRole = Exclude<Role, 'client'>;

export type Towards = Pick<ChannelOptions, 'headers' | 'secure' | 'portOffset' | 'isLoopbackOnly'>;

export interface Membership {
  /** Reads the cluster's own certificates. Undefined without TLS. */
  readonly identities?: Identities;
  /** For connections to a member. Without `id`, every member of the role is right. */
  readonly towards: (role: MemberRole, id: number | undefined) => Towards;
  /**
   * The caller, as far as its credential proves who it is. Throws PERMISSION_DENIED if it may not make this call. `rights`: default those of
   * the roles' own services.
   */
  readonly admit: (call: CallHead, rights?: Rights) => Caller | undefined;
  /** Where a role is served whose gRPC address is this one. */
  readonly ports: (listen: HostPort) => readonly ServedPort[];
  /** TLS of the admin pages; undefined: none. */
  readonly pages: SecuredPages | undefined;
  /** The role ends. */
  readonly close?: () => void;
}

export type ServedPort = Pick<ServeOptions, 'secured' | 'members'> & {
  readonly address: string;
  /** Default: as the role says. */
  readonly facing?: 'roles';
};
