/** Opens the place where a backup is stored. The rest of the backup code sees only the `Target` interface. */
import { SynodError } from '#shared/base/errors.ts';
import { encrypted, readKey, unencrypted } from './targets/encrypted.ts';
import { directoryTarget } from './targets/directory.ts';
import type { Target } from './targets/port.ts';

export type { Content, StoredFile, Target } from './targets/port.ts';

export interface TargetOptions {
  /** The file with the key that encrypts all backup files. Without it, files are written and read as plaintext. */
  readonly keyFile?: string | undefined;
}

/** `where` is a directory or `s3://BUCKET/PREFIX`. Nothing is created yet; the first `put` creates the directory. */
export async function openTarget(where: string, { keyFile }: TargetOptions = {}): Promise<Target> {
  const key = keyFile === undefined ? undefined : await readKey(keyFile);
  const target = await openStorage(where);
  return key === undefined ? unencrypted(target) : encrypted(target, key);
}

async function openStorage(where: string): Promise<Target> {
  // Never treat something that looks like a URL as a path. A typo would put the backup on the very machine that it must
  // outlive.
  if (where !== '' && !/^(s3:|[a-z][a-z0-9+]+:\/)/i.test(where)) return directoryTarget(where);
  const [, bucket, path = ''] = /^s3:\/\/([\w.-]+)(\/.*)?$/.exec(where) ?? [];
  if (bucket === undefined)
    throw new SynodError(
      'INVALID_ARGUMENT',
      'a backup lies in a directory or at s3://BUCKET/PREFIX. The address of a server goes into AWS_ENDPOINT_URL',
    );
  const { s3Target } = await import('./targets/s3.ts');
  const components = path.split('/').filter((component) => component !== '');
  return s3Target(bucket, components.map((component) => `${component}/`).join(''));
}
