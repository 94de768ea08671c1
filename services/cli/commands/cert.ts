/** `synodctl cert init|issue|revoke|show`: certificates for the members of a cluster, and for people and applications that use it. */
import type { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError } from '#shared/base/errors.ts';
import { isSignedBy } from '#shared/rpc/tls/chain.ts';
import { idLine, serialLine } from '#shared/rpc/tls/revoked.ts';
import { makeDirectory } from '#shared/process/files.ts';
import { writing } from '#shared/ops/cert/key-directory.ts';
import type { KeyDirectory } from '#shared/ops/cert/key-directory.ts';
import { AUTHORITY, holderFor, revoke, revokedLines } from '#shared/ops/cert/keys.ts';
import type { Holder } from '#shared/ops/cert/keys.ts';
import { issueCertificates, provideCertificates } from '#shared/ops/cert/provide.ts';
import { ClusterDirectory } from '#shared/ops/directory/directory.ts';
import { holderOf, parseMembers } from '#shared/ops/directory/members.ts';
import { inspect } from '#shared/ops/cert/inspect.ts';
import type { Report } from '#shared/ops/cert/inspect.ts';
import { trustDomain, normalizeHosts, isMemberName } from '#shared/ops/cert/names.ts';
import { certificatesIn, clusterOf, dayText, factsOf } from '#shared/ops/cert/read.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '#shared/base/usage.ts';
import { ROLES } from '#shared/client/local-ports.ts';
import { table } from '#shared/ops/table.ts';
import { showLine } from '#shared/ops/text.ts';
import { command, group } from '../declare.ts';
import { syntax, JSON_FLAG } from '../flags.ts';
import { wholeNumber } from '../parse.ts';
import type { Output } from '../output.ts';

/** One day less than the validity of an authority, which is created before the certificates that it signs. */
const DAYS_MAX = 3_649;
const FILES = ['ca.crt', 'ca.key', 'tls.crt', 'tls.key'];

const init = command({
  name: 'init',
  summary: 'Create a certificate authority, and certificates for all members, an operator and a client.',
  examples: [
    "synodctl cert init --cluster shop --dir certs --acceptors '1-3=acceptor-*.example.com:7101' \\",
    "  --proposers '1-2=proposer-*.example.com:7201' --learners '1-2=learner-*.example.com:7301'",
  ],
  takes: syntax(JSON_FLAG)
    .option('--cluster <id>', 'the id of the cluster')
    .option('--dir <dir>', 'the directory for the certificates and keys; existing files are never overwritten')
    .option('--acceptors <list>', 'the acceptors, as in the settings of the members: ID=HOST:PORT,… or 1-3=HOST-*:PORT')
    .option('--proposers <list>', 'the proposers, in the same form')
    .option('--learners <list>', 'the learners, in the same form')
    .option(
      '--days <n>',
      'how long the certificates are valid (default 365); the authority is always valid for 3650 days',
      wholeNumber('--days', 1, DAYS_MAX),
    ),
  async run(_args, options, { print }) {
    const { cluster } = options;
    const keys = openKeys(options);
    if (cluster === undefined)
      throw new UsageError('--cluster ID is needed: the id of the cluster, as its members have it');
    trustDomain(cluster);
    const { days } = options;
    const holders = [...listedMembers(options), holderFor('operator/admin'), holderFor('client/app')];
    const names = [AUTHORITY, ...holders.map(({ name }) => name)];
    const paths = names.flatMap((name) => FILES.map((file) => join(keys.where(name), file)));
    const taken = paths.find((path) => existsSync(path));
    if (taken !== undefined)
      throw new SynodError(
        'ALREADY_EXISTS',
        `${taken} is there already, and nothing is written over: renew or add certificates with synodctl cert issue, or give another --dir for a new authority`,
      );
    writing(keys.dir, () => makeDirectory(keys.dir));
    await provideCertificates(keys, { cluster, holders, days }, () => undefined);
    printIssued(keys, names, print);
    print([], () => [
      '',
      'Give each its own directory, and name the files in SYNOD_TLS_CA, SYNOD_TLS_CERT and SYNOD_TLS_KEY.',
      showLine(
        `${join(keys.where(AUTHORITY), 'ca.key')} signs certificates for the whole cluster: keep it away from the members.`,
      ),
    ]);
    return EXIT.ok;
  },
});

/** Renewing an existing certificate keeps its hosts, unless `--hosts` is given. */
const issue = command({
  name: 'issue',
  summary: 'Create or renew certificates, signed by the authority in --dir.',
  examples: [
    'synodctl cert issue acceptor/3 --dir certs',
    'synodctl cert issue acceptor/4 --dir certs --hosts acceptor-4.example.com,10.0.0.14',
    'synodctl cert issue operator/ann client/shop reader/prometheus --dir certs --days 90',
    'synodctl cert issue tenant/shop.ann --dir certs',
  ],
  takes: syntax(JSON_FLAG)
    .argument('<name...>')
    .option(
      '--dir <dir>',
      'the directory of the authority, or of synodctl init; each name gets a subdirectory with its files',
    )
    .option(
      '--hosts <list>',
      'DNS names and IP addresses of the member (default: those of the certificate that is renewed)',
    )
    .option('--days <n>', 'how long the certificates are valid (default 365)', wholeNumber('--days', 1, DAYS_MAX)),
  async run([ids], options, { print }) {
    const keys = openKeys(options);
    const { days } = options;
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
    printIssued(
      keys,
      holders.map(({ name }) => name),
      print,
    );
    if ([...made.values()].some(({ validTo }) => validTo === authority.validTo))
      print([], () => 'They are valid only as long as the authority: make another authority before it ends.');
    return EXIT.ok;
  },
});

/** A revocation takes effect only where the updated `ca.crt` is copied afterwards. */
const revokeCommand = command({
  name: 'revoke',
  summary: 'Revoke all certificates of these names, or the one in --file, by listing them in the ca.crt of --dir.',
  examples: [
    'synodctl cert revoke acceptor/3 --dir certs',
    'synodctl cert revoke --file certs/client-shop/tls.crt --dir certs',
  ],
  takes: syntax()
    .argument('[name...]')
    .option('--dir <dir>', 'the directory of the authority')
    .option('--file <file>', 'revoke only this certificate; its owner can get a new one'),
  async run([ids], options, { io }) {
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
    // Warn about a name that has no certificate here: if it is mistyped, nothing has been revoked.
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
  },
});

/**
 * Returns the holder for which a certificate with this id is issued. Throws if the holder's directory contains the
 * certificate of another id.
 */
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
      `there is no ${caFile}: give the directory of the authority with --dir (data/tls for npm start), or make one with synodctl cert init`,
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
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${file} is not signed by ${caFile}: give the directory of its authority`,
    );
  return certificate.serialNumber;
}

function openKeys({ dir }: { readonly dir?: string }): KeyDirectory {
  if (dir === undefined || dir === '') throw new UsageError('--dir DIR is needed: the directory of the authority');
  return ClusterDirectory.openKeys(dir);
}

/** Returns a certificate holder for each member in `--acceptors`, `--proposers` and `--learners`. */
function listedMembers(options: Partial<Record<'acceptors' | 'proposers' | 'learners', string>>): Holder[] {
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

/** Prints one row for the certificate of each of these holders. */
function printIssued(keys: KeyDirectory, names: readonly string[], print: Output['print']): void {
  const all = names.map((name) => {
    const stem = join(keys.where(name), name === AUTHORITY ? 'ca' : 'tls');
    return { file: `${stem}.crt`, key: `${stem}.key`, ...factsOf(certificatesIn(`${stem}.crt`)[0]) };
  });
  const rows = all.map(({ file, id, hosts, until }) => [file, id, dayText(until), hosts.join(', ')]);
  print(all, () => table(['certificate', 'id', 'valid until', 'hosts'], rows));
}

const show = command({
  name: 'show',
  summary: 'Show and check certificates.',
  details:
    'Exit code 1 if one has expired, expires within 14 days or does not match its key, or if a ca.crt in its directory has not signed it or revokes it.',
  examples: ['synodctl cert show certs/*/tls.crt'],
  takes: syntax(JSON_FLAG).argument('<file...>'),
  run([files], _flags, { io, json, print }) {
    const reports = files.flatMap((file) => inspect(file));
    print(reports, () =>
      reports.flatMap((report, at) => [...(at === 0 ? [] : ['']), ...reportLines(report)]).map(showLine),
    );
    const warnings = reports.flatMap((report) => report.warnings.map((text) => `synodctl: ${report.file}: ${text}`));
    if (!json) for (const warning of warnings) io.err(showLine(warning));
    return warnings.length === 0 ? EXIT.ok : EXIT.refused;
  },
});

export const certCommands = group(
  'cert',
  'Create, renew, revoke and check the certificates of a cluster that uses TLS.',
  [init, issue, revokeCommand, show],
);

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
