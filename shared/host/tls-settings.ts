/** What a role needs to show its certificate, and to know those of others. */
import { SPIFFE_IDS, isIdForm } from '../rpc/tls/identity.ts';
import { choice, optional, setting, text } from '../process/config/values.ts';

const file = (describe: string) => optional(text({ describe, form: 'FILE' }));

/** Settings of every role. */
export const tlsSettings = {
  'tls.cert': file('the certificate of this process, in PEM; with tls.key and tls.ca, it turns TLS on'),
  'tls.key': file('the private key of the certificate'),
  'tls.ca': file('the authorities that sign the certificates of members'),
  'tls.clients.ca': file('the authorities that sign the certificates of clients and operators (default: tls.ca)'),
  'tls.clients': choice(['certificate', 'anybody'], {
    describe: 'whether clients must show a certificate, or anybody may propose and read',
    default: 'certificate',
  }),
  'tls.id': setting(
    'SPIFFE',
    { describe: 'what the SPIFFE ids in certificates look like', default: SPIFFE_IDS },
    (given) =>
      isIdForm(given)
        ? { value: given }
        : { must: `must be an id with {role}, and {id} and {cluster} where they are needed, such as ${SPIFFE_IDS}` },
  ),
};
