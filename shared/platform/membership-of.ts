/** How a role shows that it is a member, by its settings. */
import { SynodError } from '../base/errors.ts';
import type { Log } from '../ports/telemetry.ts';
import type { Header } from '../wire/codec/header.ts';
import type { Membership } from './membership.ts';
import { MembershipSecret } from './membership-secret.ts';
import type { Metrics } from './telemetry/metrics.ts';
import { TlsMembership, usesTls } from './tls/membership.ts';
import type { TlsConfig } from './tls/membership.ts';

export interface MembershipConfig extends Partial<TlsConfig> {
  readonly secret: string | undefined;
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
  if (config.secret !== undefined) return new MembershipSecret(config.secret);
  throw new SynodError(
    'FAILED_PRECONDITION',
    'this member has no credential. Run synodctl init, and start it with the settings that init writes; or give it tls.cert, tls.key and tls.ca',
  );
}

/** `expiresAt`: milliseconds since 1970. */
export function exposeExpiry(metrics: Metrics, expiresAt: () => number): void {
  metrics.gaugeOf(
    `synod_${metrics.role}_certificate_expiry_timestamp_seconds`,
    'When the certificate of this process, or an authority above it, expires, in seconds since 1970; 0 without TLS',
    () => expiresAt() / 1_000,
  );
}
