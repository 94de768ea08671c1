/** `synodctl cert init|issue|revoke|show`: certificates for the members of a cluster, and for people and applications that use it. */
import { X509Certificate } from 'node:crypto';
import { existsSync } from 'node:fs';
import { SynodError } from '../../../shared/base/errors.ts';
import { isSignedBy } from '../../../shared/rpc/tls/chain.ts';
import { idLine, serialLine } from '../../../shared/rpc/tls/revoked.ts';
import { endpoints, parseHostPort } from '../../../shared/process/config/values.ts';
import {
  addRevoked,
  AUTHORITY,
  authorityIn,
  clusterIn,
  fileOf,
  hostsBefore,
  refuseExisting,
  refuseOthers,
  replace,
  revokedBy,
  writeNew,
} from '../../../shared/ops/cert/folder.ts';
import { inspect } from '../../../shared/ops/cert/inspect.ts';
import type { Report } from '../../../shared/ops/cert/inspect.ts';
import { domainOf, hostsOf, isMemberName } from '../../../shared/ops/cert/names.ts';
import { certificatesIn, dayText, factsOf } from '../../../shared/ops/cert/read.ts';
import type { Pair } from '../../../shared/ops/cert/x509.ts';
import { parseNumber } from '../context.ts';
import { EXIT } from '../exit.ts';
import { UsageError } from '../../../shared/ops/usage.ts';
import type { Io } from '../io.ts';
import { ROLES } from '../../../shared/client/local-ports.ts';
import { table } from '../../../shared/ops/table.ts';
import { shellText, showLine } from '../../../shared/ops/text.ts';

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

/** Made with every authority: for synodctl, and for a first application. */
const OPERATOR = 'operator/admin';
const CLIENT = 'client/app';
/** A little less than the life of an authority, which is made before them. */
const DAYS_MAX = 3_649;

/** Makes an authority and the certificates of all members that are listed. Never writes over a file. */
export async function initCertificates(options: CertOptions, io: Io): Promise<number> {
  const { cluster } = options;
  const dir = dirOf(options);
  if (cluster === undefined)
    throw new UsageError('--cluster ID is needed: the id of the cluster, as its members have it');
  domainOf(cluster);
  const days = daysOf(options);
  const hosts = new Map([...listedMembers(options), [OPERATOR, []], [CLIENT, []]]);
  refuseExisting(dir, [AUTHORITY, ...hosts.keys()]);
  // It uses a library that takes a while to load, and only these commands need it.
  const { makeAuthority } = await import('../../../shared/ops/cert/authority.ts');
  const authority = await makeAuthority({ cluster });
  const made = await issueAll(authority, cluster, hosts, days);
  writeNew(dir, new Map([[AUTHORITY, authority], ...made]));
  show(dir, new Map([[AUTHORITY, authority], ...made]), options, io);
  if (options.json !== true) for (const line of nextSteps(dir, [...hosts.keys()])) io.out(line);
  return EXIT.ok;
}

/** Makes certificates by the authority in a folder. One that is there is renewed, and keeps its hosts unless others are given. */
export async function issueCertificates(names: readonly string[], options: CertOptions, io: Io): Promise<number> {
  const dir = dirOf(options);
  const days = daysOf(options);
  const given = options.hosts === undefined ? undefined : hostsOf(options.hosts.split(',').map((each) => each.trim()));
  const person = names.find((name) => !isMemberName(name));
  if (person !== undefined && given !== undefined)
    throw new UsageError(`--hosts is only for members, and ${person} is none: make its certificate without`);
  const { authority, cluster } = authorityIn(dir);
  for (const name of names) refuseOthers(dir, cluster, name);
  const revoked = revokedBy(dir);
  const barred = names.map((name) => idLine(`spiffe://${cluster}/${name}`)).find((line) => revoked.has(line));
  if (barred !== undefined)
    throw new SynodError(
      'FAILED_PRECONDITION',
      `${fileOf(dir, AUTHORITY, 'crt')} has the line "${barred}", so nobody would take a new certificate: choose another name or number`,
    );
  const hosts = new Map(names.map((name) => [name, given ?? hostsBefore(dir, name)]));
  const made = await issueAll(authority, cluster, hosts, days);
  replace(dir, made);
  show(dir, made, options, io);
  const [end, ...ends] = [authority, ...made.values()].map(({ certificate }) => untilOf(certificate));
  if (options.json !== true && ends.some((each) => each === end))
    io.out('They are valid only as long as the authority: make another authority before it ends.');
  return EXIT.ok;
}

/** Revokes all certificates of these names, and the one in `--file`. That holds wherever the authority's file is copied afterwards. */
export function revokeCertificates(names: readonly string[], options: CertOptions, io: Io): number {
  const { file } = options;
  const dir = dirOf(options);
  if (names.length === 0 && file === undefined)
    throw new UsageError('nothing to revoke: give a name such as acceptor/3, or a certificate with --file');
  const role = names.find((name) => isMemberName(name) && !name.includes('/'));
  if (role !== undefined)
    throw new UsageError(
      `all ${role}s share that name, so a renewed certificate would be refused, too: keep a copy of the old one, renew it everywhere, restart the ${role}s, and revoke the copy with --file`,
    );
  const cluster = clusterIn(dir);
  const lines = names.map((name) => idLine(`spiffe://${cluster}/${name}`));
  const caFile = fileOf(dir, AUTHORITY, 'crt');
  if (file !== undefined) lines.push(serialLine(serialOf(file, caFile)));
  addRevoked(dir, lines);
  for (const line of lines) io.out(line);
  // A name that is mistyped would revoke nothing.
  for (const name of names.filter((each) => !existsSync(fileOf(dir, each, 'crt'))))
    io.err(
      showLine(
        `synodctl: ${dir} has no certificate for ${name}: check the name, and delete its line from ca.crt if it is wrong. This does not revoke a certificate that a whole role shares`,
      ),
    );
  io.out(
    showLine(
      `Copy ${caFile} to all members, clients and operators that read another file. Each uses it within 5 seconds.`,
    ),
  );
  return EXIT.ok;
}

function serialOf(file: string, caFile: string): string {
  const [certificate] = certificatesIn(file);
  if (certificate.ca)
    throw new UsageError(`${file} is the certificate of an authority, which cannot be revoked: replace it instead`);
  if (!certificatesIn(caFile).some((authority) => isSignedBy(certificate, authority)))
    throw new SynodError('FAILED_PRECONDITION', `${file} is not signed by ${caFile}: give the folder of its authority`);
  return certificate.serialNumber;
}

function untilOf(certificate: string): number {
  return factsOf(new X509Certificate(certificate)).until.getTime();
}

async function issueAll(
  authority: Pair,
  cluster: string,
  hosts: ReadonlyMap<string, readonly string[]>,
  days: { readonly days?: number },
): Promise<Map<string, Pair>> {
  const { issue } = await import('../../../shared/ops/cert/authority.ts');
  const made = new Map<string, Pair>();
  for (const [name, its] of hosts) made.set(name, await issue(authority, { cluster, name, hosts: its, ...days }));
  return made;
}

function dirOf({ dir }: CertOptions): string {
  if (dir === undefined || dir === '') throw new UsageError('--dir DIR is needed: the folder of the authority');
  return dir;
}

function daysOf({ days }: CertOptions): { readonly days?: number } {
  return days === undefined ? {} : { days: parseNumber(days, '--days', 1, DAYS_MAX) };
}

/** The hosts of the members on the command line, by the names of the members. */
function listedMembers(options: CertOptions): [string, string[]][] {
  return ROLES.flatMap((role) => {
    const [flag, given] = [`--${role}s`, options[`${role}s`]];
    if (given === undefined) return [];
    if (given.startsWith('dns:'))
      throw new UsageError(
        `${flag} must list the addresses of the members, because certificates name their hosts. For members that DNS finds, ` +
          `make one certificate for all of them afterwards: synodctl cert issue ${role} --hosts '*.DOMAIN'`,
      );
    const list = endpoints({ describe: flag }).safeParse(given);
    if (!list.success)
      throw new UsageError(`${flag} ${list.error.issues[0]?.message ?? 'is wrong'}, not ${JSON.stringify(given)}`);
    return [...list.data].map(([id, address]): [string, string[]] => [
      `${role}/${id}`,
      hostsOf([parseHostPort(address)?.host ?? address]),
    ]);
  });
}

/** What was made: a line each. */
function show(dir: string, made: ReadonlyMap<string, Pair>, { json }: CertOptions, io: Io): void {
  const all = [...made].map(([name, { certificate }]) => ({
    file: fileOf(dir, name, 'crt'),
    key: fileOf(dir, name, 'key'),
    ...factsOf(new X509Certificate(certificate)),
  }));
  if (json === true) for (const each of all) io.out(JSON.stringify(each));
  else {
    const rows = all.map(({ file, id, hosts, until }) => [file, id, dayText(until), hosts.join(', ')]);
    for (const line of table(['certificate', 'id', 'valid until', 'hosts'], rows)) io.out(line);
  }
}

function nextSteps(dir: string, names: readonly string[]): string[] {
  const settings = (name: string): string[] => [
    `  SYNOD_TLS_CA=${shellText(fileOf(dir, AUTHORITY, 'crt'))}`,
    `  SYNOD_TLS_CERT=${shellText(fileOf(dir, name, 'crt'))}`,
    `  SYNOD_TLS_KEY=${shellText(fileOf(dir, name, 'key'))}`,
  ];
  const member = names.find(isMemberName);
  return [
    '',
    'Each certificate has its key beside it, in a file that ends in .key.',
    ...(member === undefined
      ? []
      : [
          '',
          `Variables for ${member.replace('/', ' ')}, and for every other member with its own files:`,
          ...settings(member),
        ]),
    '',
    'Variables for synodctl:',
    ...settings(OPERATOR),
    '',
    `${fileOf(dir, AUTHORITY, 'key')} signs certificates for the whole cluster. Members do not need it: keep it`,
    'away from them, in a safe place. synodctl cert issue needs it to renew certificates.',
  ].map(showLine);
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
