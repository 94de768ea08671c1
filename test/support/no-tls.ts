import { SPIFFE_IDS } from '#shared/rpc/tls/identity.ts';

/** The settings of a role without TLS. */
export const NO_TLS = {
  'tls.cert': undefined,
  'tls.key': undefined,
  'tls.ca': undefined,
  'tls.clients.ca': undefined,
  'tls.clients': 'certificate',
  'tls.id': SPIFFE_IDS,
} as const;
