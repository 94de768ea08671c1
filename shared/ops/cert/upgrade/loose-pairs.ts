/**
 * Converts the certificate layout of release 0.3.0 and earlier, in which each certificate and key lay next to the
 * authority, as `acceptor-4.crt` and `acceptor-4.key`.
 */
import { existsSync, linkSync, readdirSync, renameSync, statSync, symlinkSync } from 'node:fs';
import type { X509Certificate } from 'node:crypto';
import { join, relative } from 'node:path';
import { makeDirectory, removeFile, replaceFile, syncDirectory } from '#shared/process/files.ts';
import { holderFor, isTrusted, parsePair } from '../keys.ts';
import type { Files } from '../keys.ts';
import { factsOf, pemIn } from '../read.ts';

const LOOSE = /^((?:acceptor|proposer|learner|operator|client|reader)(?:-.+)?)\.crt$/;
const KINDS = ['key', 'crt'];

/**
 * Moves each certificate and key in the old layout into its holder's directory, unless a newer certificate is already
 * there. The old names become symbolic links, because settings and scripts may still use them. If this is interrupted,
 * the next call finishes the work.
 */
export function convertLoosePairs(authority: string, dir: string): void {
  if (!existsSync(join(authority, 'ca.crt'))) return;
  for (const entry of readdirSync(authority, { withFileTypes: true })) {
    const [, name] = LOOSE.exec(entry.name) ?? [];
    if (name === undefined || !entry.isFile()) continue;
    const [old, id, ca] = [join(authority, name), name.replace('-', '/'), pemIn(join(authority, 'ca.crt')) ?? ''];
    const files = readPair(old);
    const certificate = parsePair(files);
    if (certificate === undefined || !isTrusted(files, ca) || !factsOf(certificate).id.endsWith(`/${id}`)) continue;
    const holder = join(dir, holderFor(id).name);
    // Hard links keep the owner and the mode of the files, so that a role under another user can still read them.
    if (issuedAt(certificate) > issuedAt(parsePair(readPair(join(holder, 'tls'))))) {
      makeDirectory(holder, statSync(authority).mode & 0o777);
      replaceFile(join(holder, 'ca.crt'), ca);
      for (const kind of KINDS) replaceLink(linkSync, `${old}.${kind}`, join(holder, `tls.${kind}`));
      syncDirectory(holder);
    }
    for (const kind of KINDS)
      replaceLink(symlinkSync, relative(authority, join(holder, `tls.${kind}`)), `${old}.${kind}`);
  }
}

function readPair(stem: string): Files {
  return Object.fromEntries(KINDS.map((kind) => [`tls.${kind}`, pemIn(`${stem}.${kind}`) ?? '']));
}

function issuedAt(certificate: X509Certificate | undefined): number {
  return certificate === undefined ? 0 : factsOf(certificate).from.getTime();
}

function replaceLink(link: (target: string, path: string) => void, target: string, path: string): void {
  removeFile(`${path}.tmp`);
  link(target, `${path}.tmp`);
  renameSync(`${path}.tmp`, path);
}
