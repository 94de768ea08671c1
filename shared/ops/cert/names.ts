/** What certificates are made for: a cluster, a member or a person of it, and the hosts of a member. */
import { ID_MAX } from '../../process/config/values.ts';
import { isIP } from 'node:net';
import { UsageError } from '../usage.ts';
import { ROLES } from '../../client/local-ports.ts';

const PEOPLE = ['operator', 'client', 'reader'] as const;

const FORMS =
  'acceptor/N, proposer/N or learner/N with a number from 1 to 65535, acceptor, proposer or learner for all members of a role, ' +
  'or operator/NAME, client/NAME, reader/NAME or tenant/STORE.NAME with 1 to 48 letters, digits, dots, dashes or underscores';

/**
 * Whether the path of an id, such as `acceptor/3` or `operator/ann`, is that of a member. Throws UsageError for what is
 * no such path.
 */
export function isMemberName(name: string): boolean {
  const [role, id, ...more] = name.split('/');
  const isMember = ROLES.some((each) => each === role);
  const isPerson = PEOPLE.some((each) => each === role);
  const fits = isMember
    ? id === undefined || (/^[1-9]\d{0,4}$/.test(id) && Number(id) <= ID_MAX)
    : (isPerson || (role === 'tenant' && /^[a-z][a-z0-9-]*\../.test(id ?? ''))) &&
      /^(?!\.\.?$)[A-Za-z0-9._-]{1,48}$/.test(id ?? '');
  if (fits && more.length === 0) return isMember;
  throw new UsageError(`a certificate can be for ${FORMS}, not for ${JSON.stringify(name)}`);
}

/**
 * The trust domain of a cluster: its id in lower case. Throws UsageError for what is no id, and for one with a dot too
 * many, which clients in Go would not read in a certificate.
 */
export function trustDomain(cluster: string): string {
  if (/^[A-Za-z0-9._-]{1,64}$/.test(cluster) && !cluster.split('.').includes('')) return cluster.toLowerCase();
  throw new UsageError(
    'the id of a cluster with certificates must be 1 to 64 letters, digits, dashes, underscores or single dots between them, ' +
      `not ${JSON.stringify(cluster)}`,
  );
}

const LABEL = '[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?';
/** A name in DNS whose last part is no number; its first part may be `*`. */
const DNS_NAME = new RegExp(`^(?=.{1,253}$)(?:\\*\\.)?(?:${LABEL}\\.)*(?!\\d+$)${LABEL}$`);

/**
 * Hosts as certificates have them: in lower case, without brackets or a last dot, each once. Throws UsageError for what
 * is no host.
 */
export function normalizeHosts(given: readonly string[]): string[] {
  const hosts = given.map((each) => {
    const host = each.toLowerCase().replace(/^\[(.*)\]$/, '$1');
    if (isIP(host) !== 0 && !host.includes('%')) return ipText(host);
    const name = host.replace(/\.$/, '');
    if (DNS_NAME.test(name)) return name;
    const why = /:\d+$/.test(host) ? ': certificates have no ports' : '';
    throw new UsageError(
      `a host must be a name such as acceptor-1.example.com or an IP address, not ${JSON.stringify(each)}${why}`,
    );
  });
  return [...new Set(hosts)];
}

/** An IP address in its shortest form. */
export function ipText(ip: string): string {
  return isIP(ip) === 6 ? new URL(`http://[${ip}]`).hostname.slice(1, -1) : ip;
}

/** The bytes of an IP address: 4 or 16. */
export function ipBytes(ip: string): Uint8Array {
  if (isIP(ip) === 4) return Uint8Array.from(ip.split('.'), Number);
  const sides = ipText(ip).split('::');
  const [head = [], tail = []] = sides.map((side) => side.split(':').filter((group) => group !== ''));
  const zeros = Array.from({ length: 8 - head.length - tail.length }, () => '0');
  const groups = [...head, ...zeros, ...tail].map((group) => parseInt(group, 16));
  return Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 0xff]));
}
