/** `synodctl cert init|issue|revoke|show`: certificates for the members of a cluster, and for people and applications that use it. */
import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '../../../shared/base/errors.ts';
import { isSignedBy } from '../../../shared/rpc/tls/chain.ts';
import { idLine, serialLine } from '../../../shared/rpc/tls/revoked.ts';
import { makeFolder } from '../../../shared/process/files.ts';
import { writing } from '../../../shared/ops/cert/key-directory.ts';
import type { KeyDirectory } from '../../../shared/ops/cert/key-directory.ts';
import { AUTHORITY, holderFor, revoke, revokedLines } from '../../../shared/ops/cert/keys.ts';
import type { Holder } from '../../../shared/ops/cert/keys.ts';
import { issueCertificates, provideCertificates } from '../../../shared/ops/cert/provide.ts';
import { ClusterDirectory } from '../../../shared/ops/directory/directory.ts';
import { holderOf, parseMembers } from '../../../shared/ops/directory/members.ts';
import { inspect } from '../../../shared/ops/cert/inspect.ts';
import type { Report } from '../../../shared/ops/cert/inspect.ts';
import { trustDomain, normalizeHosts, isMemberName } from '../../../shared/ops/cert/names.ts';
import { certificatesIn, clusterOf, dayText, factsOf } from '../../../shared/ops/cert/read.ts';
import { parseNumber } from '../context.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';
import { ROLES } from '../../../shared/client/local-ports.ts';
import { table } from '../../../shared/ops/table.ts';
import { showLine } from '../../../shared/ops/text.ts';

export interface CertOptions {
  readonly dir?: string;
  readonly cluster?: string;
  readonly acceptors?: string;
  readonly proposers?: string;
  readonly learners?: string;
  readonly hosts?: string;
  readonly days?: string;
  readonly file?: string;
  readonly json?: boolean;
}

/** A little less than the life of an authority, which is made before them. */
const DAYS_MAX = 3_649;
const FILES = ['ca.crt', 'ca.key', 'tls.crt', 'tls.key'];

/** Makes an authority and the certificates of all members that are listed, of an operator and of a client. Never writes over a file. */
export async function initCertificates(options: CertOptions, io: Io): Promise<number> {
  const { cluster } = options;
  const keys = openKeys(options);
  if (cluster === undefined)
    throw new UsageError('--cluster ID is needed: the id of the cluster, as its members have it');
  trustDomain(cluster);
  const days = daysOf(options);
  const holders = [...listedMembers(options), holderFor('operator/admin'), holderFor('client/app')];
  const names = [AUTHORITY, ...holders.map(({ name }) => name)];
  const paths = names.flatMap((name) => FILES.map((file) => join(keys.where(name), file)));
  const taken = paths.find((path) => existsSync(path));
  if (taken !== undefined)
    throw new SynodError(
      'ALREADY_EXISTS',
      `${taken} is there already, and nothing is written over: renew or add certificates with synodctl cert issue, or give another --dir for a new authority`,
    );
  writing(keys.dir, () => makeFolder(keys.dir));
  await provideCertificates(keys, { cluster, holders, days }, () => undefined);
  show(keys, names, options, io);
  if (options.json === true) return EXIT.ok;
  io.out('');
  io.out('Give each its own directory, and name the files in SYNOD_TLS_CA, SYNOD_TLS_CERT and SYNOD_TLS_KEY.');
  io.out(
    showLine(
      `${join(keys.where(AUTHORITY), 'ca.key')} signs certificates for the whole cluster: keep it away from the members.`,
    ),
  );
  return EXIT.ok;
}

/** Makes certificates by the authority in a directory. One that is there is renewed, and keeps its hosts unless others are given. */
export async function issueNamed(ids: readonly string[], options: CertOptions, io: Io): Promise<number> {
  const keys = openKeys(options);
  const days = daysOf(options);
  const hosts =
    options.hosts === undefined ? undefined : normalizeHosts(options.hosts.split(',').map((each) => each.trim()));
  const person = ids.find((id) => !isMemberName(id));
  if (person !== undefined && hosts !== undefined)
    throw new UsageError(`--hosts is only for members, and ${person} is none: make its certificate without`);
  const { domain, authority, caFile } = readAuthority(keys);
  const revoked = await revokedLines(keys);
  const barred = ids.map((id) => idLine(`spiffe://${domain}/${id}`)).find((line) => revoked.has(line));
  if (barred !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${caFile} has the line "${barred}", so nobody would take a new certificate: choose another name or number`,
    );
  const holders = ids.map((id) => findHolder(keys, id, hosts));
  const cluster = (keys instanceof ClusterDirectory ? keys.record?.cluster : undefined) ?? domain;
  const made = await issueCertificates(keys, { cluster, holders, days });
  show(
    keys,
    holders.map(({ name }) => name),
    options,
    io,
  );
  if (options.json !== true && [...made.values()].some(({ validTo }) => validTo === authority.validTo))
    io.out('They are valid only as long as the authority: make another authority before it ends.');
  return EXIT.ok;
}

/** Revokes all certificates of these names, and the one in `--file`. That holds wherever `ca.crt` is copied afterwards. */
export async function revokeNamed(ids: readonly string[], options: CertOptions, io: Io): Promise<number> {
  const { file } = options;
  const keys = openKeys(options);
  if (ids.length === 0 && file === undefined)
    throw new UsageError('nothing to revoke: give a name such as acceptor/3, or a certificate with --file');
  const role = ids.find((id) => isMemberName(id) && !id.includes('/'));
  if (role !== undefined)
    throw new UsageError(
      `all ${role}s share that name, so a renewed certificate would be refused, too: keep a copy of the old one, renew it everywhere, restart the ${role}s, and revoke the copy with --file`,
    );
  const { domain, caFile } = readAuthority(keys);
  const lines = ids.map((id) => idLine(`spiffe://${domain}/${id}`));
  if (file !== undefined) lines.push(serialLine(serialOf(file, caFile)));
  await revoke(keys, lines);
  for (const line of lines) io.out(line);
  // A name that is mistyped would revoke nothing.
  for (const id of ids.filter((each) => !keys.found().some((holder) => holder.id === each)))
    io.err(
      showLine(
        `synodctl: ${keys.dir} has no certificate for ${id}: check the name, and delete its line from ca.crt if it is wrong. This does not revoke a certificate that a whole role shares`,
      ),
    );
  io.out(
    showLine(
      `Copy ${caFile} to all members, clients and operators that read another file. Each uses it within 5 seconds.`,
    ),
  );
  return EXIT.ok;
}

/** The holder that gets a new certificate for this id. Throws if its directory has the files of somebody else. */
function findHolder(keys: KeyDirectory, id: string, hosts: readonly string[] | undefined): Holder {
  const [found, usual] = [keys.found(), holderFor(id)];
  const own = found.find(({ name }) => name === usual.name) ?? found.find((each) => each.id === id);
  if (own !== undefined && own.id !== id)
    throw new SynodError(
      'ALREADY_EXISTS',
      `${keys.where(own.name)} is for ${own.id}: move it away if it is not needed`,
    );
  if (own === undefined && hosts === undefined && isMemberName(id))
    throw new UsageError(`--hosts HOST,… is needed for ${id}: the names and addresses at which it is reached`);
  return { ...(own ?? usual), ...(hosts && { hosts }) };
}

function readAuthority(keys: KeyDirectory): { domain: string; authority: X509Certificate; caFile: string } {
  const caFile = join(keys.where(AUTHORITY), 'ca.crt');
  if (!existsSync(caFile))
    throw new SynodError(
      'NOT_FOUND',
      `there is no ${caFile}: give the folder of the authority with --dir (data/tls for npm start), or make one with synodctl cert init`,
    );
  const [authority] = certificatesIn(caFile);
  const domain = clusterOf(authority);
  if (domain !== undefined) return { domain, authority, caFile };
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${caFile} names no cluster, as spiffe://CLUSTER: make an authority with synodctl cert init`,
  );
}

function serialOf(file: string, caFile: string): string {
  const [certificate] = certificatesIn(file);
  if (certificate.ca)
    throw new UsageError(`${file} is the certificate of an authority, which cannot be revoked: replace it instead`);
  if (!certificatesIn(caFile).some((authority) => isSignedBy(certificate, authority)))
    throw new SynodError('FAILED_PRECONDITION', `${file} is not signed by ${caFile}: give the folder of its authority`);
  return certificate.serialNumber;
}

function openKeys({ dir }: CertOptions): KeyDirectory {
  if (dir === undefined || dir === '') throw new UsageError('--dir DIR is needed: the folder of the authority');
  return ClusterDirectory.openKeys(dir);
}

function daysOf({ days }: CertOptions): number | undefined {
  return days === undefined ? undefined : parseNumber(days, '--days', 1, DAYS_MAX);
}

/** The members on the command line. */
function listedMembers(options: CertOptions): Holder[] {
  return ROLES.flatMap((role) => {
    const given = options[`${role}s`];
    if (given?.startsWith('dns:') === true)
      throw new UsageError(
        `--${role}s must list the addresses of the members, because certificates name their hosts. For members that DNS finds, ` +
          `make one certificate for all of them afterwards: synodctl cert issue ${role} --hosts '*.DOMAIN'`,
      );
    return given === undefined ? [] : parseMembers(role, given).map((member) => holderOf(member));
  });
}

/** Prints a line for the certificate under each of these names. */
function show(keys: KeyDirectory, names: readonly string[], { json }: CertOptions, io: Io): void {
  const all = names.map((name) => {
    const stem = join(keys.where(name), name === AUTHORITY ? 'ca' : 'tls');
    return { file: `${stem}.crt`, key: `${stem}.key`, ...factsOf(certificatesIn(`${stem}.crt`)[0]) };
  });
  const rows = all.map(({ file, id, hosts, until }) => [file, id, dayText(until), hosts.join(', ')]);
  const lines =
    json === true
      ? all.map((each) => JSON.stringify(each))
      : table(['certificate', 'id', 'valid until', 'hosts'], rows);
  for (const line of lines) io.out(line);
}

/** Shows the certificates of files. Exit code 1 if there is a warning about one. */
export function showCertificates(files: readonly string[], { json }: CertOptions, io: Io): number {
  const reports = files.flatMap((file) => inspect(file));
  for (const [at, report] of reports.entries()) {
    if (json === true) io.out(JSON.stringify(report));
    else for (const line of [...(at === 0 ? [] : ['']), ...reportLines(report)]) io.out(showLine(line));
  }
  const warnings = reports.flatMap((report) => report.warnings.map((text) => `synodctl: ${report.file}: ${text}`));
  if (json !== true) for (const warning of warnings) io.err(showLine(warning));
  return warnings.length === 0 ? EXIT.ok : EXIT.refused;
}

function reportLines({ file, id, hosts, from, until, daysLeft, signedBy, fingerprint, key }: Report): string[] {
  const left = daysLeft < 0 ? 'expired' : `${daysLeft} days left`;
  const keyText = key === null ? 'not beside it' : `${key.file} ${key.fits ? 'fits' : 'does not fit'}`;
  return [
    file,
    `  id         ${id}`,
    `  hosts      ${hosts.join(', ') || '–'}`,
    `  valid      ${dayText(from)} to ${dayText(until)}, ${left}`,
    `  signed by  ${signedBy}`,
    `  SHA-256    ${fingerprint}`,
    `  key        ${keyText}`,
  ];
}
