/**
 * The cluster secret of roles that tests start without TLS. Importing this module makes the test's calls send the
 * secret, except calls to another cluster.
 */
import { showSecrets } from '#shared/rpc/keyring.ts';

export const SECRET = 'the-secret-of-this-test';

showSecrets(() => SECRET);
