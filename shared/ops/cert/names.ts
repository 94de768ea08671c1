/** Validates and normalizes the names in certificates: the cluster, the member or user, and a member's hosts. */
import { ID_MAX } from '#shared/process/config/values.ts';
import { isIP } from 'node:net';
import { UsageError } from '#shared/base/usage.ts';
import { ROLES } from '#shared/client/local-ports.ts';

const PEOPLE = ['operator', 'client', 'reader'] as const;

const FORMS =
  'acceptor/N, proposer/N or learner/N with a number from 1 to 65535, acceptor, proposer or learner for all members of a role, ' +
  'or operator/NAME, client/NAME, reader/NAME or tenant/STORE.NAME with 1 to 48 letters, digits, dots, dashes or underscores';

/**
 * Whether the path of a SPIFFE id names a member (`acceptor/3`) as opposed to a user (`operator/ann`). Throws
 * UsageError if it is neither.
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
 * Returns a cluster's SPIFFE trust domain, which is its id in lower case. Throws UsageError for an invalid id,
 * including one with a leading, trailing or doubled dot, which Go clients reject in a certificate.
 */
export function trustDomain(cluster: string): string {
  if (/^[A-Za-z0-9._-]{1,64}$/.test(cluster) && !cluster.split('.').includes('')) return cluster.toLowerCase();
  throw new UsageError(
    'the id of a cluster with certificates must be 1 to 64 letters, digits, dashes, underscores or single dots between them, ' +
      `not ${JSON.stringify(cluster)}`,
  );
}

const LABEL = '[a-z0-9_](?:[a-z0-9_-]{0,61}[a-z0-9_])?';
/** Matches a DNS name whose last label is not numeric. The first label may be `*`. */
const DNS_NAME = new RegExp(`^(?=.{1,253}$)(?:\\*\\.)?(?:${LABEL}\\.)*(?!\\d+$)${LABEL}$`);

/**
 * Normalizes hosts to the form used in certificates: lower case, without brackets or a trailing dot, and without
 * duplicates. Throws UsageError for an invalid host.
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
