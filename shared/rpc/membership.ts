/** How members authenticate one another: with TLS certificates, or on loopback with a generated secret. */
import type { Caller, Role } from '#shared/wire/codec/header.ts';
import type { Rights } from '#shared/wire/rights.ts';
import type { SecuredPages } from './admin.ts';
import type { HostPort } from '#shared/process/config/values.ts';
import type { CallHead } from './guard.ts';
import type { ChannelOptions } from './link/channel.ts';
import type { ServeOptions } from './serve.ts';
import type { Identities } from './tls/identity.ts';

/** The role of a cluster member: acceptor, proposer or learner. */
export type MemberRole = Exclude<Role, 'client'>;

export type Towards = Pick<ChannelOptions, 'headers' | 'secure' | 'portOffset' | 'isLoopbackOnly'>;

export interface Membership {
  /** The parser for the identities in the cluster's certificates. Undefined without TLS. */
  readonly identities?: Identities;
  /**
   * Returns the channel options for connecting to a member. If `id` is undefined, any member of that role is accepted.
   */
  readonly towards: (role: MemberRole, id: number | undefined) => Towards;
  /**
   * Authorizes a call, and returns the caller that its credential identifies. Throws PERMISSION_DENIED if the call is
   * not allowed. `rights` defaults to the permissions of the roles' own services.
   */
  readonly admit: (call: CallHead, rights?: Rights) => Caller | undefined;
  /** Returns the ports to open for a role's gRPC address. With TLS, members have a second port. */
  readonly ports: (listen: HostPort) => readonly ServedPort[];
  /** The TLS settings of the admin HTTP endpoints. Undefined without TLS. */
  readonly pages: SecuredPages | undefined;
  /** Stops background work, such as rereading certificates. Called when the role stops. */
  readonly close?: () => void;
}

export type ServedPort = Pick<ServeOptions, 'secured' | 'members'> & {
  readonly address: string;
  /** Set for a port that only members use. Otherwise the role's own `facing` applies. */
  readonly facing?: 'roles';
};
