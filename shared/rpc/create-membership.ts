/**
 * Chooses from the settings how a role authenticates as a member: with TLS certificates or with the cluster's secret.
 */
import { isIP } from 'node:net';
import { SynodError } from '#shared/base/errors.ts';
import type { Log } from '#shared/base/log.ts';
import type { Header } from '#shared/wire/codec/header.ts';
import { hostPortText, isFixed } from '#shared/process/config/values.ts';
import type { HostPort, MemberList } from '#shared/process/config/values.ts';
import { hostOf, isLoopback } from './loopback.ts';
import type { Membership } from './membership.ts';
import { MembershipSecret } from './membership-secret.ts';
import type { Metrics } from '#shared/process/telemetry/metrics.ts';
import { TlsMembership, usesTls } from './tls/membership.ts';
import type { TlsConfig } from './tls/membership.ts';

export interface MembershipConfig extends Partial<TlsConfig> {
  readonly secret: string | undefined;
  readonly listen: HostPort;
  readonly http: HostPort | undefined;
  readonly acceptors?: MemberList;
  readonly proposers?: MemberList | undefined;
  readonly learners?: MemberList | undefined;
}

const GET_CREDENTIAL =
  'Run synodctl init, and start the member with the settings that it writes; or give it tls.cert, tls.key and tls.ca of your own (docs/run/security.md)';

/**
 * Creates the role's `Membership`. `onRenewed` is called when new certificates have been loaded. Throws SynodError if
 * the settings or files are unusable.
 */
export function createMembership(
  config: MembershipConfig,
  self: Header,
  metrics: Metrics,
  log: Log,
  onRenewed: () => void,
): Membership {
  const tls = usesTls(config) ? new TlsMembership(config, { self, log, onRenewed }) : undefined;
  exposeExpiry(metrics, () => tls?.certificates.expiresAt ?? 0);
  if (tls !== undefined) return tls;
  const beyond = beyondLoopback(config);
  if (beyond !== undefined)
    throw new SynodError('FAILED_PRECONDITION', `beyond loopback a member needs TLS, and ${beyond}. ${GET_CREDENTIAL}`);
  if (config.secret === undefined)
    throw new SynodError('FAILED_PRECONDITION', `this member has no credential. ${GET_CREDENTIAL}`);
  return new MembershipSecret(config.secret);
}

/**
 * Describes the first setting with a non-loopback address, if there is one. Host names of other members are not checked
 * here, but on each connection.
 */
function beyondLoopback(config: MembershipConfig): string | undefined {
  for (const name of ['listen', 'http'] as const) {
    const at = config[name];
    if (at !== undefined && !isLoopback(at.host)) return `${name} is ${hostPortText(at)}`;
  }
  for (const name of ['acceptors', 'proposers', 'learners'] as const) {
    const list = config[name];
    const addresses = list !== undefined && isFixed(list) ? [...list.values()] : [];
    const far = addresses.find((address) => isIP(hostOf(address)) !== 0 && !isLoopback(hostOf(address)));
    if (far !== undefined) return `${name} has ${far}`;
  }
  return undefined;
}

/** Registers the metric for certificate expiry. `expiresAt` returns milliseconds since 1970. */
export function exposeExpiry(metrics: Metrics, expiresAt: () => number): void {
  metrics.gaugeOf(
    `synod_${metrics.role}_certificate_expiry_timestamp_seconds`,
    'When the certificate of this process, or an authority above it, expires, in seconds since 1970; 0 without TLS',
    () => expiresAt() / 1_000,
  );
}
