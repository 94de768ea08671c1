/**
 * The folder of an authority: its certificate and key, and those that it has signed, by the names that they are for.
 */
import { appendFileSync, existsSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError, messageOf } from '../../base/errors.ts';
import { makeFolder, replaceFiles, syncFolder } from '../../process/files.ts';
import type { NewFile } from '../../process/files.ts';
import { revokedIn } from '../../rpc/tls/revoked.ts';
import { UsageError } from '../usage.ts';
import { isMemberName } from './names.ts';
import { certificatesIn, clusterOf, factsOf, pemIn, textIn } from './read.ts';
import type { Pair } from './x509.ts';

/** The name of the authority's own files. */
export const AUTHORITY = 'ca';

/** The file of `acceptor/3`: `DIR/acceptor-3.crt` or `.key`. */
export function fileOf(dir: string, name: string, kind: 'crt' | 'key'): string {
  return join(dir, `${name.replace('/', '-')}.${kind}`);
}

/**
 * Reads the authority. Throws NOT_FOUND where it is not there, and FAILED_PRECONDITION where it was made for something
 * else.
 */
export function authorityIn(dir: string): { readonly authority: Pair; readonly cluster: string } {
  const [path, keyPath] = [fileOf(dir, AUTHORITY, 'crt'), fileOf(dir, AUTHORITY, 'key')];
  const [certificate, key] = [pemIn(path), pemIn(keyPath)];
  if (certificate === undefined || key === undefined)
    throw new SynodError(
      'NOT_FOUND',
      `there is no ${certificate === undefined ? path : keyPath}: give the folder of the authority with --dir (data/tls for npm start), or make one with synodctl cert init`,
    );
  return { authority: { certificate, key }, cluster: clusterIn(dir) };
}

/** The cluster that the authority is for. Needs no key; errors as `authorityIn`. */
export function clusterIn(dir: string): string {
  const path = fileOf(dir, AUTHORITY, 'crt');
  const cluster = clusterOf(certificatesIn(path)[0]);
  if (cluster !== undefined) return cluster;
  throw new SynodError(
    'FAILED_PRECONDITION',
    `${path} names no cluster, as spiffe://CLUSTER: make an authority with synodctl cert init`,
  );
}

/** What the authority's file lists as revoked; nothing without that file. */
export function revokedBy(dir: string): Set<string> {
  const path = fileOf(dir, AUTHORITY, 'crt');
  return new Set(revokedIn(pemIn(path) ?? '', path));
}

/** Adds to that list what it lacks of these lines. */
export function addRevoked(dir: string, lines: readonly string[]): void {
  const [path, known] = [fileOf(dir, AUTHORITY, 'crt'), revokedBy(dir)];
  const text = [...new Set(lines)].flatMap((line) => (known.has(line) ? [] : `${line}\n`)).join('');
  try {
    appendFileSync(path, textIn(path)?.endsWith('\n') === true ? text : `\n${text}`, { flush: true });
  } catch (error) {
    throw new SynodError('FAILED_PRECONDITION', `${path} cannot be written: ${messageOf(error)}`, 'unknown');
  }
}

/** The hosts of the certificate that is renewed. Throws UsageError for a new member, which needs some. */
export function hostsBefore(dir: string, name: string): readonly string[] {
  const path = fileOf(dir, name, 'crt');
  if (existsSync(path)) return factsOf(certificatesIn(path)[0]).hosts;
  if (isMemberName(name))
    throw new UsageError(`--hosts HOST,… is needed for ${name}: the names and addresses at which it is reached`);
  return [];
}

/** Throws ALREADY_EXISTS where the files of a name are those of something else. */
export function refuseOthers(dir: string, cluster: string, name: string): void {
  const [path, keyPath] = [fileOf(dir, name, 'crt'), fileOf(dir, name, 'key')];
  const id = existsSync(path) ? factsOf(certificatesIn(path)[0]).id : undefined;
  if (id === undefined && existsSync(keyPath))
    throw new SynodError('ALREADY_EXISTS', `${keyPath} has no certificate beside it: move it away if it is not needed`);
  if (id !== undefined && id !== `spiffe://${cluster}/${name}`)
    throw new SynodError('ALREADY_EXISTS', `${path} is for ${id}: move it away if it is not needed`);
}

/** Throws ALREADY_EXISTS where a file is in the way of a new authority, or of what it is to sign. */
export function refuseExisting(dir: string, names: readonly string[]): void {
  const files = names.flatMap((name) => [fileOf(dir, name, 'crt'), fileOf(dir, name, 'key')]);
  const [first, ...more] = files.filter((file) => existsSync(file));
  if (first === undefined) return;
  const others = more.length === 0 ? '' : ` and ${more.length} more of the files`;
  throw new SynodError(
    'ALREADY_EXISTS',
    `${first}${others} that this would make ${more.length === 0 ? 'is' : 'are'} there already, and nothing is written over: ` +
      'renew or add certificates with synodctl cert issue, or give another --dir for a new authority',
  );
}

/** Writes new pairs. After any error, that a file is there already included, it removes what it has written. */
export function writeNew(dir: string, pairs: ReadonlyMap<string, Pair>): void {
  const written: string[] = [];
  try {
    makeFolder(dir);
    for (const { path, content, mode } of filesOf(dir, pairs)) {
      writeFileSync(path, '', { flag: 'wx', mode });
      written.push(path);
      writeFileSync(path, content, { flush: true });
    }
    syncFolder(dir);
  } catch (error) {
    for (const path of written) rmSync(path, { force: true });
    throw new SynodError('FAILED_PRECONDITION', `${dir} cannot be written: ${messageOf(error)}`);
  }
}

/**
 * Writes pairs in the place of those that are there. All new files are complete before the first takes its place; then
 * a certificate follows its key at once. A role that reads one without the other keeps its old pair.
 */
export function replace(dir: string, pairs: ReadonlyMap<string, Pair>): void {
  try {
    replaceFiles(filesOf(dir, pairs));
  } catch (error) {
    const isBegun = ['rename', 'fsync'].includes((error as NodeJS.ErrnoException).syscall ?? '');
    const text = `${dir} cannot be written: ${messageOf(error)}`;
    throw new SynodError('FAILED_PRECONDITION', text, isBegun ? 'unknown' : 'none');
  }
}

function filesOf(dir: string, pairs: ReadonlyMap<string, Pair>): NewFile[] {
  return [...pairs].flatMap(([name, { key, certificate }]) => [
    { path: fileOf(dir, name, 'key'), content: key, mode: 0o600, inherits: true },
    { path: fileOf(dir, name, 'crt'), content: certificate, mode: 0o644, inherits: true },
  ]);
}
