/** Tells from the address that a caller dialled (`:authority`) whether it meant this machine. */
import { hostname } from 'node:os';

const firstLabel = (name: string): string => name.toLowerCase().replace(/\..*/, '');

/** Whether it names this machine, and so no balancer. `localAddress`: where the connection arrived. */
export function namesThisHost(authority: string, localAddress = '', ownName = hostname()): boolean {
  const host = authority.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1');
  if (host === localAddress.replace(/^::ffff:/, '') || host === '::1' || host.startsWith('127.')) return true;
  return ['localhost', firstLabel(ownName)].includes(firstLabel(host));
}
