/** The secret of the roles that tests start without TLS. A test that imports it shows it with its calls, unless they are to another cluster. */
import { showSecrets } from '../../shared/rpc/keyring.ts';

export const SECRET = 'the-secret-of-this-test';

showSecrets(() => SECRET);
