/** How a role shows that it is a member, by its settings. */
import type { Log } from '../ports/telemetry.ts';
import type { Header } from '../wire/codec/header.ts';
import type { Membership } from './membership.ts';
import { MembershipSecret } from './membership-secret.ts';
import type { Metrics } from './telemetry/metrics.ts';
import { TlsMembership, usesTls } from './tls/membership.ts';
import type { TlsConfig } from './tls/membership.ts';

export interface MembershipConfig extends Partial<TlsConfig> {
  readonly secret: readonly string[] | undefined;
}

/** `onRenewed`: there are new certificates for new connections. Throws SynodError if the settings or the files cannot be used. */
export function membershipOf(
  config: MembershipConfig,
  self: Header,
  metrics: Metrics,
  log: Log,
  onRenewed: () => void,
): Membership {
  const tls = usesTls(config) ? new TlsMembership(config, { self, log, onRenewed }) : undefined;
  exposeExpiry(metrics, () => tls?.certificates.expiresAt ?? 0);
  if (tls !== undefined) return tls;
  const secret = new MembershipSecret(config.secret);
  const risk = secret.isRequired
    ? 'without TLS, whoever can read the network can act as a member of the cluster, and everybody is an operator'
    : 'whoever reaches this port can act as a member of the cluster: give all members the same secret (secret), or certificates (tls.cert)';
  log.warn({}, risk);
  return secret;
}

/** `expiresAt`: milliseconds since 1970. */
export function exposeExpiry(metrics: Metrics, expiresAt: () => number): void {
  metrics.gaugeOf(
    `synod_${metrics.role}_certificate_expiry_timestamp_seconds`,
    'When the certificate of this process, or an authority above it, expires, in seconds since 1970; 0 without TLS',
    () => expiresAt() / 1_000,
  );
}
