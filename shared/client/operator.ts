/** The few calls of programs that are for operators: commands of `retention` and `stores`, and faults. */
import { showSecrets } from '../rpc/keyring.ts';
import { localClusters } from './local-clusters.ts';

/** While `run` lasts, calls to these addresses show the secret of this user's local cluster, or else that of SYNOD_SECRET. */
export async function asOperator<T>(addresses: readonly string[], run: () => Promise<T>): Promise<T> {
  const own = localClusters().find((cluster) => addresses.some((address) => cluster.addresses.includes(address)));
  const [to, secret] = own === undefined ? [addresses, process.env['SYNOD_SECRET']] : [own.addresses, own.secret];
  const hide = showSecrets((address) => (to.includes(address) && secret !== '' ? secret : undefined));
  try {
    return await run();
  } finally {
    hide();
  }
}
