/** The authority of a cluster and the certificates of its holders: made where they are missing, and renewed before they expire. */
import { X509Certificate, createHash, createPrivateKey } from 'node:crypto';
import { SynodError, messageOf } from '../../../shared/base/errors.ts';
import { DAY_MS, clusterOf, dayText, factsOf } from '../../../shared/ops/cert/read.ts';
import { isSignedBy } from '../../../shared/rpc/tls/chain.ts';
import type { InitRecord } from '../../../shared/ops/init.ts';
import { issue, makeAuthority } from '../../../shared/ops/cert/authority.ts';
import type { Pair } from '../../../shared/ops/cert/authority.ts';
import { domainOf } from '../../../shared/ops/cert/names.ts';
import { AUTHORITY } from './site.ts';
import type { Files, Holder, Site } from './site.ts';

/** A certificate with less time left is renewed. Milliseconds. */
const RENEW_MS = 120 * DAY_MS;

/** Leaves all certificates alone if there are some and no authority: those are the operator's own. */
export async function provideCertificates(site: Site, record: InitRecord, say: (line: string) => void): Promise<void> {
  const held = new Map<Holder, Files>();
  for (const holder of site.holders) held.set(holder, await site.read(holder.name));
  const found = await site.read(AUTHORITY);
  if (found['ca.key'] === undefined && [...held.values()].some((files) => 'tls.crt' in files)) {
    say(`The certificates are neither changed nor renewed, because ${site.where(AUTHORITY)} has no key.`);
    return;
  }
  const authority = await authorityOf(site, record, found, say);
  const signer = new X509Certificate(authority.certificate);
  for (const [holder, files] of held) {
    const old = certificateIn(files);
    const isOurs = old !== undefined && isSignedBy(old, signer);
    // The operator is replacing the authority.
    if (old !== undefined && !isOurs && record.isFinished === true) continue;
    // It has the lines of what is revoked.
    if (files['ca.crt'] !== authority.certificate) await site.write(holder.name, { 'ca.crt': authority.certificate });
    if (isOurs && isFit(old, holder)) continue;
    const hosts = [...holder.hosts, ...(old === undefined ? [] : factsOf(old).hosts)];
    const made = await issue(authority, { cluster: record.cluster, name: holder.id, hosts });
    await site.write(holder.name, { 'tls.key': made.key, 'tls.crt': made.certificate });
    const { until } = factsOf(new X509Certificate(made.certificate));
    say(`${site.where(holder.name)}: a certificate for ${holder.id}, valid until ${dayText(until)}`);
  }
}

/** An authority names its cluster, so one for an id that was corrected or reset is replaced. */
async function authorityOf(
  site: Site,
  { cluster, isFinished }: InitRecord,
  found: Files,
  say: (line: string) => void,
): Promise<Pair> {
  const { 'ca.crt': certificate, 'ca.key': key } = found;
  // For a cluster that runs, `issue` says what is wrong with it.
  if (certificate && key && (isFinished === true || isFor({ certificate, key }, cluster))) return { certificate, key };
  if (key) {
    // The operator may have put it there, and have no other copy.
    const name = `replaced-${createHash('sha256').update(key).digest('hex').slice(0, 16)}`;
    await site.write(AUTHORITY, { [`${name}.key`]: key, ...(certificate && { [`${name}.crt`]: certificate }) });
    say(
      `${site.where(AUTHORITY)} had no authority for this cluster, and gets one. Its old key is kept there as ${name}.key.`,
    );
  }
  const made = await makeAuthority({ cluster });
  await site.write(AUTHORITY, { 'ca.key': made.key, 'ca.crt': made.certificate });
  return made;
}

function isFor(authority: Pair, cluster: string): boolean {
  const certificate = certificateIn({ 'tls.crt': authority.certificate, 'tls.key': authority.key });
  return certificate !== undefined && clusterOf(certificate) === domainOf(cluster);
}

/** Undefined unless the key fits, which it does not after a crash between the two files. */
function certificateIn({ 'tls.crt': text = '', 'tls.key': key = '' }: Files): X509Certificate | undefined {
  try {
    const certificate = new X509Certificate(text);
    return certificate.checkPrivateKey(createPrivateKey(key)) ? certificate : undefined;
  } catch {
    return undefined;
  }
}

function isFit(certificate: X509Certificate, holder: Holder): boolean {
  const { id, hosts, until } = factsOf(certificate);
  const isDue = until.getTime() - Date.now() < RENEW_MS;
  return !isDue && id.endsWith(`/${holder.id}`) && holder.hosts.every((host) => hosts.includes(host));
}

/**
 * The setting `tls.id` that fits an operator's certificate; undefined where the default does, or its id has a form of its own.
 * cert-manager, for one, issues certificates before the id of the cluster is drawn, so they name another trust domain.
 */
export function idFormOf(operator: Files, cluster: string): string | undefined {
  let id: string;
  try {
    ({ id } = factsOf(new X509Certificate(operator['tls.crt'] ?? '')));
  } catch (error) {
    throw new SynodError('FAILED_PRECONDITION', `the operator's tls.crt cannot be read: ${messageOf(error)}`);
  }
  const [, domain] = /^spiffe:\/\/([^/]+)\/operator(?:\/[^/]+)?$/.exec(id) ?? [];
  return domain === undefined || domain === domainOf(cluster) ? undefined : `spiffe://${domain}/{role}/{id}`;
}
