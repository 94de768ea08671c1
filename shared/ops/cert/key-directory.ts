/**
 * Stores keys and certificates in a directory. Each holder has a subdirectory with `ca.crt`, `tls.crt` and `tls.key`,
 * so it can be given its own files and no others.
 */
import { appendFileSync, existsSync, readdirSync } from 'node:fs';
import { join } from 'node:path';
import { SynodError, messageOf } from '#shared/base/errors.ts';
import { makeDirectory, replaceFiles } from '#shared/process/files.ts';
import { AUTHORITY, parsePair } from './keys.ts';
import type { Files, Holder, Keys } from './keys.ts';
import { factsOf, pemIn } from './read.ts';
import { convertLoosePairs } from './upgrade/loose-pairs.ts';

export class KeyDirectory implements Keys {
  readonly dir: string;
  readonly #authority: string;

  /**
   * `authority` is the directory with `ca.crt` and `ca.key`. Certificates that an earlier release wrote there are moved
   * into the holders' subdirectories.
   */
  constructor(dir: string, authority = dir) {
    this.dir = dir;
    this.#authority = authority;
    writing(dir, () => convertLoosePairs(authority, dir));
  }

  where(name: string): string {
    return name === AUTHORITY ? this.#authority : join(this.dir, name);
  }

  names(): string[] {
    const all = existsSync(this.dir) ? readdirSync(this.dir) : [];
    return all.filter((name) => existsSync(join(this.dir, name, 'tls.crt')));
  }

  /** Returns every holder that has a valid certificate and key here, with the id and hosts from its certificate. */
  found(): Holder[] {
    return this.names().flatMap((name) => {
      const certificate = parsePair(this.read(name));
      if (certificate === undefined) return [];
      const { id, hosts } = factsOf(certificate);
      return { name, id: id.replace(/^spiffe:\/\/[^/]+\//, ''), hosts };
    });
  }

  read(name: string): Files {
    const found = ['ca.crt', 'ca.key', 'tls.crt', 'tls.key'].flatMap((file) => {
      const text = pemIn(join(this.where(name), file));
      return text === undefined ? [] : [[file, text] as const];
    });
    return Object.fromEntries(found);
  }

  /**
   * Writes a holder's files. A replaced file keeps its owner and mode, so that a role that runs as another user can
   * still read it.
   */
  write(name: string, files: Files): void {
    const dir = this.where(name);
    writing(dir, () => {
      makeDirectory(dir);
      const drafts = Object.entries(files).map(([file, content]) => {
        const mode = file.endsWith('.crt') ? 0o644 : 0o600;
        return { path: join(dir, file), content, mode, inherits: true };
      });
      replaceFiles(drafts);
    });
  }

  append(text: string): void {
    const path = join(this.#authority, 'ca.crt');
    writing(path, () => appendFileSync(path, text, { flush: true }));
  }
}

/** Runs `change`, and converts a file system error into a SynodError that names `path`. */
export function writing(path: string, change: () => void): void {
  try {
    change();
  } catch (error) {
    if (error instanceof SynodError) throw error;
    const isBegun = ['rename', 'fsync', 'write'].includes((error as NodeJS.ErrnoException).syscall ?? '');
    const text = `${path} cannot be written: ${messageOf(error)}`;
    throw new SynodError('FAILED_PRECONDITION', text, isBegun ? 'unknown' : 'none', error);
  }
}
