/**
 * Creates a cluster's authority and its holders' certificates if they are missing, and renews certificates before they
 * expire.
 */
import { X509Certificate, createHash } from 'node:crypto';
import { SynodError } from '#shared/base/errors.ts';
import { DAY_MS } from '#shared/base/timing.ts';
import { idLine, serialLine } from '#shared/rpc/tls/revoked.ts';
import { AUTHORITY, distributeAuthority, isTrusted, parsePair, revokeCurrent, revokedLines } from './keys.ts';
import type { Files, Holder, Keys } from './keys.ts';
import { trustDomain, isMemberName } from './names.ts';
import { clusterOf, dayText, factsOf } from './read.ts';

/** A certificate is renewed when less than this remains of its validity. Milliseconds. */
const RENEW_MS = 120 * DAY_MS;

export interface Wanted {
  /** The id of the cluster. */
  readonly cluster: string;
  readonly holders: readonly Holder[];
  /**
   * The trust domain that the members are configured with. Set it if they may be running. Default: the authority's
   * trust domain.
   */
  readonly liveDomain?: string | undefined;
  /**
   * Whether to replace certificates signed by other authorities. By default they are kept, because the operator may
   * have installed them.
   */
  readonly replacesForeign?: boolean;
  /** How long new certificates are valid. Default: a year. */
  readonly days?: number | undefined;
}

/**
 * Issues each holder's certificate if it is missing, expiring, revoked, or lacks a host. If certificates exist but the
 * authority's key does not, the operator manages them, and none is changed.
 */
export async function provideCertificates(keys: Keys, wanted: Wanted, report: (line: string) => void): Promise<void> {
  const { cluster, holders, liveDomain } = wanted;
  const existing = new Map<Holder, Files>();
  for (const holder of holders) existing.set(holder, await keys.read(holder.name));
  if (![...existing.values()].some((files) => 'tls.crt' in files)) await provideAuthority(keys, cluster, report);
  await distributeAuthority(keys);
  const { 'ca.crt': ca, 'ca.key': key } = await keys.read(AUTHORITY);
  if (key === undefined) {
    report(`The certificates are neither changed nor renewed, because ${keys.where(AUTHORITY)} has no key.`);
    return;
  }
  const due: Holder[] = [];
  for (const [holder, files] of existing) {
    const old = parsePair(files);
    if (old === undefined || !isTrusted(files, ca)) {
      if (old === undefined || wanted.replacesForeign === true) due.push(holder);
      continue;
    }
    if (liveDomain === undefined && isOfEarlierCluster(old, holder, cluster)) await revokeCurrent(keys, holder.name);
    const revoked = await revokedLines(keys);
    const { id, hosts, until } = factsOf(old);
    if (revoked.has(idLine(id))) report(`Warning: ${holder.id} is revoked, so all members refuse it.`);
    const fits = id.endsWith(`/${holder.id}`) && holder.hosts.every((host) => hosts.includes(host));
    if (!fits || until.getTime() - Date.now() < RENEW_MS || revoked.has(serialLine(old.serialNumber)))
      due.push({ ...holder, hosts: [...holder.hosts, ...hosts] });
  }
  for (const [{ name, id }, made] of await issueCertificates(keys, { ...wanted, holders: due }))
    report(`${keys.where(name)}: a certificate for ${id}, valid until ${dayText(factsOf(made).until)}`);
}

/**
 * Whether a member's certificate was issued for a different cluster id. A restored cluster keeps the authority and its
 * trust domain, so that clients can keep their certificates. Only the organization in the subject then distinguishes
 * members of the old cluster from those of the new one.
 */
function isOfEarlierCluster({ subject }: X509Certificate, { id }: Holder, cluster: string): boolean {
  return isMemberName(id) && subject.endsWith(`\nCN=${id}`) && !subject.startsWith(`O=${trustDomain(cluster)}\n`);
}

/** Gives each holder a new key and certificate. Nothing is written unless all of them can be issued. */
export async function issueCertificates(keys: Keys, wanted: Wanted): Promise<Map<Holder, X509Certificate>> {
  const { cluster, holders, liveDomain, days } = wanted;
  if (holders.length === 0) return new Map();
  const { 'ca.crt': certificate, 'ca.key': key } = await keys.read(AUTHORITY);
  if (certificate === undefined || key === undefined)
    throw new SynodError(
      'NOT_FOUND',
      `${keys.where(AUTHORITY)} has no ${key === undefined ? 'ca.key' : 'ca.crt'}, which is needed to issue certificates`,
    );
  // Import lazily: the X.509 library is slow to load, and most calls issue nothing.
  const { issue } = await import('./authority.ts');
  const domain = liveDomain ?? authorityDomain({ 'ca.crt': certificate, 'ca.key': key }) ?? cluster;
  const pairs = [];
  for (const holder of holders) {
    const options = { cluster: domain, organisation: cluster, name: holder.id, hosts: holder.hosts, days };
    pairs.push({ holder, ...(await issue({ certificate, key }, options)) });
  }
  for (const pair of pairs)
    await keys.write(pair.holder.name, { 'ca.crt': certificate, 'tls.key': pair.key, 'tls.crt': pair.certificate });
  return new Map(pairs.map((pair) => [pair.holder, new X509Certificate(pair.certificate)]));
}

/**
 * Creates the authority unless a usable one exists. An existing one is kept even if it was made for another cluster,
 * because clients may have certificates that it signed.
 */
async function provideAuthority(keys: Keys, cluster: string, report: (line: string) => void): Promise<void> {
  const found = await keys.read(AUTHORITY);
  if (authorityDomain(found) !== undefined) return;
  const { 'ca.crt': certificate, 'ca.key': key } = found;
  if (key) {
    // Save the old key under another name. The operator may have put it there and have no other copy.
    const name = `replaced-${createHash('sha256').update(key).digest('hex').slice(0, 16)}`;
    await keys.write(AUTHORITY, { [`${name}.key`]: key, ...(certificate && { [`${name}.crt`]: certificate }) });
    report(`${keys.where(AUTHORITY)} had no usable authority, and gets one. Its old key is kept there as ${name}.key.`);
  }
  const { makeAuthority } = await import('./authority.ts');
  const made = await makeAuthority({ cluster });
  await keys.write(AUTHORITY, { 'ca.key': made.key, 'ca.crt': made.certificate });
}

function authorityDomain({ 'ca.crt': text = '', 'ca.key': key = '' }: Files): string | undefined {
  const certificate = parsePair({ 'tls.crt': text, 'tls.key': key });
  return certificate && clusterOf(certificate);
}

/**
 * Returns the value of the setting `tls.id` that matches an operator's certificate. Returns undefined if the default
 * matches, or if the certificate's id is not in Synod's format.
 *
 * The setting is needed when the trust domain differs from the cluster id: after a restore, or if cert-manager issued
 * the certificates before the id was generated.
 */
export function idFormOf(operator: Files, cluster: string): string | undefined {
  const certificate = parsePair(operator);
  if (certificate === undefined)
    throw new SynodError('FAILED_PRECONDITION', "the operator's tls.crt cannot be read, or does not fit its tls.key");
  const [, domain] = /^spiffe:\/\/([^/]+)\/operator(?:\/[^/]+)?$/.exec(factsOf(certificate).id) ?? [];
  return domain === undefined || domain === trustDomain(cluster) ? undefined : `spiffe://${domain}/{role}/{id}`;
}
