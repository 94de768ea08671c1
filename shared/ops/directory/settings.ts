/** Generates the contents of `cluster.env`, each `member.env`, `connect.sh` and `hosts.txt`. */
import { isIP } from 'node:net';
import { join } from 'node:path';
import { parseEnv } from 'node:util';
import { listenUrls } from '#shared/process/config/values.ts';
import { isLoopback } from '#shared/rpc/loopback.ts';
import type { Files } from '../cert/keys.ts';
import { shellText } from '../text.ts';
import { UsageError } from '#shared/base/usage.ts';
import { formatHosts } from './hosts.ts';
import { formatMembers, hostOf, nameOf } from './members.ts';
import type { Member } from './record.ts';
import { OPERATOR } from './site.ts';
import type { Settings } from './site.ts';

export const SHARED_HEAD = '# The settings that all members share. After a change, run synodctl init again.\n';
const HEAD = '# Made by synodctl init from cluster.env, and written over each time.\n';
const ETCD_PORT = 2_379;
/**
 * Maximum number of learners on one host that get a default etcd port. The first uses 2379, the second 22379 and the
 * sixth 62379; 72379 is not a valid port.
 */
const STORES_MAX = 6;
/** These paths are relative to the member's directory, so they stay valid wherever it is copied. */
const TLS = { SYNOD_TLS_CA: 'ca.crt', SYNOD_TLS_CERT: 'tls.crt', SYNOD_TLS_KEY: 'tls.key' };

/**
 * Returns the text of an env file with these variables set. A variable whose value is undefined is removed. All other
 * lines are kept.
 */
export function withSettings(text: string, settings: Readonly<Record<string, string | undefined>>): string {
  let lines = text.trimEnd().split(/\r?\n/);
  for (const [name, value] of Object.entries(settings)) {
    const at = lines.findIndex((line) => line.startsWith(`${name}=`));
    lines = lines.filter((line) => !line.startsWith(`${name}=`));
    if (value !== undefined) lines.splice(at < 0 ? lines.length : at, 0, `${name}=${value}`);
  }
  return `${lines.join('\n')}\n`;
}

/**
 * Returns the files that are generated from `shared` (the text of `cluster.env`) and the members, by their paths
 * relative to `dir`. Throws UsageError for an invalid setting.
 */
export function deriveFiles(dir: string, shared: string, members: readonly Member[], hasTls: boolean): Files {
  const settings = parseEnv(shared) as Settings;
  const tls = hasTls ? TLS : {};
  const files: Record<string, string> = {};
  const stores: string[] = [];
  for (const member of members) {
    const store = placeStore(member, members, settings);
    if (store !== undefined) stores.push(store.SYNOD_ETCD_URL);
    files[join(nameOf(member), 'member.env')] = withSettings(HEAD + shared.replace(/^#.*\n/gm, ''), {
      // List the current proposers and learners. `SYNOD_ACCEPTORS` always names the original acceptors; once those are
      // gone, a member finds the current ones by asking these learners.
      SYNOD_PROPOSERS: formatMembers('proposer', members),
      SYNOD_LEARNERS: formatMembers('learner', members),
      SYNOD_ID: String(member.id),
      SYNOD_LISTEN: member.address.replace(/^.*(?=:)/, listenHost(member)),
      ...(member.zone !== undefined && { SYNOD_ZONE: member.zone }),
      ...(member.group !== undefined && { SYNOD_GROUP: member.group }),
      ...store,
      ...tls,
    });
  }
  const endpoints = [
    ...members.map(({ role, address }) => `${role}=${address}`),
    ...stores.map((url) => `store=${url.replace(/^https?:\/\//, '')}`),
  ];
  const { SYNOD_CLUSTER, SYNOD_TLS_ID, SYNOD_SECRET } = settings;
  const caller = { SYNOD_ENDPOINTS: endpoints.join(), SYNOD_SECRET: SYNOD_SECRET?.split(',')[0] };
  for (const name of ['console', OPERATOR])
    files[join(name, 'member.env')] = withSettings(HEAD, { SYNOD_CLUSTER, SYNOD_TLS_ID, ...caller, ...tls });
  const at = (name: string, file: string): string | undefined => (hasTls ? join(dir, name, file) : undefined);
  const forShell = Object.entries({
    ...caller,
    SYNOD_TLS_CA: at(OPERATOR, 'ca.crt'),
    SYNOD_TLS_CERT: at(OPERATOR, 'tls.crt'),
    SYNOD_TLS_KEY: at(OPERATOR, 'tls.key'),
    ETCDCTL_ENDPOINTS: stores
      .map((url) => (url.includes('://') ? url : `${hasTls ? 'https' : 'http'}://${url}`))
      .join(),
    ETCDCTL_CACERT: at('client', 'ca.crt'),
    ETCDCTL_CERT: at('client', 'tls.crt'),
    ETCDCTL_KEY: at('client', 'tls.key'),
  }).map(([name, value]) => (value === undefined ? `unset ${name}\n` : `export ${name}=${shellText(value)}\n`));
  return { ...files, 'connect.sh': HEAD + forShell.join(''), 'hosts.txt': formatHosts(members) };
}

/**
 * Returns the host that a member binds to. A member with a host name binds to all interfaces, because on Debian a
 * machine's own name resolves to a loopback address.
 */
function listenHost(member: Member): string {
  const host = hostOf(member);
  return isIP(host) === 0 && !isLoopback(host) ? '0.0.0.0' : member.address.replace(/:\d+$/, '');
}

/**
 * Returns the settings for where a learner serves the etcd API: those from `cluster.env`, or else the default port.
 * Returns undefined for other roles, and for learners beyond STORES_MAX on one host.
 */
function placeStore(
  member: Member,
  members: readonly Member[],
  { SYNOD_ETCD_LISTEN: listen, SYNOD_ETCD_URL: url }: Settings,
): { readonly SYNOD_ETCD_LISTEN: string; readonly SYNOD_ETCD_URL: string } | undefined {
  const nth = 1 + members.filter((each) => each.role === 'learner' && hostOf(each) === hostOf(member)).indexOf(member);
  if (nth === 0 || nth > STORES_MAX) return undefined;
  const own = member.address.replace(/:\d+$/, '');
  if (!listen) {
    const port = `${nth === 1 ? '' : nth}${ETCD_PORT}`;
    return { SYNOD_ETCD_LISTEN: `${listenHost(member)}:${port}`, SYNOD_ETCD_URL: url ?? `${own}:${port}` };
  }
  const from = 'SYNOD_ETCD_LISTEN of cluster.env';
  if (nth > 1) throw new UsageError(`${from} would be the same for two learners on ${own}: set it for each learner`);
  const { data: urls = [], error } = listenUrls({ describe: from }).safeParse(listen);
  const first = urls.find(({ host }) => !isLoopback(host)) ?? urls[0];
  if (first === undefined)
    throw new UsageError(`${from} ${error?.issues[0]?.message ?? ''}, not ${JSON.stringify(listen)}`);
  const host = /^(0\.0\.0\.0|\[?::\]?)$/.test(first.host) ? own : first.host;
  const scheme = first.scheme === undefined ? '' : `${first.scheme}://`;
  return { SYNOD_ETCD_LISTEN: listen, SYNOD_ETCD_URL: url ?? `${scheme}${host}:${first.port}` };
}
